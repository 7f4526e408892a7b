// Peers on a network that the test cuts.

import assert from "node:assert/strict";
import { test } from "node:test";
import fc from "fast-check";
import { sized } from "../../../../../test/support/size.ts";
import { throughPeers } from "../../../src/node/cluster/through-peers.ts";
import {
  appendChange,
  type ChangeLog,
  MAX_HISTORY,
  mergeLogs,
} from "../../../src/node/control/change-log.ts";
import { listChanges } from "../../../src/node/control/edits.ts";
import { Problems } from "../../../src/node/control/problems.ts";
import { SharedLog } from "../../../src/node/control/shared-log.ts";
import { createLogLines, createManualTimers } from "../../service-support.ts";

let lastId = 0;
function add(log: ChangeLog, key: string, { isSet = true, nowMs = 1_000 } = {}): ChangeLog {
  lastId += 1;
  const origin = { id: String(lastId), author: "", caller: "", reason: "", summary: "" };
  const values = { before: null, after: isSet ? { blocked: true } : null, wasSet: false, isSet };
  return appendChange(log, { kind: "override", policy: "api", key, ...origin, ...values }, nowMs);
}

function createPeers(secrets = ["s", "s", "s"]) {
  const timers = createManualTimers();
  const handlers: ((bytes: Uint8Array) => Promise<Uint8Array>)[] = [];
  const network = { isCut: (_a: number, _b: number) => false };
  const logs = secrets.map((secret, own) => {
    const problems = new Problems(createLogLines(), createManualTimers());
    const replica = new SharedLog({ file: undefined, timers, problems, changed() {} });
    const transport = {
      address: String(own),
      serve: (handler: (typeof handlers)[number]) => void handlers.push(handler),
      async request(to: string, bytes: Uint8Array) {
        if (network.isCut(own, Number(to))) throw new Error("cut");
        return handlers[Number(to)]!(bytes);
      },
    };
    const peers = () =>
      secrets.flatMap((_, index) =>
        index === own ? [] : { address: String(index), state: "reachable" as const },
      );
    replica.follow(
      throughPeers(
        { name: "", replica, claims: async () => [], report: async () => "" },
        { transport, peers, secret, timers },
      ),
    );
    return replica;
  });
  const exchange = async () => {
    for (const log of [...logs, ...logs, ...logs]) await log.catchUp();
    return logs.map(({ log }) => log.changes.map(({ key }) => key).join(""));
  };
  return { logs, network, exchange };
}

test("changes through different peers at once get different revisions", async () => {
  const { logs, exchange } = createPeers();
  await Promise.all(logs.map((log) => log.update((old) => add(old, "a"))));
  await exchange();
  for (const { log } of logs)
    assert.deepEqual(
      log.changes.map(({ revision }) => revision),
      [1, 2, 3],
    );
});

test("both sides of a partition accept changes, and a replaced one is marked", async () => {
  const { logs, network, exchange } = createPeers();
  network.isCut = (a, b) => a === 0 || b === 0;
  await logs[0]!.update((log) => add(add(log, "a"), "b"));
  await logs[2]!.update((log) => add(log, "a", { nowMs: 2_000 }));
  assert.deepEqual(await exchange(), ["ab", "a", "a"]);
  // The nodes 0 and 1 still reach each other only through node 2.
  network.isCut = (a, b) => a + b === 1;
  assert.deepEqual(await exchange(), ["aba", "aba", "aba"]);
  assert.deepEqual(
    listChanges(logs[1]!.log).map(({ conflict }) => conflict),
    [false, false, true],
  );
});

test("a peer with another secret can neither read nor write changes", async () => {
  const { logs, exchange } = createPeers(["s", "other"]);
  await logs[0]!.update((log) => add(log, "a"));
  await logs[1]!.update((log) => add(log, "b"));
  assert.deepEqual(await exchange(), ["a", "b"]);
});

const EMPTY: ChangeLog = { format: 1, secret: "s", compactedAt: "", changes: [] };

test("old history is dropped, changes in force stay, and an old copy brings back no removed one", () => {
  const stale = add(add(EMPTY, "kept"), "removed");
  let log = add(stale, "removed", { isSet: false });
  for (let count = 0; count < MAX_HISTORY + 5; count += 1) log = add(log, "busy");
  assert.deepEqual(
    [log.changes.length, log.changes[0]!.key, log.changes[1]!.key],
    [MAX_HISTORY + 1, "kept", "busy"],
  );
  assert.deepEqual(mergeLogs(stale, log), log);
});

test("logs merge to the same result in any order", () => {
  const { changes } = [..."abcabcab"].reduce((log, key) => add(log, key), EMPTY);
  const logs = fc.record({
    format: fc.constant(1 as const),
    secret: fc.string(),
    compactedAt: fc.constantFrom("", ...changes.map(({ at }) => at)),
    changes: fc.subarray([...changes]),
  });
  fc.assert(
    fc.property(logs, logs, logs, (a, b, c) => {
      const all = mergeLogs(mergeLogs(a, b), c);
      assert.deepEqual(mergeLogs(mergeLogs(c, b), a), all);
      assert.deepEqual(mergeLogs(all, a), all);
    }),
    { numRuns: sized(1_000) },
  );
});
