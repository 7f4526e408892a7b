import assert from "node:assert/strict";
import { test } from "vitest";
import { createPeersLog } from "../../../src/node/peers/peers-log.ts";
import { createLogLines, createManualTimers } from "../../service-support.ts";

for (const usesDns of [true, false]) {
  test(`an unlisted node causes warnings ${usesDns ? "after a minute with DNS" : "at once with a list"}`, () => {
    const logger = createLogLines();
    const timers = createManualTimers();
    const log = createPeersLog(logger, timers, { usesDns });
    const lineCounts: number[] = [];
    for (const ms of [0, 50_000, 10_000]) {
      timers.advance(ms);
      log.rejected("unlisted", "10.0.0.1:8083");
      log.unlistedBy("10.0.0.2:8083");
      lineCounts.push(logger.lines.length);
    }

    assert.deepEqual(lineCounts, usesDns ? [0, 0, 2] : [2, 4, 6]);
  });
}

test("with DNS, only a peer that has answered before is unreachable, or leaves", () => {
  const logger = createLogLines();
  const log = createPeersLog(logger, createManualTimers(), { usesDns: true });

  // A peer that has never answered has no instance.
  for (const instance of ["", "seen"]) {
    for (const state of ["unreachable", "left"] as const) {
      const peer = { address: "a:1", region: "", state, instance, sinceMs: 0, lagMs: 0 };
      log.changed({ peer, reachable: 1, nodes: 2 });
    }
  }

  assert.deepEqual(
    logger.lines.map(({ message }) => message),
    ["DNS lists a new peer", "DNS does not list a peer", "peer is unreachable", "peer left"],
  );
});
