// The members of a cluster as the addresses of a DNS name, which is looked up at intervals.

import assert from "node:assert/strict";
import { test } from "vitest";
import {
  LOOKUP_INTERVAL_MS,
  watchDns,
} from "../../../../src/coordination/gossip/http/dns-members.ts";
import { createManualClock } from "../../../support/manual-clock.ts";
import { createManualTimer, settled } from "../../../support/manual-timer.ts";

const name = { host: "tidegate-peers", port: 8083 };

type Answer = () => Promise<readonly string[]>;

/** A host name whose DNS records the test sets. */
function createDns() {
  const timer = createManualTimer(createManualClock());
  const events: { error: string | undefined; members: number }[] = [];
  let answer: Answer = async () => ["10.0.0.2", "10.0.0.1", "fd00::1"];
  let lookups = 0;
  const resolve = (host: string) => {
    assert.equal(host, name.host);
    lookups += 1;
    return answer();
  };
  const resolved = (error: Error | undefined, members: readonly string[]) => {
    events.push({ error: error?.message, members: members.length });
  };
  /** Sets the answer of DNS, and waits for the next lookup. */
  const answerWith = async (following: Answer) => {
    answer = following;
    await timer.advanceMs(LOOKUP_INTERVAL_MS);
  };

  const watch = () => watchDns({ name, timer, resolved, resolve });
  return { timer, watch, answerWith, events, lookups: () => lookups };
}

const fails = (message: string) => async () => {
  throw new Error(message);
};

test("the members are the addresses of the last answer", async () => {
  const { watch, answerWith, events } = createDns();
  const members = await watch();
  assert.deepEqual(members.members(), ["10.0.0.1:8083", "10.0.0.2:8083", "[fd00::1]:8083"]);

  await answerWith(async () => ["10.0.0.7"]);
  assert.deepEqual(members.members(), ["10.0.0.7:8083"]);
  assert.deepEqual(events, []);
});

test("a failed lookup keeps the last answer, and is reported when it begins and ends", async () => {
  const { watch, answerWith, events } = createDns();
  const members = await watch();
  const before = members.members();

  await answerWith(fails("ENOTFOUND"));
  await answerWith(fails("EAI_AGAIN"));
  await answerWith(async () => []);
  assert.deepEqual(members.members(), before);

  await answerWith(async () => ["10.0.0.7"]);
  await answerWith(async () => ["10.0.0.8"]);
  assert.deepEqual(events, [
    { error: "ENOTFOUND", members: 3 },
    { error: undefined, members: 1 },
  ]);
});

test("a start waits two seconds at most for the first answer", async () => {
  const { watch, answerWith, timer, events, lookups } = createDns();
  let answer: (addresses: string[]) => void = () => undefined;
  await answerWith(() => new Promise((resolve) => (answer = resolve)));

  const starting = watch();
  await timer.advanceMs(2_000);
  const members = await starting;
  assert.deepEqual(members.members(), []);

  await timer.advanceMs(60_000);
  assert.equal(lookups(), 1, "one lookup at a time");

  answer(["10.0.0.1"]);
  await settled();
  assert.deepEqual(members.members(), ["10.0.0.1:8083"]);

  members.close();
  await timer.advanceMs(60_000);
  assert.equal(lookups(), 1);
  assert.deepEqual(events, []);
});
