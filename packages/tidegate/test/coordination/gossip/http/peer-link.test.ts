// Links to peers that are slow, frozen, partitioned, stopped or back again.

import assert from "node:assert/strict";
import { once } from "node:events";
import { Agent, createServer, request, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { eventually } from "tidegate-test-support/eventually";
import { startFaultProxy } from "tidegate-test-support/fault-proxy";
import { freePort } from "tidegate-test-support/free-port";
import { startNode } from "tidegate-test-support/gossip-node";
import { type TestContext, test } from "vitest";
import {
  type LossReason,
  MAX_IN_FLIGHT,
  MAX_QUEUE,
  PeerLink,
  QUIET_MS,
  TIMEOUT_MS,
} from "../../../../src/coordination/gossip/http/peer-link.ts";
import { createManualClock } from "../../../support/manual-clock.ts";
import { createManualTimer, settled } from "../../../support/manual-timer.ts";

const bytes = (text: string): Uint8Array => Buffer.from(text);
const manualTimer = () => createManualTimer(createManualClock());

test("an unavailable peer is retried with growing pauses until it answers", async (context) => {
  const timer = manualTimer();
  const a = await startNode(context, { internal: { timer } });
  const port = await freePort();
  const address = `127.0.0.1:${port}`;
  let lost = 0;
  const sendAndLose = async () => {
    a.transport.send(address, bytes("x"));
    lost += 1;
    await eventually(() => assert.equal(a.lost.length, lost));
  };

  for (const pauseMs of [100, 200, 400, 800, 1_000, 1_000]) {
    await sendAndLose();
    assert.match(a.transport.whyUnreachable(address)!, /ECONNREFUSED/);

    await timer.advanceMs(pauseMs - 1);
    a.transport.send(address, bytes("too early"));
    lost += 1;
    assert.equal(a.lost.length, lost, "it is lost at once");
    await timer.advanceMs(1);
  }

  const b = await startNode(context, { listen: address });
  a.transport.send(address, bytes("hello"));
  await eventually(() => assert.deepEqual(b.received, ["hello"]));

  await b.transport.close();
  await eventually(async () => {
    await timer.advanceMs(1_000);
    await sendAndLose();
    assert.match(a.transport.whyUnreachable(address)!, /ECONNREFUSED/);
  });

  const again = await startNode(context, { listen: address });
  await timer.advanceMs(1_000);
  a.transport.send(address, bytes("hello again"));
  await eventually(() => assert.deepEqual(again.received, ["hello again"]));
});

test("the newest messages to a frozen peer are kept, and the link reconnects after the timeout", async (context) => {
  const timer = manualTimer();
  const a = await startNode(context, { internal: { timer } });
  const b = await startNode(context);
  const proxy = await startFaultProxy({ target: b.transport.port });
  context.onTestFinished(() => proxy.stop());
  await proxy.turn({ kind: "mute" });
  const address = `127.0.0.1:${proxy.port}`;
  const max = MAX_IN_FLIGHT + MAX_QUEUE;
  const excess = 12;
  const sendMany = (count: number) => {
    for (let sent = 1; sent <= count; sent += 1) a.transport.send(address, bytes(`${sent}`));
  };

  sendMany(max + excess);
  assert.deepEqual(a.lost, new Array(excess).fill("queue"));
  await eventually(() => assert.equal(proxy.accepted, MAX_IN_FLIGHT));

  await timer.advanceMs(QUIET_MS);
  assert.equal(a.transport.whyUnreachable(address), `no answer within ${QUIET_MS} ms`);

  await timer.advanceMs(TIMEOUT_MS - QUIET_MS);
  await eventually(() => assert.equal(a.lost.length, max + excess));
  assert.equal(a.transport.whyUnreachable(address), `no answer within ${TIMEOUT_MS} ms`);

  // After the first pause of the backoff, the peer is still frozen.
  await timer.advanceMs(100);
  sendMany(MAX_QUEUE);
  await eventually(() => assert.equal(proxy.accepted, MAX_IN_FLIGHT + 1, "one request tries it"));
  await timer.advanceMs(TIMEOUT_MS);
  await eventually(() => assert.equal(a.lost.length, max + excess + MAX_QUEUE));

  // After the second pause, it answers again.
  await proxy.turn({ kind: "pass" });
  await timer.advanceMs(200);
  sendMany(MAX_QUEUE);
  await eventually(() => assert.equal(b.received.length, MAX_QUEUE));
});

test("after a partition a peer gets messages over a new connection", async (context) => {
  const timer = manualTimer();
  const a = await startNode(context, { internal: { timer } });
  const b = await startNode(context);
  const proxy = await startFaultProxy({ target: b.transport.port });
  context.onTestFinished(() => proxy.stop());
  const address = `127.0.0.1:${proxy.port}`;
  a.transport.send(address, bytes("1"));
  await eventually(() => assert.deepEqual(b.received, ["1"]));

  // The connection stays open, and loses all data.
  await proxy.turn({ kind: "drop", percent: 100 });
  a.transport.send(address, bytes("2"));
  await timer.advanceMs(TIMEOUT_MS);
  await eventually(() => assert.deepEqual(a.lost, ["unreachable"]));
  assert.equal(a.transport.whyUnreachable(address), `no answer within ${TIMEOUT_MS} ms`);

  await proxy.turn({ kind: "pass" });
  await timer.advanceMs(100);
  a.transport.send(address, bytes("3"));
  await eventually(() => assert.deepEqual(b.received, ["1", "3"]));
});

test("close() delivers what was sent, and waits 800 ms at most for a frozen peer", async (context) => {
  const timer = manualTimer();
  const a = await startNode(context, { internal: { timer } });
  const b = await startNode(context);
  const count = MAX_IN_FLIGHT + MAX_QUEUE;

  for (let sent = 1; sent <= count; sent += 1) {
    a.transport.send(b.transport.address, bytes(`${sent}`));
  }
  await a.transport.close();
  assert.equal(b.received.length, count);

  const c = await startNode(context, { internal: { timer } });
  const proxy = await startFaultProxy({ target: b.transport.port });
  context.onTestFinished(() => proxy.stop());
  await proxy.turn({ kind: "mute" });

  c.transport.send(`127.0.0.1:${proxy.port}`, bytes("never"));
  const closed = c.transport.close();
  await timer.advanceMs(800);
  await closed;
  assert.deepEqual(c.lost, ["unreachable"]);

  c.transport.send(b.transport.address, bytes("after"));
  assert.deepEqual(c.lost, ["unreachable", "unreachable"]);
  assert.equal(timer.size, 0, "no timer keeps the process alive");
});

/** Opens a link to a server whose responses the test triggers. */
async function openSlowLink(context: TestContext) {
  const answers: ServerResponse[] = [];
  let connections = 0;
  const server = createServer((_, response) => void answers.push(response));
  server.on("connection", () => {
    connections += 1;
  });
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  const agent = new Agent({ keepAlive: true });
  context.onTestFinished(() => {
    agent.destroy();
    server.close();
  });

  const due = new Map<() => void, number>();
  const lost: LossReason[] = [];
  const link = new PeerLink({
    post: () => request({ host: "127.0.0.1", port, agent, method: "POST" }),
    timer: {
      after(ms, work) {
        due.set(work, ms);
        return () => void due.delete(work);
      },
    },
    lost: (reason) => lost.push(reason),
  });
  /** Runs the timers of this delay at once, before the process reads anything else. */
  const fire = (delayMs: number) => {
    for (const [work, ms] of due) {
      if (ms !== delayMs || !due.delete(work)) continue;
      work();
    }
  };
  const send = async (text: string) => {
    const before = answers.length;
    link.send(bytes(text));
    await eventually(() => assert.equal(answers.length, before + 1));
  };
  return { link, answers, lost, fire, send, connections: () => connections };
}

test("an answer that arrived in time counts, even if the process was too busy to read it", async (context) => {
  const { link, answers, lost, fire, send, connections } = await openSlowLink(context);

  await send("1");
  // The end of a tick: the next one runs timers first, then reads.
  await settled();
  answers[0]!.writeHead(204).end();
  fire(TIMEOUT_MS);
  await link.idle();
  await settled();

  await send("2");
  answers[1]!.writeHead(204).end();
  await link.idle();
  assert.deepEqual(lost, []);
  assert.equal(connections(), 1);
  assert.equal(link.health.reason, undefined);
});

test("an answer without an end counts as an answer, and frees its slot after the timeout", async (context) => {
  const { link, answers, lost, fire, send } = await openSlowLink(context);
  for (let index = 0; index < MAX_IN_FLIGHT; index += 1) {
    await send(`${index}`);
    answers[index]!.writeHead(200, "OK", { "content-length": 9 }).write("a");
  }

  link.send(bytes("next"));
  // Only once: a second time would end the next request too.
  fire(TIMEOUT_MS);
  await eventually(() => assert.equal(answers.length, MAX_IN_FLIGHT + 1));
  assert.deepEqual(new Set(lost), new Set(["rejected"]), "200 is not 204");

  answers.at(-1)!.writeHead(204).end();
  await link.idle();
  assert.equal(link.health.reason, undefined);
});

test("a frozen peer counts as listening until its port is closed", async (context) => {
  const timer = manualTimer();
  const { transport, lost } = await startNode(context, { internal: { timer } });
  const frozen = createServer().listen(0, "127.0.0.1");
  context.onTestFinished(() => {
    frozen.close();
  });
  await once(frozen, "listening");
  const address = `127.0.0.1:${(frozen.address() as AddressInfo).port}`;

  transport.send(address, bytes("x"));
  await once(frozen, "request");
  await timer.advanceMs(QUIET_MS);
  assert.equal(transport.isListening!(address), true);

  await timer.advanceMs(TIMEOUT_MS);
  await eventually(() => assert.equal(lost.length, 1));
  assert.equal(transport.isListening!(address), true, "also after the timeout");

  frozen.close();
  await timer.advanceMs(1_000);
  transport.send(address, bytes("x"));
  await eventually(() => assert.equal(lost.length, 2));
  assert.equal(transport.isListening!(address), false);
});

test("a peer counts as listening if it is starting or takes messages, but not if it rejects them", async (context) => {
  const { transport } = await startNode(context);
  const peer = await startNode(context, { shut: true });
  const sendAndExpect = async (isListening: boolean) => {
    transport.send(peer.transport.address, bytes("x"));
    await eventually(() =>
      assert.equal(transport.isListening!(peer.transport.address), isListening),
    );
  };

  await sendAndExpect(true);
  await peer.transport.open(() => false, 1_024);
  await sendAndExpect(false);
  peer.open();
  await sendAndExpect(true);
});
