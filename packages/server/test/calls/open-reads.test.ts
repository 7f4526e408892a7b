// Promise 7: calls of `usage` that nobody waits for cannot fill the memory.

import assert from "node:assert/strict";
import { eventually } from "tidegate-test-support/eventually";
import { test } from "vitest";
import { MAX_OPEN_READS } from "../../src/calls/open-reads.ts";
import { startFrontends } from "../frontend-support.ts";
import { createHttpClient } from "../service-support.ts";

const KEYS_PER_CALL = 250;

test("usage is rejected while too many keys are being read, and answered again afterwards", async (context) => {
  const { limiter, url } = await startFrontends(context);
  const http = createHttpClient(Number(new URL(url).port));
  const store = Promise.withResolvers<never>();
  let open = 0;
  limiter.usage = () => {
    open += KEYS_PER_CALL;
    return store.promise;
  };
  const statusOfOne = async () => (await http("POST", "/v1/usage", { key: "k" })).status;

  // These calls hang in the store, and take up all the room.
  const requests = Array.from({ length: KEYS_PER_CALL }, () => ({ key: "k" }));
  const calls = Array.from({ length: MAX_OPEN_READS / KEYS_PER_CALL }, () =>
    http("POST", "/v1/usage", { requests }),
  );
  await eventually(() => assert.equal(open, MAX_OPEN_READS));
  limiter.usage = async () => [] as never;
  const during = await statusOfOne();

  store.reject(new Error("no answer"));
  await Promise.all(calls);
  const afterwards = await statusOfOne();

  assert.deepEqual({ during, afterwards }, { during: 503, afterwards: 200 });
});
