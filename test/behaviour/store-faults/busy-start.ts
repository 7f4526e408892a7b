// Node runs its timers before it reads from sockets. So after a long tick, a client sees the timeout of a connection
// before it sees that the server has accepted it.

import assert from "node:assert/strict";
import { Socket } from "node:net";
import { mock } from "node:test";
import type { Scene } from "./scene.ts";

/** Longer than any store waits for a connection. */
const BUSY_MS = 2_100;

export function blockProcess(): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, BUSY_MS);
}

export async function connectsWhileBusy(scene: Scene, prepare: () => Promise<unknown>) {
  await prepare();
  const { connect } = Socket.prototype;
  function connectAndBlock(this: Socket, ...args: unknown[]) {
    queueMicrotask(() => process.nextTick(blockProcess));
    return Reflect.apply(connect, this, args);
  }
  await new Promise(setImmediate);
  mock.method(Socket.prototype, "connect", connectAndBlock, { times: 1 });
  const node = scene.open();
  const [source] = await Promise.all([node.take("k"), node.limiter.ping()]);
  assert.deepEqual([source, await node.used("k")], ["store", 1]);
}
