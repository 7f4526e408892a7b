// The shortest soak: each kind of event once. `npm run explore -- soak 30m` is the long one, which also shows leaks.

import assert from "node:assert/strict";
import { withoutRedis } from "tidegate-test-support/redis-server";
import { SEED } from "tidegate-test-support/seed";
import { describe, test } from "vitest";
import { soak } from "./soak.ts";

const FRONTENDS = [
  "HTTP",
  "gRPC",
  "Redis protocol",
  "admin API",
  "forward auth",
  "Envoy",
  "client",
];

describe("a short soak", { concurrent: true, tags: "release" }, () => {
  for (const setup of ["redis", "gossip"] as const) {
    const skip = setup === "redis" && withoutRedis;
    test(`${setup}: usage shows the callers' count after each event`, { skip }, async () => {
      const { calls, exhausted, exhaustedOnCredit, samples } = await soak({
        setup,
        durationMs: 0,
        seed: SEED,
      });

      for (const frontend of FRONTENDS) assert.ok(calls[frontend]! > 0, `${frontend} got calls`);
      assert.ok(exhausted > 0, "some keys have reached their limit");
      if (setup === "redis") assert.ok(exhaustedOnCredit > 0, "so have some keys on credit");
      const lastGauges = Object.values(samples.at(-1)!).flatMap(Object.entries);
      for (const [name, value] of lastGauges) assert.ok(value >= 0, name);
    });
  }
});
