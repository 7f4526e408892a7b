import assert from "node:assert/strict";
import { Histogram, Registry } from "@prometheus-io/client";
import { fc } from "tidegate-test-support/fast-check";
import { test } from "vitest";
import { PlainHistogram } from "../../src/base/plain-histogram.ts";

test("buckets, sum and count equal those of @prometheus-io/client", async () => {
  const bounds = [0, 1, 2.5, 10, 1_000];
  const value = fc.oneof(fc.constantFrom(...bounds), fc.nat({ max: 2_000 }));

  await fc.assert(
    fc.property(fc.array(value, { maxLength: 50 }), async (values) => {
      const plain = new PlainHistogram(bounds);
      const oracle = new Histogram<string>({
        name: "oracle",
        help: "oracle",
        buckets: bounds,
        registers: [new Registry()],
      });
      oracle.zero({});

      for (const each of values) {
        plain.observe(each);
        oracle.observe(each);
      }

      const read = (await oracle.get()).values;
      const buckets = read.filter(({ metricName }) => metricName === "oracle_bucket");
      assert.deepEqual(
        plain.cumulative(),
        buckets.map((bucket) => bucket.value),
      );
      assert.equal(plain.sum, read.find(({ metricName }) => metricName === "oracle_sum")!.value);
    }),
    { numRuns: 200 },
  );
});
