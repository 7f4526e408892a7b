// The proxy of the fault suite simulates each kind of network, and nothing else.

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
  readonly heard: string;
  readonly isClosed: boolean;
}

function call(port: number): Caller {
  const socket = connect(port, "127.0.0.1");
  const caller = { socket, heard: "", isClosed: false };
  socket.on("data", (piece) => {
    caller.heard += piece;
  });
  socket.on("error", () => {});
  socket.on("close", () => {
    caller.isClosed = true;
  });
  return caller;
}

async function hears(caller: Caller, text: string): Promise<void> {
  await eventually(() => assert.equal(caller.heard, text));
}

async function closes(caller: Caller): Promise<void> {
  await eventually(() => assert.equal(caller.isClosed, true));
}

describe("a fault proxy", () => {
  /** Sends each piece back twice. */
  const echo = createServer((socket) => {
    socket.on("error", () => {});
    socket.on("data", (piece) => socket.write(Buffer.concat([piece, piece])));
  });
  const clock = createManualClock();
  const timer = createManualTimer(clock);
  /** All data that clients have sent to the proxy. */
  let asked = "";
  let proxy: FaultProxy;

  beforeAll(async () => {
    echo.listen(0, "127.0.0.1");
    await once(echo, "listening");
    const { port } = echo.address() as { port: number };
    proxy = await startFaultProxy({ target: port, timer, heard: (piece) => (asked += piece) });
  });
  afterAll(async () => {
    await proxy.stop();
    echo.close();
  });

  test("forwards data, counts connections, and reports requests", async () => {
    const caller = call(proxy.port);
    caller.socket.write("ab");
    await hears(caller, "abab");
    assert.equal(proxy.accepted, 1);
    assert.equal(asked, "ab");
    caller.socket.destroy();
  });

  test("delays both directions and keeps the order", async () => {
    const caller = call(proxy.port);
    caller.socket.write("a");
    await hears(caller, "aa");

    await proxy.turn({ kind: "delay", ms: 200 });
    caller.socket.write("b");
    await eventually(() => assert.equal(timer.size, 1));

    // The next piece has no delay of its own, but must not overtake the one before.
    await proxy.turn({ kind: "pass" });
    caller.socket.write("c");
    await eventually(() => assert.equal(timer.size, 2));

    await timer.advanceMs(199);
    assert.equal(caller.heard, "aa");
    await timer.advanceMs(1);
    await hears(caller, "aabbcc");
    caller.socket.destroy();
  });

  test("drops pieces; their connections stay silent, and later ones work", async () => {
    const caller = call(proxy.port);
    caller.socket.write("a");
    await hears(caller, "aa");

    await proxy.turn({ kind: "drop", percent: 100 });
    const before = asked.length;
    caller.socket.write("b");
    await eventually(() => assert.equal(asked.length, before + 1));

    await proxy.turn({ kind: "pass" });
    caller.socket.write("c");
    const other = call(proxy.port);
    other.socket.write("d");
    await hears(other, "dd");
    assert.equal(caller.heard, "aa");
    assert.equal(caller.isClosed, false);
    caller.socket.destroy();
    other.socket.destroy();
  });

  test("closes a connection in the middle of a reply", async () => {
    const caller = call(proxy.port);

    await proxy.turn({ kind: "cut" });
    caller.socket.write("abcd");
    await closes(caller);
    assert.equal(caller.heard, "abcd", "half of the echo");
    await proxy.turn({ kind: "pass" });
  });

  test("accepts connections and never responds, also on existing ones", async () => {
    const caller = call(proxy.port);
    caller.socket.write("a");
    await hears(caller, "aa");

    await proxy.turn({ kind: "mute" });
    await closes(caller);

    const other = call(proxy.port);
    const before = asked.length;
    other.socket.write("b");
    await eventually(() => assert.equal(asked.length, before + 1));

    await proxy.turn({ kind: "pass" });
    const third = call(proxy.port);
    third.socket.write("c");
    await hears(third, "cc");
    assert.equal(other.heard, "");

    proxy.disconnect();
    await closes(other);
    await closes(third);
  });

  test("refuses connections, and listens on the same port afterwards", async () => {
    const caller = call(proxy.port);
    caller.socket.write("a");
    await hears(caller, "aa");
    const { port } = proxy;

    await proxy.turn({ kind: "refuse" });
    await closes(caller);

    const refused = connect(port, "127.0.0.1");
    const [error] = await once(refused, "error");
    assert.equal(error.code, "ECONNREFUSED");
    assert.equal(proxy.isListening, false);

    await proxy.turn({ kind: "pass" });
    assert.equal(proxy.port, port);
    assert.equal(proxy.isListening, true);
    const healed = call(port);
    healed.socket.write("b");
    await hears(healed, "bb");
    healed.socket.destroy();
  });

  test("forwards new connections to another port", async () => {
    const other = createServer((socket) => socket.end("elsewhere"));
    other.listen(0, "127.0.0.1");
    await once(other, "listening");
    const { port } = other.address() as { port: number };

    proxy.leadTo(port);
    await hears(call(proxy.port), "elsewhere");
    other.close();
  });
});
