// Promise 7: calls of `usage` that nobody waits for cannot fill the memory.

import assert from "node:assert/strict";
import { eventually } from "tidegate-test-support/eventually";
import { test } from "vitest";
import { MAX_OPEN_READS } from "../../src/calls/open-reads.ts";
import { startFrontends } from "../frontend-support.ts";
import { createHttpClient } from "../service-support.ts";

test("usage is rejected while too many keys are being read, and answered again afterwards", async (context) => {
  const { limiter, url } = await startFrontends(context);
  const http = createHttpClient(Number(new URL(url).port));
  const store = Promise.withResolvers<never>();
  let open = 0;
  limiter.usage = () => {
    open += 250;
    return store.promise;
  };
  const requests = Array.from({ length: 250 }, () => ({ key: "k" }));
  const calls = Array.from({ length: MAX_OPEN_READS / 250 }, () =>
    http("POST", "/v1/usage", { requests }),
  );
  await eventually(() => assert.equal(open, MAX_OPEN_READS));
  limiter.usage = async () => [] as never;
  const statusOfOne = async () => (await http("POST", "/v1/usage", { key: "k" })).status;
  const during = await statusOfOne();
  store.reject(new Error("no answer"));
  await Promise.all(calls);
  assert.deepEqual([during, await statusOfOne()], [503, 200]);
});
