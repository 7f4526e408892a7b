// The quotas of AI Gateway: groups of alternatives, and requests that only check or only consume.

import assert from "node:assert/strict";
import { type TestContext, test } from "vitest";
import { limitsOf } from "./edge-service.ts";
import { descriptor, requestOf, serveFiles } from "./support.ts";

/** For each model, a tenant has 2 units, and all tenants together have 10. */
function serveQuotas(context: TestContext) {
  const tenant = { key: "tenant", policy: "tenant", alternative: true };
  const model = { key: "model_name_override", policy: "model", alternative: true };
  const file = {
    policies: { tenant: { limits: limitsOf(2) }, model: { limits: limitsOf(10) } },
    envoy: {
      domains: {
        edge: { overridePolicy: "model", descriptors: [{ ...model, descriptors: [tenant] }] },
      },
    },
  };
  return serveFiles(context, { "tidegate.yaml": JSON.stringify(file) });
}

const quotasOf = (model: string) => [
  `model_name_override=${model} tenant=ann`,
  `model_name_override=${model}`,
];

test("a model has room only if all its quotas have, and one such model is enough", async (context) => {
  const { ask } = await serveQuotas(context);

  await ask(...quotasOf("a"));
  assert.equal(await ask(...quotasOf("a")), "OK 0, OK 8");
  assert.equal(await ask(...quotasOf("a")), "OVER_LIMIT 0, OK 8");

  const both = [...quotasOf("a"), ...quotasOf("b")];
  await ask(...both);
  assert.equal(await ask(...both), "OK 0, OK 8, OK 0, OK 8");
  assert.equal(await ask(...both), "OVER_LIMIT 0, OK 8, OVER_LIMIT 0, OK 8");
});

test("a descriptor with a limit override stays an alternative", async (context) => {
  const { ask } = await serveQuotas(context);
  const modelWith = (model: string, requestsPerUnit: number) =>
    descriptor(`model_name_override=${model}`, {
      limit: { requestsPerUnit, unit: "YEAR", unitMultiplier: { value: 100 } },
    });
  const both = [modelWith("a", 1), modelWith("b", 2)];

  assert.equal(await ask(...both), "OK 0, OK 1");
  assert.equal(await ask(...both), "OK 0, OK 0");
  assert.equal(await ask(...both), "OVER_LIMIT 0, OVER_LIMIT 0");
});

test("CHECK takes nothing, CONSUME always takes, and the response repeats the mode", async (context) => {
  const { call } = await serveQuotas(context);
  const steps = [
    ["CHECK", 10, "OK", 10],
    ["CHECK", 11, "OVER_LIMIT", 10],
    ["CHECK_AND_CONSUME", 11, "OVER_LIMIT", 10],
    ["CONSUME", 4, "OK", 6],
    ["CONSUME", 7, "OVER_LIMIT", 0],
    ["CHECK", 1, "OVER_LIMIT", 0],
  ] as const;

  for (const [quotaMode, hitsAddend, overallCode, remaining] of steps) {
    const response = await call({ ...requestOf("model_name_override=a"), quotaMode, hitsAddend });

    assert.partialDeepStrictEqual(response, { quotaMode, overallCode });
    assert.equal(response.statuses[0]!.limitRemaining ?? 0, remaining);
  }
});

test("the mode is also repeated for an unknown domain, and for a request that cannot be decided", async (context) => {
  const { call } = await serveQuotas(context);
  const quotaMode = "CHECK";
  const tooMany = Array.from({ length: 300 }, (_, model) => `model_name_override=${model}`);

  const unknown = await call({ ...requestOf("user=ann"), domain: "other", quotaMode });
  assert.partialDeepStrictEqual(unknown, { quotaMode, overallCode: "OK" });
  const undecided = await call({ ...requestOf(...tooMany), quotaMode });
  assert.partialDeepStrictEqual(undecided, { quotaMode, overallCode: "OVER_LIMIT" });
});

test("an unknown mode, and a refund in CHECK, are errors", async (context) => {
  const { call } = await serveQuotas(context);
  const refund = descriptor("model_name_override=a", { isNegativeHits: true });

  await assert.rejects(call({ ...requestOf("user=ann"), quotaMode: 9 }), /quota_mode 9/);
  await assert.rejects(call({ ...requestOf(refund), quotaMode: "CHECK" }), /is_negative_hits/);
});
