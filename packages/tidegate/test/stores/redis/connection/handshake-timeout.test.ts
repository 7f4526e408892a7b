// The handshake of an ioredis client lasts from its event "connect" to "ready" or "close". If its socket is silent for
// a second meanwhile, watchHandshakes() destroys it, so that ioredis tries a new one. The tests emit these events on a
// fake client.

import assert from "node:assert/strict";
import { EventEmitter } from "node:events";
import { test } from "vitest";
import { watchHandshakes } from "../../../../src/stores/redis/connection/handshake-timeout.ts";
import { createManualClock } from "../../../support/manual-clock.ts";
import { createManualTimer } from "../../../support/manual-timer.ts";

const MAX_SILENCE_MS = 1_000;

/** A stream that records the reason for its end. */
class FakeStream extends EventEmitter {
  readonly destroyReasons: string[] = [];

  destroy(error: Error): void {
    this.destroyReasons.push(error.message);
  }
}

function watchFakeClient() {
  const timer = createManualTimer(createManualClock());
  const client = Object.assign(new EventEmitter(), { stream: new FakeStream() });
  watchHandshakes(client, timer);
  return { timer, client };
}

test("a silent connection is closed during setup, and so is the next one", async () => {
  const { timer, client } = watchFakeClient();
  for (let connection = 0; connection < 2; connection += 1) {
    client.stream = new FakeStream();
    client.emit("connect");
    await timer.advanceMs(MAX_SILENCE_MS - 1);
    assert.deepEqual(client.stream.destroyReasons, []);

    await timer.advanceMs(1);
    assert.deepEqual(client.stream.destroyReasons, ["no data for 1000 ms during connection setup"]);
    client.emit("close");
  }
  assert.equal(timer.size, 0);
});

test("received data restarts the timeout, even if it is read after the timeout has passed", async () => {
  const { timer, client } = watchFakeClient();
  const { stream } = client;
  client.emit("connect");
  await timer.advanceMs(400);
  stream.emit("data");
  await timer.advanceMs(MAX_SILENCE_MS - 1);

  // A busy process runs its timers first, and reads the received data afterwards. This timer stands for that read:
  // it is due at the same instant as the timeout, but was set later.
  timer.after(1, () => stream.emit("data"));
  await timer.advanceMs(1);
  assert.deepEqual(stream.destroyReasons, []);

  await timer.advanceMs(MAX_SILENCE_MS);
  assert.equal(stream.destroyReasons.length, 1);
});

test("a connection that is ready or closed is left alone", async () => {
  for (const event of ["ready", "close"]) {
    const { timer, client } = watchFakeClient();
    client.emit("connect");
    client.emit(event);
    assert.equal(timer.size, 0);
    client.stream.emit("data");
    await timer.advanceMs(10 * MAX_SILENCE_MS);
    assert.deepEqual(client.stream.destroyReasons, []);
  }
});
