// Tests the TCP proxy with which other tests simulate network faults. Behind it is a server that sends each piece of
// data back twice, so "a" is answered by "aa". The tests share one proxy, whose delays run on a manual timer, and each
// leaves it passing data again.

import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, createServer, type Socket } from "node:net";
import { afterAll, beforeAll, describe, test } from "vitest";
import { createManualClock } from "../../packages/tidegate/test/support/manual-clock.ts";
import { createManualTimer } from "../../packages/tidegate/test/support/manual-timer.ts";
import { eventually } from "./eventually.ts";
import { type FaultProxy, startFaultProxy } from "./fault-proxy.ts";

/** A client of the proxy. */
interface Caller {
  readonly socket: Socket;
  /** All data that it has received. */
  readonly received: string;
  readonly isClosed: boolean;
}

function openCaller(port: number): Caller {
  const socket = connect(port, "127.0.0.1");
  const caller = { socket, received: "", isClosed: false };
  socket.on("data", (piece) => {
    caller.received += piece;
  });
  socket.on("error", () => {});
  socket.on("close", () => {
    caller.isClosed = true;
  });
  return caller;
}

async function untilReceived(caller: Caller, text: string): Promise<void> {
  await eventually(() => assert.equal(caller.received, text));
}

async function untilClosed(caller: Caller): Promise<void> {
  await eventually(() => assert.equal(caller.isClosed, true));
}

describe("a fault proxy", () => {
  /** Sends each piece back twice. */
  const echo = createServer((socket) => {
    socket.on("error", () => {});
    socket.on("data", (piece: Buffer) => socket.write(Buffer.concat([piece, piece])));
  });
  const clock = createManualClock();
  const timer = createManualTimer(clock);
  /** All data that clients have sent to the proxy. */
  let sentToProxy = "";
  let proxy: FaultProxy;

  beforeAll(async () => {
    echo.listen(0, "127.0.0.1");
    await once(echo, "listening");
    const { port } = echo.address() as { port: number };
    proxy = await startFaultProxy({
      target: port,
      timer,
      heard: (piece) => (sentToProxy += piece),
    });
  });
  afterAll(async () => {
    await proxy.stop();
    echo.close();
  });

  /** Opens a connection, and proves that it works. The caller has then received "aa". */
  async function openWorkingCaller(): Promise<Caller> {
    const caller = openCaller(proxy.port);
    caller.socket.write("a");
    await untilReceived(caller, "aa");
    return caller;
  }

  /** Sends a piece that gets no reply, and waits until the proxy has it. */
  async function sendToProxy(caller: Caller, piece: string): Promise<void> {
    const expectedLength = sentToProxy.length + piece.length;
    caller.socket.write(piece);
    await eventually(() => assert.equal(sentToProxy.length, expectedLength));
  }

  test("forwards data, counts connections, and reports requests", async () => {
    const caller = openCaller(proxy.port);
    caller.socket.write("ab");
    await untilReceived(caller, "abab");
    assert.equal(proxy.accepted, 1);
    assert.equal(sentToProxy, "ab");
    caller.socket.destroy();
  });

  test("delays both directions and keeps the order", async () => {
    const caller = await openWorkingCaller();

    // Each delayed piece sets a timer, so their number shows that the piece has reached the proxy.
    await proxy.turn({ kind: "delay", ms: 200 });
    caller.socket.write("b");
    await eventually(() => assert.equal(timer.size, 1));

    // The next piece has no delay of its own, but must not overtake the one before.
    await proxy.turn({ kind: "pass" });
    caller.socket.write("c");
    await eventually(() => assert.equal(timer.size, 2));

    await timer.advanceMs(199);
    assert.equal(caller.received, "aa");
    await timer.advanceMs(1);
    await untilReceived(caller, "aabbcc");
    caller.socket.destroy();
  });

  test("drops pieces; their connections stay silent, and later ones work", async () => {
    const caller = await openWorkingCaller();

    await proxy.turn({ kind: "drop", percent: 100 });
    await sendToProxy(caller, "b");

    await proxy.turn({ kind: "pass" });
    caller.socket.write("c");
    const other = openCaller(proxy.port);
    other.socket.write("d");
    await untilReceived(other, "dd");
    assert.equal(caller.received, "aa");
    assert.equal(caller.isClosed, false);
    caller.socket.destroy();
    other.socket.destroy();
  });

  test("closes a connection in the middle of a reply", async () => {
    const caller = openCaller(proxy.port);

    await proxy.turn({ kind: "cut" });
    caller.socket.write("abcd");
    await untilClosed(caller);
    assert.equal(caller.received, "abcd", "half of the echo");
    await proxy.turn({ kind: "pass" });
  });

  test("accepts connections and never responds, also on existing ones", async () => {
    const caller = await openWorkingCaller();

    await proxy.turn({ kind: "mute" });
    await untilClosed(caller);

    const ignored = openCaller(proxy.port);
    await sendToProxy(ignored, "b");

    await proxy.turn({ kind: "pass" });
    const served = openCaller(proxy.port);
    served.socket.write("c");
    await untilReceived(served, "cc");
    assert.equal(ignored.received, "");

    proxy.disconnect();
    await untilClosed(ignored);
    await untilClosed(served);
  });

  test("refuses connections, and listens on the same port afterwards", async () => {
    const caller = await openWorkingCaller();
    const { port } = proxy;

    await proxy.turn({ kind: "refuse" });
    await untilClosed(caller);

    const refused = connect(port, "127.0.0.1");
    const [error] = await once(refused, "error");
    assert.equal(error.code, "ECONNREFUSED");
    assert.equal(proxy.isListening, false);

    await proxy.turn({ kind: "pass" });
    assert.equal(proxy.port, port);
    assert.equal(proxy.isListening, true);
    const healed = openCaller(port);
    healed.socket.write("b");
    await untilReceived(healed, "bb");
    healed.socket.destroy();
  });

  test("forwards new connections to another port", async () => {
    const other = createServer((socket) => socket.end("elsewhere"));
    other.listen(0, "127.0.0.1");
    await once(other, "listening");
    const { port } = other.address() as { port: number };

    proxy.leadTo(port);
    await untilReceived(openCaller(proxy.port), "elsewhere");
    other.close();
  });
});
