// The pauses between attempts to connect, in virtual time, and the attempts of a real connection.
// Needs its own process: it watches the attempts of all connections.

import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { eventually } from "tidegate-test-support/eventually";
import { freePort } from "tidegate-test-support/free-port";
import { test, vi } from "vitest";
import { Backoff } from "../../../../src/stores/redis/connection/backoff.ts";
import { OwnConnection } from "../../../../src/stores/redis/connection/own-connection.ts";

const SHORTEST = { next: () => 0 };
const LONGEST = { next: () => 1 };

const pausesOf = (backoff: Backoff, count: number, isAfterHangUp: boolean) =>
  Array.from({ length: count }, () => backoff.nextPauseMs(isAfterHangUp));

test("while nothing listens, the pause stays below a third of a second", () => {
  const pauses = pausesOf(new Backoff(LONGEST), 2_000, false);
  assert.deepEqual(pauses.slice(0, 4), [0, 100, 200, 300]);
  assert.equal(Math.max(...pauses), 300);
});

test("after hang-ups, four connections fall below 10 attempts in 3 s, even with the shortest jitter", () => {
  const backoff = new Backoff(SHORTEST);
  let elapsedMs = 0;
  while (elapsedMs < 10_000) elapsedMs += backoff.nextPauseMs(true);

  const attemptsIn3s = (4 * 3_000) / backoff.nextPauseMs(true);
  assert.ok(attemptsIn3s < 10, `${attemptsIn3s}`);
});

test("the pause ends at five seconds, and is short again once a connection was ready", () => {
  const backoff = new Backoff(LONGEST);
  assert.equal(Math.max(...pausesOf(backoff, 10_000, true)), 5_000);

  backoff.noteReady();
  assert.equal(backoff.nextPauseMs(true), 300);
  backoff.noteAnswer();
  assert.equal(backoff.nextPauseMs(true), 0);
});

for (const { name, end, isHangUp } of [
  { name: "closes", end: "destroy", isHangUp: true },
  { name: "resets", end: "resetAndDestroy", isHangUp: true },
  { name: "refuses", end: undefined, isHangUp: false },
] as const) {
  test(`a port that ${name} connections ${isHangUp ? "hangs" : "does not hang"} up`, async (t) => {
    let port = await freePort();
    if (end !== undefined) {
      const server = createServer((socket) => socket[end]()).listen(0, "127.0.0.1");
      t.onTestFinished(() => void server.close());
      await once(server, "listening");
      ({ port } = server.address() as AddressInfo);
    }
    const nextPauseMs = vi.spyOn(Backoff.prototype, "nextPauseMs");
    const connection = new OwnConnection(`redis://127.0.0.1:${port}`);
    t.onTestFinished(() => connection.close());

    await eventually(() => assert.ok(nextPauseMs.mock.calls.length >= 3));
    assert.deepEqual(nextPauseMs.mock.calls.slice(0, 3).flat(), [isHangUp, isHangUp, isHangUp]);
  });
}
