// A link sends the gossip messages for one peer as HTTP requests: `MAX_IN_FLIGHT` at once, with `MAX_QUEUE` more
// waiting. A request fails after `TIMEOUT_MS`, and the peer counts as slow after `QUIET_MS`. After a failure the link
// pauses, and loses all messages meanwhile; the pause doubles with each failure in a row.
//
// The sockets are real, but the sender's timer is manual. `lost` lists the reason for each message that it gave up.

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

const FIRST_PAUSE_MS = 100;
const MAX_PAUSE_MS = 1_000;

const bytes = (text: string): Uint8Array => Buffer.from(text);
const manualTimer = () => createManualTimer(createManualClock());

/** Starts a proxy whose faults the test turns on. When "mute", it looks like a frozen peer. */
async function startProxyTo(context: TestContext, port: number) {
  const proxy = await startFaultProxy({ target: port });
  context.onTestFinished(() => proxy.stop());
  return proxy;
}

test("an unavailable peer is retried with growing pauses until it answers", async (context) => {
  const timer = manualTimer();
  const sender = await startNode(context, { internal: { timer } });
  const port = await freePort();
  const address = `127.0.0.1:${port}`;
  let expectedLosses = 0;
  const sendAndLose = async () => {
    sender.transport.send(address, bytes("x"));
    expectedLosses += 1;
    await eventually(() => assert.equal(sender.lost.length, expectedLosses));
  };

  for (const pauseMs of [100, 200, 400, 800, 1_000, 1_000]) {
    await sendAndLose();
    assert.match(sender.transport.whyUnreachable(address)!, /ECONNREFUSED/);

    await timer.advanceMs(pauseMs - 1);
    sender.transport.send(address, bytes("too early"));
    expectedLosses += 1;
    assert.equal(sender.lost.length, expectedLosses, "it is lost at once");
    await timer.advanceMs(1);
  }

  const peer = await startNode(context, { listen: address });
  sender.transport.send(address, bytes("hello"));
  await eventually(() => assert.deepEqual(peer.received, ["hello"]));

  // The peer stops. A kept connection may fail in another way first, so send until one is refused.
  await peer.transport.close();
  await eventually(async () => {
    await timer.advanceMs(MAX_PAUSE_MS);
    await sendAndLose();
    assert.match(sender.transport.whyUnreachable(address)!, /ECONNREFUSED/);
  });

  const restartedPeer = await startNode(context, { listen: address });
  await timer.advanceMs(MAX_PAUSE_MS);
  sender.transport.send(address, bytes("hello again"));
  await eventually(() => assert.deepEqual(restartedPeer.received, ["hello again"]));
});

test("the newest messages to a frozen peer are kept, and the link reconnects after the timeout", async (context) => {
  const timer = manualTimer();
  const sender = await startNode(context, { internal: { timer } });
  const peer = await startNode(context);
  const proxy = await startProxyTo(context, peer.transport.port);
  await proxy.turn({ kind: "mute" });
  const address = `127.0.0.1:${proxy.port}`;
  const capacity = MAX_IN_FLIGHT + MAX_QUEUE;
  const excess = 12;
  const sendMany = (count: number) => {
    for (let sent = 1; sent <= count; sent += 1) sender.transport.send(address, bytes(`${sent}`));
  };

  sendMany(capacity + excess);
  assert.deepEqual(sender.lost, new Array(excess).fill("queue"));
  await eventually(() => assert.equal(proxy.accepted, MAX_IN_FLIGHT));

  await timer.advanceMs(QUIET_MS);
  assert.equal(sender.transport.whyUnreachable(address), `no answer within ${QUIET_MS} ms`);

  await timer.advanceMs(TIMEOUT_MS - QUIET_MS);
  await eventually(() => assert.equal(sender.lost.length, capacity + excess));
  assert.equal(sender.transport.whyUnreachable(address), `no answer within ${TIMEOUT_MS} ms`);

  // After the first pause of the backoff, the peer is still frozen.
  await timer.advanceMs(FIRST_PAUSE_MS);
  sendMany(MAX_QUEUE);
  await eventually(() => assert.equal(proxy.accepted, MAX_IN_FLIGHT + 1, "one request tries it"));
  await timer.advanceMs(TIMEOUT_MS);
  await eventually(() => assert.equal(sender.lost.length, capacity + excess + MAX_QUEUE));

  // After the second pause, it answers again.
  await proxy.turn({ kind: "pass" });
  await timer.advanceMs(2 * FIRST_PAUSE_MS);
  sendMany(MAX_QUEUE);
  await eventually(() => assert.equal(peer.received.length, MAX_QUEUE));
});

