// The lines that a node logs about its peers: their changes, the messages that it rejects, and failures of DNS.

import assert from "node:assert/strict";
import { test } from "vitest";
import { createPeersLog } from "../../../src/node/peers/peers-log.ts";
import { createLogLines, createManualTimers } from "../../service-support.ts";

function createLog() {
  const logger = createLogLines();
  const timers = createManualTimers();
  const log = createPeersLog(logger, timers, { usesDns: false });
  const lines = () =>
    logger.lines.map(({ level, message, fields }) => ({ level, message, fields }));
  return { log, timers, lines };
}

const PEER = { address: "a:1", region: "", instance: "", sinceMs: 0, lagMs: 0 };
const COUNTS = { reachable: 2, nodes: 3 };

test("a change of a peer is logged, with the reason only if it is unreachable", () => {
  const { log, lines } = createLog();

  log.changed({ peer: { ...PEER, state: "reachable" }, ...COUNTS }, "rejected");
  log.changed({ peer: { ...PEER, state: "unreachable" }, ...COUNTS }, "rejected");

  const fields = { peer: "a:1", ...COUNTS };
  assert.deepEqual(lines(), [
    { level: "info", message: "peer is reachable", fields },
    { level: "warn", message: "peer is unreachable", fields: { ...fields, reason: "rejected" } },
  ]);
});

test("a change of a peer in a region names the region", () => {
  const { log, lines } = createLog();

  log.changed({ peer: { ...PEER, region: "eu", state: "unreachable" }, ...COUNTS });
  log.changed({ peer: { ...PEER, region: "eu", state: "left" }, ...COUNTS });

  const fields = { peer: "a:1", region: "eu", ...COUNTS };
  assert.deepEqual(lines(), [
    { level: "warn", message: "peer is unreachable", fields },
    { level: "info", message: "peer left", fields },
  ]);
});

test("rejected messages are logged at most every ten seconds for each reason, with the number left out", () => {
  const { log, timers, lines } = createLog();

  for (let times = 0; times < 5; times += 1) log.rejected("unsigned");
  log.rejected("version");
  timers.advance(10_000);
  log.rejected("unsigned");

  const warning = { level: "warn", message: "rejected a gossip message" };
  const unsigned = {
    reason: "unsigned",
    from: "a node with a different peers.secret, or another program",
  };
  const version = { reason: "version", from: "a node with a different version of Tidegate" };
  assert.deepEqual(lines(), [
    { ...warning, fields: { ...unsigned, leftOut: 0 } },
    { ...warning, fields: { ...version, leftOut: 0 } },
    { ...warning, fields: { ...unsigned, leftOut: 4 } },
  ]);
});

test("a failure of DNS is logged, and so is its end", () => {
  const { log, lines } = createLog();

  log.resolved(new Error("ENOTFOUND"), ["a:1", "b:1"]);
  log.resolved(undefined, ["a:1"]);

  assert.deepEqual(lines(), [
    {
      level: "warn",
      message: "DNS lookup of peers.dns failed; keeping the last known members",
      fields: { nodes: 2, reason: "ENOTFOUND" },
    },
    { level: "info", message: "DNS lookup of peers.dns succeeded again", fields: { nodes: 1 } },
  ]);
});
