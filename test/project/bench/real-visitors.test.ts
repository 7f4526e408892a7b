// The made-up trace on which the first example is measured.

import { expect, test } from "vitest";
import { EVERYDAY_LIMIT } from "../../../bench/src/first-example/settings.ts";
import { median } from "../../../bench/src/report/statistics.ts";
import { createTrace } from "../../../bench/src/traffic/real-visitors.ts";

test("the trace has short visits, and no visitor comes near the limit", () => {
  const trace = createTrace();
  const visitors = [...Map.groupBy(trace, ({ visitor }) => visitor).values()];
  const pauses = visitors.flatMap((requests) =>
    requests.slice(1).map(({ seconds }, index) => seconds - requests[index]!.seconds),
  );
  const withinVisits = pauses.filter((seconds) => seconds < 60);

  expect(1 - withinVisits.length / trace.length).toBeCloseTo(0.2, 1);
  expect(median(withinVisits)).toBeCloseTo(2, 0);
  // Under `hybrid`, a key is only safe from a denial while it leaves a quarter of its limit unused.
  expect(visitors.filter(({ length }) => length > 0.75 * EVERYDAY_LIMIT)).toEqual([]);
});
