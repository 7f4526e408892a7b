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
function start() {
  const timer = createManualTimer(createManualClock());
  const events: [reason: string | undefined, members: number][] = [];
  let answer: Answer = async () => ["10.0.0.2", "10.0.0.1", "fd00::1"];
  let lookups = 0;
  const resolve = (host: string) => {
    assert.equal(host, name.host);
    lookups += 1;
    return answer();
  };
  const resolved = (error: Error | undefined, members: readonly string[]) => {
    events.push([error?.message, members.length]);
  };
  const next = async (following: Answer) => {
    answer = following;
    await timer.advanceMs(LOOKUP_INTERVAL_MS);
  };
  const begin = () => watchDns({ name, timer, resolved, resolve });
  return { timer, begin, next, events, lookups: () => lookups };
}

const fails = (message: string) => async () => {
  throw new Error(message);
};

test("the members are the addresses of the last answer", async () => {
  const { begin, next, events } = start();
  const members = await begin();
  assert.deepEqual(members.members(), ["10.0.0.1:8083", "10.0.0.2:8083", "[fd00::1]:8083"]);
  await next(async () => ["10.0.0.7"]);
  assert.deepEqual(members.members(), ["10.0.0.7:8083"]);
  assert.deepEqual(events, []);
});

test("a failed lookup keeps the last answer, and is reported when it begins and ends", async () => {
  const { begin, next, events } = start();
  const members = await begin();
  const before = members.members();
  await next(fails("ENOTFOUND"));
  await next(fails("EAI_AGAIN"));
  await next(async () => []);
  assert.deepEqual(members.members(), before);
  await next(async () => ["10.0.0.7"]);
  await next(async () => ["10.0.0.8"]);
  assert.deepEqual(events, [
    ["ENOTFOUND", 3],
    [undefined, 1],
  ]);
});

test("a start waits two seconds at most for the first answer", async () => {
  const { begin, next, timer, events, lookups } = start();
  let answer: (addresses: string[]) => void = () => undefined;
  await next(() => new Promise((resolve) => (answer = resolve)));
  const beginning = begin();
  await timer.advanceMs(2_000);
  const members = await beginning;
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
