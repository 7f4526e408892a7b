// The shortest soak of applications: each kind of event once. `npm run explore -- soak 30m` is the long one.

import assert from "node:assert/strict";
import { SEED } from "tidegate-test-support/seed";
import { describe, test } from "vitest";
import { soak } from "../../behaviour/soak/soak.ts";

describe("a short soak of applications", { concurrent: true, tags: "release" }, () => {
  for (const setup of ["postgres", "dashboard"] as const) {
    test(`${setup}: usage shows the callers' count after each event`, async () => {
      const { calls, exhausted, exhaustedOnCredit } = await soak({
        setup,
        durationMs: 0,
        seed: SEED,
      });
      assert.deepEqual(Object.keys(calls).sort(), ["library", "middleware"]);
      assert.ok(exhausted > 0, "some keys have reached their limit");
      assert.ok(exhaustedOnCredit > 0, "so have some keys on credit");
    });
  }
});
