// A request for several policies shows as degraded if one of them is.

import assert from "node:assert/strict";
import { fixedWindow } from "tidegate";
import { freePort } from "tidegate-test-support/free-port";
import { test } from "vitest";
import { createHttpClient, POLICIES, startTestService } from "./service-support.ts";

test("a local policy beside a central one on a dead Redis is degraded, and the metric counts it", async (context) => {
  const limits = [fixedWindow({ limit: 5, window: "36500d" })];
  const { http, service } = await startTestService(context, {
    store: `redis://127.0.0.1:${await freePort()}`,
    policies: { api: POLICIES.api!, own: { limits, coordination: "local" } },
  });
  const requests = ["own", "api"].map((policy) => ({ policy, key: "a" }));
  const { text } = await http("POST", "/v1/check", { requests });
  assert.match(text, /"remaining":4,.*"source":"fallback"/);
  const metrics = await createHttpClient(service.addresses.admin.port)("GET", "/metrics");
  assert.match(metrics.text, /^rate_limiter_degraded_total\{policy="own",mode="local"\} 1$/m);
});
