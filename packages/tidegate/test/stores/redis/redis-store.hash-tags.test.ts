// An application may choose the hash tags of its keys in Redis by a function. If that returns an invalid tag, such as
// "", the request fails. The store sends the requests of a tick as one call, which must not leave the others hanging.

import assert from "node:assert/strict";
import { test } from "vitest";
import type { HashTag } from "../../../src/stores/redis/protocol/key.ts";
import { settled } from "../../support/manual-timer.ts";
import { BUCKET, createHungStore, MAX_BATCH, takeByCheck, takeByList } from "./hung-store.ts";

/** Each tick takes `keys` by one kind of command, and then a valid key by the other kind. */
const TICKS = [
  { keys: ["bad", "a"], take: takeByCheck, takeOther: takeByList },
  { keys: ["a", "bad", "b"], take: takeByCheck, takeOther: takeByList },
  { keys: ["bad"], take: takeByCheck, takeOther: takeByList },
  { keys: ["bad", "a"], take: takeByList, takeOther: takeByCheck },
  { keys: ["a", "bad", "b"], take: takeByList, takeOther: takeByCheck },
  { keys: ["bad"], take: takeByList, takeOther: takeByCheck },
];

for (const cluster of [false, true]) {
  test(`an invalid hash tag fails only its own call${cluster ? ", in a Cluster" : ""}`, async () => {
    const hashTag: HashTag = ({ key }) => (key === "bad" ? "" : "all");
    const { store, calls, endTick, failCalls } = createHungStore({
      cluster,
      hashTag,
      splitsTicks: false,
    });

    for (const { keys, take, takeOther } of TICKS) {
      const outcomes = Promise.allSettled(keys.map((key) => take(store, key)));
      const otherOutcome = Promise.allSettled([takeOther(store, "other")]);
      endTick();
      await settled();
      assert.equal(calls.length, 1, "commands of one tick share a call");

      // The valid keys have reached Redis, so they get the error of its failure.
      failCalls();
      const codes = (await outcomes).map(
        (outcome) => (outcome as PromiseRejectedResult).reason.code,
      );
      await otherOutcome;
      assert.deepEqual(
        codes,
        keys.map((key) => (key === "bad" ? "INVALID_OPTION" : "STORE_UNAVAILABLE")),
      );
    }
  });
}

test("if a call cannot be written, the check that filled it is rejected too", async () => {
  const { store, calls } = createHungStore({
    hashTag: ({ key }) => (key === "untagged" ? "" : "tag"),
  });
  const connected = store.connecting()!;
  calls[0]!(new Error("gone"));
  await assert.rejects(connected);

  // This refund names a second key, whose hash tag is invalid. The checks behind it fill the call.
  const part = { policy: BUCKET, key: "k", cost: 1 };
  const undoes = { first: { ...part, key: "untagged" }, id: "id", deniedUs: 1, ttlUs: 1 };
  const errors: unknown[] = [];
  const collect = (error: unknown) => errors.push(error);
  store.run({ kind: "give", part, takenAt: 0, undoes }).catch(collect);
  for (let index = 1; index < MAX_BATCH; index += 1) {
    store.check({ policy: BUCKET, key: "k", cost: 1 }).then(() => undefined, collect);
  }

  await settled();
  assert.equal(errors.length, MAX_BATCH);
});
