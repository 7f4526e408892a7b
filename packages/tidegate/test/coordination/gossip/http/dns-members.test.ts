// The members of a cluster may be given as a DNS name, which `watchDns()` looks up at intervals. If a lookup fails or
// is empty, the last known members stay, and only the start and the end of the failure are reported.
//
// The tests replace DNS, and run on a manual timer. The name has three addresses at first.

import assert from "node:assert/strict";
import { test } from "vitest";
import {
  LOOKUP_INTERVAL_MS,
  watchDns,
} from "../../../../src/coordination/gossip/http/dns-members.ts";
import { createManualClock } from "../../../support/manual-clock.ts";
import { createManualTimer, settled } from "../../../support/manual-timer.ts";

const PEERS = { host: "tidegate-peers", port: 8083 };

type LookUp = () => Promise<readonly string[]>;

/** A host name whose DNS records the test sets. */
function createDns() {
  const timer = createManualTimer(createManualClock());
  const reports: { error: string | undefined; members: number }[] = [];
  let lookUp: LookUp = async () => ["10.0.0.2", "10.0.0.1", "fd00::1"];
  let lookups = 0;
  const resolve = (host: string) => {
    assert.equal(host, PEERS.host);
    lookups += 1;
    return lookUp();
  };
  const resolved = (error: Error | undefined, members: readonly string[]) => {
    reports.push({ error: error?.message, members: members.length });
  };
  /** Sets the answer of DNS, and waits for the next lookup. */
  const answerWith = async (next: LookUp) => {
    lookUp = next;
    await timer.advanceMs(LOOKUP_INTERVAL_MS);
  };

  const watch = () => watchDns({ name: PEERS, timer, resolved, resolve });
  return { timer, watch, answerWith, reports, lookups: () => lookups };
}

const failWith = (message: string) => async () => {
  throw new Error(message);
};

test("the members are the addresses of the last answer", async () => {
  const { watch, answerWith, reports } = createDns();
  const watcher = await watch();
  assert.deepEqual(watcher.members(), ["10.0.0.1:8083", "10.0.0.2:8083", "[fd00::1]:8083"]);

  await answerWith(async () => ["10.0.0.7"]);
  assert.deepEqual(watcher.members(), ["10.0.0.7:8083"]);
  assert.deepEqual(reports, []);
});

test("a failed lookup keeps the last answer, and is reported when it begins and ends", async () => {
  const { watch, answerWith, reports } = createDns();
  const watcher = await watch();
  const before = watcher.members();

  await answerWith(failWith("ENOTFOUND"));
  await answerWith(failWith("EAI_AGAIN"));
  await answerWith(async () => []);
  assert.deepEqual(watcher.members(), before);

  await answerWith(async () => ["10.0.0.7"]);
  await answerWith(async () => ["10.0.0.8"]);
  assert.deepEqual(reports, [
    { error: "ENOTFOUND", members: 3 },
    { error: undefined, members: 1 },
  ]);
});

test("a start waits two seconds at most for the first answer", async () => {
  const { watch, answerWith, timer, reports, lookups } = createDns();
  const slowLookup = Promise.withResolvers<string[]>();
  await answerWith(() => slowLookup.promise);

  const starting = watch();
  await timer.advanceMs(2_000);
  const watcher = await starting;
  assert.deepEqual(watcher.members(), []);

  await timer.advanceMs(60_000);
  assert.equal(lookups(), 1, "one lookup at a time");

  slowLookup.resolve(["10.0.0.1"]);
  await settled();
  assert.deepEqual(watcher.members(), ["10.0.0.1:8083"]);

  watcher.close();
  await timer.advanceMs(60_000);
  assert.equal(lookups(), 1, "none after close()");
  assert.deepEqual(reports, []);
});
