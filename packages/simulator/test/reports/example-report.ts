// The small simulation that the tests of reports share: a central and a local configuration, with three faults.

import { tokenBucket } from "tidegate";
import { type Report, simulate } from "tidegate-simulator";

export const limits = [tokenBucket({ capacity: 10, refill: "10/s" })];
/** The name of the scenario, of one stream and of the central configuration. A page must escape it. */
export const HTML_NAME = `<b>"hot" & 'cold'</b>`;

export function simulateExample(): Promise<Report> {
  return simulate({
    name: HTML_NAME,
    duration: "3s",
    nodes: { count: 2 },
    traffic: [
      { name: "one", rate: 50, keys: ["a"] },
      { name: HTML_NAME, rate: 20, keys: ["b"] },
    ],
    configurations: {
      [HTML_NAME]: { limits },
      local: { limits, coordination: "local" },
    },
    faults: [
      { fault: "store-refuses", at: "1s", for: "500ms" },
      { fault: "crash", at: "2s", for: "10ms", nodes: [2] },
      { fault: "clock-step", at: "2900ms", stepMs: 5 },
    ],
  });
}

/** Returns a copy in which the first configuration has only one verdict: the check "bound" failed at 1.5 s. */
export function withFailedCheck(report: Report): Report {
  const [first, ...others] = report.configurations;
  const verdict = { check: "bound", held: false, detail: "too <much>", atMs: 1_500 } as const;
  return { ...report, configurations: [{ ...first!, verdicts: [verdict] }, ...others] };
}
