// Exactness at full size: 110,000 requests for each limit through two service processes over gRPC on one Redis.

import { type ExactnessResult, showExactness } from "tidegate-test-support/exactness";
import type { Benchmark } from "../benchmark.ts";
import { barOf, count, show, shown } from "../report/figures.ts";
import { type Bound, figure, type Measurement } from "../report/section.ts";

const FULL = { requests: 110_000, concurrency: 512, roomMs: 30_000 };
const QUICK = { requests: 10_000, concurrency: 512, roomMs: 10_000 };
const EXPECTED = "expected";
const RECORDED = "counted in Redis";

export const exactnessBenchmark: Benchmark = {
  name: "exactness",
  async *run({ quick }) {
    const results = await showExactness(quick ? QUICK : FULL);
    yield {
      title: "Exactness",
      how:
        "Two service processes share one Redis, and get requests for the same key over gRPC, " +
        `${FULL.concurrency} at once. The limit is exact if the first three figures of a row are equal: the ` +
        "requests that were allowed, the number that the limit should allow, and the count in Redis " +
        "afterwards. For a token bucket, the expected number is its capacity plus its refill during the test, " +
        "by Redis' clock.",
      valuesTitle: "allowed",
      measurements: results.map(rowOf),
      bounds: results.flatMap(promisesOf),
    };
  },
  answer([section]) {
    const limits = section!.measurements.map(({ contender }) => contender);
    const value = (limit: string, column?: string) => figure(section!, limit, column).value;
    const ratios = limits.map((limit) => {
      return `**${show(value(limit) / value(limit, EXPECTED), "of ideal")}** the limit of a ${limit}`;
    });
    return [
      {
        question: "How exact is a shared limit?",
        text:
          "Two Tidegate services share a limit with `central`, so Redis decides every check. They get " +
          `${shown(section!, limits[0]!, "requests")} requests for one key, ${count(FULL.concurrency)} at once. ` +
          `Together they allow ${ratios.join(", and ")}. A ratio of 1 × is exact, and more would be over the limit.`,
        name: "exactness",
        chart: {
          title: "Units allowed by two services",
          hint: "equal bars are exact",
          groups: limits.map((limit) => [
            { ...barOf(section!, limit), label: `${limit}, allowed`, tone: "ours" },
            { ...barOf(section!, limit, EXPECTED), label: `${limit}, expected` },
          ]),
        },
        section: section!,
      },
    ];
  },
};

function rowOf({
  limit,
  allowed,
  expected,
  recorded,
  requests,
  errors,
}: ExactnessResult): Measurement {
  const figures = { [EXPECTED]: expected, [RECORDED]: recorded, requests, errors };
  const columns = Object.entries(figures).map(([title, value]) => {
    return { title, unit: "units" as const, value };
  });
  return { contender: limit, unit: "units", values: [allowed], columns };
}

function promisesOf({ limit: contender, expected }: ExactnessResult): Bound[] {
  const exact = { contender, atLeast: expected, atMost: expected };
  return [
    { ...exact, title: `central, ${contender}: units allowed` },
    { ...exact, title: `central, ${contender}: units counted in Redis`, column: RECORDED },
    { ...exact, title: `central, ${contender}: errors`, column: "errors", atLeast: 0, atMost: 0 },
  ];
}
