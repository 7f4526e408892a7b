import assert from "node:assert/strict";
import { fixedWindow } from "tidegate";
import { test } from "vitest";
import { startTestService } from "../../service-support.ts";

test("the headers of a long key have the limits of its override", async (context) => {
  const overrides = [{ key: "vip-*", limits: [fixedWindow({ limit: 1_000, window: "1m" })] }];
  const limits = [fixedWindow({ limit: 10, window: "1m" })];
  const { http } = await startTestService(context, { policies: { api: { limits, overrides } } });
  const key = `vip-${"x".repeat(300)}`;
  const { headers } = await http("POST", "/v1/check", { policy: "api", key });
  assert.equal(headers["ratelimit-policy"], '"api";q=1000;w=60');
});
