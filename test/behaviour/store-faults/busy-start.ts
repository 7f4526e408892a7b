// The fault of a process that is busy while its store connects.
//
// Node runs its timers before it reads from sockets. So after a long tick, a client sees the timeout of a connection
// before it sees that the server has accepted it. A store must not take that for an outage. The helpers here cause
// such a tick by patching the next call of `Socket.connect`.

import assert from "node:assert/strict";
import { type LookupFunction, Socket } from "node:net";
import { vi } from "vitest";
import type { Scene } from "./scene.ts";

/** Longer than any store waits for a connection. */
const BUSY_MS = 2_100;

/** How long Node tries one address of a host, and a block that outlasts it. */
const ATTEMPT_MS = 10;
const PAST_ATTEMPT_MS = 50;

/** Stops the event loop, as a long computation would. */
export function blockProcess(ms = BUSY_MS): void {
  // Nobody notifies this cell, so the thread sleeps for the whole time.
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
}

/**
 * Gives the host of the next connection a second address, at which nobody listens. The process is then busy for longer
 * than Node waits for the first.
 */
export function missFirstAddress(): void {
  const { connect } = Socket.prototype;
  const lookup: LookupFunction = (_host, _options, found) =>
    setImmediate(() => {
      found(null, [
        { address: "127.0.0.1", family: 4 },
        { address: "::1", family: 6 },
      ]);
      blockProcess(PAST_ATTEMPT_MS);
    });

  function connectByName(this: Socket, ...args: unknown[]) {
    // `connect` gets a port, an object with a port, or Node's own array of normalized arguments.
    const [target] = args.flat();
    const { port = target } = Object(target);
    const options = { host: "localhost", port, lookup, autoSelectFamilyAttemptTimeout: ATTEMPT_MS };
    return Reflect.apply(connect, this, [options]);
  }

  vi.spyOn(Socket.prototype, "connect").mockImplementationOnce(connectByName);
}

/** Blocks the process right after the next connection has been started. */
function blockDuringNextConnect(): void {
  const { connect } = Socket.prototype;
  function connectAndBlock(this: Socket, ...args: unknown[]) {
    // Node begins to connect in a `nextTick`. The detour through a microtask queues the block behind that.
    queueMicrotask(() => process.nextTick(blockProcess));
    return Reflect.apply(connect, this, args);
  }

  vi.spyOn(Socket.prototype, "connect").mockImplementationOnce(connectAndBlock);
}

/** Asserts that the first check of a node counts, although the process is busy while the node connects. */
export async function connectsWhileBusy(scene: Scene, prepare: () => Promise<unknown>) {
  await prepare();
  // Let pending work run first, so that the next connection is the node's.
  await new Promise(setImmediate);

  blockDuringNextConnect();
  const node = scene.open();
  const [source] = await Promise.all([node.take("k"), node.limiter.ping()]);
  assert.equal(source, "store");
  assert.equal(await node.used("k"), 1);

  missFirstAddress();
  assert.equal(await scene.open().take("k"), "store");
  assert.equal(await node.used("k"), 2);
}
