// Node runs its timers before it reads from sockets. So after a long tick, a client sees the timeout of a connection
// before it sees that the server has accepted it.

import assert from "node:assert/strict";
import { type LookupFunction, Socket } from "node:net";
import { vi } from "vitest";
import type { Scene } from "./scene.ts";

/** Longer than any store waits for a connection. */
const BUSY_MS = 2_100;

export function blockProcess(ms = BUSY_MS): void {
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
      blockProcess(50);
    });
  function connectByName(this: Socket, ...args: unknown[]) {
    const [target] = args.flat();
    const { port = target } = Object(target);
    const options = { host: "localhost", port, lookup, autoSelectFamilyAttemptTimeout: 10 };
    return Reflect.apply(connect, this, [options]);
  }
  vi.spyOn(Socket.prototype, "connect").mockImplementationOnce(connectByName);
}

export async function connectsWhileBusy(scene: Scene, prepare: () => Promise<unknown>) {
  await prepare();
  const { connect } = Socket.prototype;
  function connectAndBlock(this: Socket, ...args: unknown[]) {
    queueMicrotask(() => process.nextTick(blockProcess));
    return Reflect.apply(connect, this, args);
  }
  await new Promise(setImmediate);
  vi.spyOn(Socket.prototype, "connect").mockImplementationOnce(connectAndBlock);
  const node = scene.open();
  const [source] = await Promise.all([node.take("k"), node.limiter.ping()]);
  assert.deepEqual([source, await node.used("k")], ["store", 1]);
  missFirstAddress();
  assert.deepEqual([await scene.open().take("k"), await node.used("k")], ["store", 2]);
}
