// ReplicatedCommands follows the calls of a tick with "WAIT replicas milliseconds". Redis answers that with the number
// of replicas that have the writes, and the calls fail if those are too few. A WAIT lasts for 80 % of the call's
// timeout, and for at most 250 ms. The fake Redis records each command, and the tests answer it by hand.

import assert from "node:assert/strict";
import { test } from "vitest";
import { isClientFull } from "../../../src/stores/redis/faults.ts";
import { ReplicatedCommands } from "../../../src/stores/redis/replicas.ts";
import { settled } from "../../support/manual-timer.ts";

interface SentCommand {
  readonly text: string;
  readonly answer: (reply: unknown) => void;
  readonly fail: (error: Error) => void;
}

const TIMEOUT_MS = 50;

/** The Cluster has two nodes: one for the even slots, and one for the odd ones. */
function openFakeRedis({ replicas = 1, cluster = false } = {}) {
  const sent: SentCommand[] = [];
  const send = (_key: string, args: string[]) => {
    return new Promise<unknown>((answer, fail) => {
      sent.push({ text: args.join(" "), answer, fail });
    });
  };
  const nodeOf = (slot: number) => `node-${slot % 2}`;
  const commands = { cluster, ordered: true, send, ...(cluster ? { nodeOf } : {}) };
  const replicated = new ReplicatedCommands(commands, replicas);
  return { sent, replicated, texts: () => sent.map(({ text }) => text) };
}

test("the calls of a tick share one WAIT behind them, for the longest of their times", async () => {
  const { sent, replicated, texts } = openFakeRedis({ replicas: 2 });

  const calls = [replicated.send("a", ["ONE"], 50), replicated.send("b", ["TWO"], 100)];
  await settled();
  assert.deepEqual(texts(), ["ONE", "TWO", "WAIT 2 80"]);

  const [firstCall, secondCall, wait] = sent;
  firstCall!.answer(1);
  secondCall!.answer(2);
  wait!.answer(2);
  assert.deepEqual(await Promise.all(calls), [1, 2]);

  // The next tick gets a new WAIT, which too few replicas confirm.
  const unconfirmed = replicated.send("a", ["THREE"], 1_000);
  await settled();
  assert.deepEqual(texts().slice(3), ["THREE", "WAIT 2 250"]);

  const [thirdCall, nextWait] = sent.slice(3);
  thirdCall!.answer(3);
  nextWait!.answer("1");
  await assert.rejects(unconfirmed, /^Error: 1 of 2 replicas confirmed the write within 250 ms$/);
});

test("a call that Redis rejects fails with the error of Redis", async () => {
  const { sent, replicated } = openFakeRedis();
  const call = replicated.send("a", ["ONE"], TIMEOUT_MS);
  await settled();

  const [write, wait] = sent;
  write!.fail(new Error("NOSCRIPT"));
  await assert.rejects(call, /NOSCRIPT/);

  // The WAIT fails later, which must cause no unhandled rejection.
  wait!.fail(new Error("the connection is closed"));
  await settled();
});

test("in a Cluster, each node gets its own WAIT", async () => {
  const { sent, replicated } = openFakeRedis({ cluster: true });
  const keys = ["a", "b", "c", "d", "e"];
  for (const key of keys) void replicated.send(key, ["SET"], TIMEOUT_MS);
  await settled();

  const waits = sent.filter(({ text }) => text.startsWith("WAIT"));
  assert.equal(waits.length, 2);
  assert.equal(sent.length, keys.length + 2);
});

test("during a WAIT, the next tick waits too, so that its checks become one call", async () => {
  const { sent, replicated } = openFakeRedis();
  // The work that reaches the underlying scheduler, which never runs it.
  const passedOn: (() => void)[] = [];
  const scheduler = replicated.schedulerAfter({ afterTick: (work) => void passedOn.push(work) });
  let releasedCount = 0;
  scheduler.afterTick(() => (releasedCount += 1));
  assert.equal(passedOn.length, 1, "nothing to wait for");

  const call = replicated.send("a", ["ONE"], TIMEOUT_MS);
  scheduler.afterTick(() => (releasedCount += 1));
  await settled();
  assert.equal(passedOn.length, 1);
  assert.equal(releasedCount, 0);

  // The end of the WAIT releases the work, even if no replica has confirmed.
  const [write, wait] = sent;
  write!.answer(1);
  wait!.answer(0);
  await assert.rejects(call);
  await settled();
  assert.equal(releasedCount, 1);

  scheduler.afterTick(() => {});
  assert.equal(passedOn.length, 2, "nothing to wait for again");
});

test("if a full client refuses only the WAIT, the call is not taken for unsent", async () => {
  const { sent, replicated } = openFakeRedis();
  const call = replicated.send("a", ["ONE"], TIMEOUT_MS);
  await settled();

  sent[1]!.fail(new Error("The queue is full"));

  await assert.rejects(call, ({ message }: Error) => !isClientFull(message));
});