test("after a partition a peer gets messages over a new connection", async (context) => {
  const timer = manualTimer();
  const sender = await startNode(context, { internal: { timer } });
  const peer = await startNode(context);
  const proxy = await startProxyTo(context, peer.transport.port);
  const address = `127.0.0.1:${proxy.port}`;
  sender.transport.send(address, bytes("1"));
  await eventually(() => assert.deepEqual(peer.received, ["1"]));

  // The connection stays open, and loses all data.
  await proxy.turn({ kind: "drop", percent: 100 });
  sender.transport.send(address, bytes("2"));
  await timer.advanceMs(TIMEOUT_MS);
  await eventually(() => assert.deepEqual(sender.lost, ["unreachable"]));
  assert.equal(sender.transport.whyUnreachable(address), `no answer within ${TIMEOUT_MS} ms`);

  await proxy.turn({ kind: "pass" });
  await timer.advanceMs(FIRST_PAUSE_MS);
  sender.transport.send(address, bytes("3"));
  await eventually(() => assert.deepEqual(peer.received, ["1", "3"]));
});

test("close() delivers what was sent, and waits 800 ms at most for a frozen peer", async (context) => {
  const timer = manualTimer();
  const sender = await startNode(context, { internal: { timer } });
  const peer = await startNode(context);
  const count = MAX_IN_FLIGHT + MAX_QUEUE;

  for (let sent = 1; sent <= count; sent += 1) {
    sender.transport.send(peer.transport.address, bytes(`${sent}`));
  }
  await sender.transport.close();
  assert.equal(peer.received.length, count);

  const blockedSender = await startNode(context, { internal: { timer } });
  const proxy = await startProxyTo(context, peer.transport.port);
  await proxy.turn({ kind: "mute" });

  blockedSender.transport.send(`127.0.0.1:${proxy.port}`, bytes("never"));
  const closed = blockedSender.transport.close();
  await timer.advanceMs(800);
  await closed;
  assert.deepEqual(blockedSender.lost, ["unreachable"]);

  blockedSender.transport.send(peer.transport.address, bytes("after"));
  assert.deepEqual(blockedSender.lost, ["unreachable", "unreachable"]);
  assert.equal(timer.size, 0, "no timer keeps the process alive");
});

/** Opens a link to a server whose responses the test triggers. */
async function openSlowLink(context: TestContext) {
  const responses: ServerResponse[] = [];
  let connections = 0;
  const server = createServer((_, response) => void responses.push(response));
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

  const delayByWork = new Map<() => void, number>();
  const lost: LossReason[] = [];
  const link = new PeerLink({
    post: () => request({ host: "127.0.0.1", port, agent, method: "POST" }),
    timer: {
      after(ms, work) {
        delayByWork.set(work, ms);
        return () => void delayByWork.delete(work);
      },
    },
    lost: (reason) => lost.push(reason),
  });
  /** Runs the timers of this delay at once, before the process reads anything else. */
  const fireTimersOf = (delayMs: number) => {
    for (const [work, ms] of delayByWork) {
      if (ms !== delayMs || !delayByWork.delete(work)) continue;
      work();
    }
  };
  const send = async (text: string) => {
    const before = responses.length;
    link.send(bytes(text));
    await eventually(() => assert.equal(responses.length, before + 1));
  };
  return { link, responses, lost, fireTimersOf, send, connections: () => connections };
}

test("an answer that arrived in time counts, even if the process was too busy to read it", async (context) => {
  const { link, responses, lost, fireTimersOf, send, connections } = await openSlowLink(context);

  await send("1");
  // The peer answers, and the timeout fires in the same tick, before this process has read the answer.
  await settled();
  responses[0]!.writeHead(204).end();
  fireTimersOf(TIMEOUT_MS);
  await link.idle();
  await settled();

  await send("2");
  responses[1]!.writeHead(204).end();
  await link.idle();
  assert.deepEqual(lost, []);
  assert.equal(connections(), 1);
  assert.equal(link.health.reason, undefined);
});

test("an answer without an end counts as an answer, and frees its slot after the timeout", async (context) => {
  const { link, responses, lost, fireTimersOf, send } = await openSlowLink(context);
  for (let index = 0; index < MAX_IN_FLIGHT; index += 1) {
    await send(`${index}`);
    // The response announces nine bytes, and sends one.
    responses[index]!.writeHead(200, "OK", { "content-length": 9 }).write("a");
  }

  link.send(bytes("next"));
  // Only once: a second time would end the next request too.
  fireTimersOf(TIMEOUT_MS);
  await eventually(() => assert.equal(responses.length, MAX_IN_FLIGHT + 1));
  assert.deepEqual(new Set(lost), new Set(["rejected"]), "200 is not 204");

  responses.at(-1)!.writeHead(204).end();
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
  await timer.advanceMs(MAX_PAUSE_MS);
  transport.send(address, bytes("x"));
  await eventually(() => assert.equal(lost.length, 2));
  assert.equal(transport.isListening!(address), false);
});

test("a peer counts as listening if it is starting or takes messages, but not if it rejects them", async (context) => {
  const { transport } = await startNode(context);
  const peer = await startNode(context, { shut: true });
  const sendAndExpect = async ({ isListening }: { isListening: boolean }) => {
    transport.send(peer.transport.address, bytes("x"));
    await eventually(() =>
      assert.equal(transport.isListening!(peer.transport.address), isListening),
    );
  };

  await sendAndExpect({ isListening: true });
  const rejectEveryMessage = () => false;
  await peer.transport.open(rejectEveryMessage, 1_024);
  await sendAndExpect({ isListening: false });
  peer.open();
  await sendAndExpect({ isListening: true });
});
