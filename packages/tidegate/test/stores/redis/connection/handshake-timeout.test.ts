// A connection that is accepted but never answered is closed in time; one that responds is not.

import assert from "node:assert/strict";
import { EventEmitter } from "node:events";
import { test } from "vitest";
import { watchHandshakes } from "../../../../src/stores/redis/connection/handshake-timeout.ts";
import { createManualClock } from "../../../support/manual-clock.ts";
import { createManualTimer } from "../../../support/manual-timer.ts";

/** A stream that records the reason for its end. */
class FakeStream extends EventEmitter {
  readonly ended: string[] = [];

  destroy(error: Error): void {
    this.ended.push(error.message);
  }
}

function watched() {
  const timer = createManualTimer(createManualClock());
  const link = Object.assign(new EventEmitter(), { stream: new FakeStream() });
  watchHandshakes(link, timer);
  return { timer, link };
}

test("a silent connection is closed during setup, and so is the next one", async () => {
  const { timer, link } = watched();
  for (let round = 0; round < 2; round += 1) {
    link.stream = new FakeStream();
    link.emit("connect");
    await timer.advanceMs(999);
    assert.deepEqual(link.stream.ended, []);
    await timer.advanceMs(1);
    assert.deepEqual(link.stream.ended, ["no data for 1000 ms during connection setup"]);
    link.emit("close");
  }
  assert.equal(timer.size, 0);
});

test("received data restarts the timeout, even if it is read after the timeout has passed", async () => {
  const { timer, link } = watched();
  const { stream } = link;
  link.emit("connect");
  await timer.advanceMs(400);
  stream.emit("data");
  await timer.advanceMs(999);

  // The process was busy: it runs its timers first, and reads the received data afterwards.
  timer.after(1, () => stream.emit("data"));
  await timer.advanceMs(1);
  assert.deepEqual(stream.ended, []);

  await timer.advanceMs(1_000);
  assert.equal(stream.ended.length, 1);
});

test("a connection that is ready or closed is left alone", async () => {
  for (const event of ["ready", "close"]) {
    const { timer, link } = watched();
    link.emit("connect");
    link.emit(event);
    assert.equal(timer.size, 0);
    link.stream.emit("data");
    await timer.advanceMs(10_000);
    assert.deepEqual(link.stream.ended, []);
  }
});
