// Calls that wait for replicas, over a Redis that answers on command.

import assert from "node:assert/strict";
import { test } from "vitest";
import { ReplicatedCommands } from "../../../src/stores/redis/replicas.ts";
import { settled } from "../../support/manual-timer.ts";

interface Sent {
  readonly key: string;
  readonly text: string;
  readonly answer: (reply: unknown) => void;
  readonly fail: (error: Error) => void;
}

function create({ replicas = 1, cluster = false } = {}) {
  const sent: Sent[] = [];
  const send = (key: string, args: string[]) => {
    return new Promise<unknown>((answer, fail) => {
      sent.push({ key, text: args.join(" "), answer, fail });
    });
  };
  const nodeOf = (slot: number) => `node-${slot % 2}`;
  const commands = { cluster, ordered: true, send, ...(cluster ? { nodeOf } : {}) };
  const replicated = new ReplicatedCommands(commands, replicas);
  return { sent, replicated, texts: () => sent.map(({ text }) => text) };
}

test("the calls of a tick share one WAIT behind them, for the longest of their times", async () => {
  const { sent, replicated, texts } = create({ replicas: 2 });

  const calls = [replicated.send("a", ["ONE"], 50), replicated.send("b", ["TWO"], 100)];
  await settled();
  // A WAIT lasts for 80 % of the timeout, and for at most 250 ms.
  assert.deepEqual(texts(), ["ONE", "TWO", "WAIT 2 80"]);

  for (const [index, reply] of [1, 2, 2].entries()) sent[index]!.answer(reply);
  assert.deepEqual(await Promise.all(calls), [1, 2]);

  const later = replicated.send("a", ["THREE"], 1_000);
  await settled();
  assert.deepEqual(texts().slice(3), ["THREE", "WAIT 2 250"]);
  sent[3]!.answer(3);
  sent[4]!.answer("1");
  await assert.rejects(later, /^Error: 1 of 2 replicas confirmed the write within 250 ms$/);
});

test("a call that Redis rejects fails with the error of Redis", async () => {
  const { sent, replicated } = create();
  const call = replicated.send("a", ["ONE"], 50);
  await settled();

  sent[0]!.fail(new Error("NOSCRIPT"));
  await assert.rejects(call, /NOSCRIPT/);
  sent[1]!.fail(new Error("the connection is closed"));
  await settled();
});

test("in a Cluster, each node gets its own WAIT", async () => {
  const { sent, replicated } = create({ cluster: true });
  const keys = ["a", "b", "c", "d", "e"];
  for (const key of keys) void replicated.send(key, ["SET"], 50);
  await settled();

  const waits = sent.filter(({ text }) => text.startsWith("WAIT"));
  assert.equal(waits.length, 2);
  assert.equal(sent.length, keys.length + 2);
});

test("during a WAIT, the next tick waits too, so that its checks become one call", async () => {
  const { sent, replicated } = create();
  const ticks: (() => void)[] = [];
  const scheduler = replicated.schedulerAfter({ afterTick: (work) => void ticks.push(work) });
  let ran = 0;
  scheduler.afterTick(() => (ran += 1));
  assert.equal(ticks.length, 1, "nothing to wait for");

  const call = replicated.send("a", ["ONE"], 50);
  scheduler.afterTick(() => (ran += 1));
  await settled();
  assert.equal(ticks.length, 1);
  assert.equal(ran, 0);

  sent[0]!.answer(1);
  sent[1]!.answer(0);
  await assert.rejects(call);
  await settled();
  assert.equal(ran, 1);

  scheduler.afterTick(() => {});
  assert.equal(ticks.length, 2);
});
