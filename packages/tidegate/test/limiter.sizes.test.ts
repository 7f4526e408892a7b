// The limits on lists in a call, from docs/reference/limits.md.

import assert from "node:assert/strict";
import { test } from "vitest";
import { maxUsageKeys } from "../src/calls/usage/read-all.ts";
import { calendarWindow, createLimiter, manualClock } from "../src/index.ts";

const request = { policy: "api", key: "ada" } as const;
const create = () =>
  createLimiter({
    clock: manualClock(Date.UTC(2027, 0, 5)),
    policies: { api: { limits: [calendarWindow({ limit: 100, per: "month" })] } },
  });

test("a request may carry 10,000 grants, and no more", async () => {
  const limiter = create();
  const grant = limiter.prepareGrant(request, { id: "order", units: 1 });
  const grants = Array.from({ length: 10_000 }, (_, index) => ({ ...grant, id: `${index}` }));
  assert.equal((await limiter.check({ ...request, grants })).limit, 10_100);

  await assert.rejects(limiter.check({ ...request, grants: [...grants, grant] }), {
    code: "INVALID_REQUEST",
    message: /^grants must be a list of at most 10000 grants, got 10001; pass only/,
  });
});

test("usage() rejects a list whose results may not fit into the heap", async () => {
  const requests = new Array(maxUsageKeys() + 1).fill(request);
  await assert.rejects(create().usage(requests), {
    code: "INVALID_REQUEST",
    message: /must be a list of at most \d+ requests, .* read the list in parts$/,
  });
});
