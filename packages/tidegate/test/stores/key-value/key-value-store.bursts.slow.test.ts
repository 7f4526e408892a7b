// A burst of requests under two policies meets a slow database, so that many get 503. Those must cost nothing, although
// the store may run their reservations after the answer.

import assert from "node:assert/strict";
import { createLimiter, fixedWindow } from "tidegate";
import { withRateLimit } from "tidegate/fetch";
import { keyValueStore } from "tidegate/key-value";
import { eventually } from "tidegate-test-support/eventually";
import { createMapDatabase } from "tidegate-test-support/map-database";
import { test } from "vitest";
import { systemTimer } from "../../../src/runtime/system.ts";
import { CENTURY } from "./support.ts";

const ONE_WAY_MS = 50;
const policy = {
  limits: [fixedWindow({ limit: 100_000, window: CENTURY })],
  onStoreFailure: "deny",
} as const;

test.for([1, 3])(
  "%i processes charge only the requests that they have served",
  async (count, context) => {
    const database = createMapDatabase(
      () => new Promise<void>((resolve) => systemTimer.after(ONE_WAY_MS, resolve)),
    );
    const limiters = Array.from({ length: count }, () =>
      createLimiter({
        store: keyValueStore(database),
        policies: { rate: policy, quota: policy },
        telemetry: { onWarning() {} },
      }),
    );
    for (const limiter of limiters) context.onTestFinished(() => limiter.close());
    const handlers = limiters.map((limiter) =>
      withRateLimit(() => new Response(), {
        limiter,
        policy: ["rate", "quota"],
        key: { rate: () => "ann", quota: () => "ann" },
        refundWhen: { quota: () => false },
      }),
    );

    const responses = await Promise.all(
      Array.from({ length: 300 }, (_, index) =>
        handlers[index % count]!(new Request("http://localhost/")),
      ),
    );
    const served = responses.filter(({ ok }) => ok).length;
    assert.ok(served < responses.length, "the burst is too small");

    await eventually(async () => {
      for (const name of ["rate", "quota"] as const) {
        const { limits } = await limiters[0]!.usage({ policy: name, key: "ann" });
        assert.partialDeepStrictEqual(limits, [{ used: served, held: 0 }]);
      }
    }, 30_000);
  },
);
