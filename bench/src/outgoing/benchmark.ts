// Four processes and a foreign caller share the quota of an API. Counts the 429s, and the share of the quota used.

import { startRedis } from "tidegate-test-support/redis-server";
import type { Benchmark } from "../benchmark.ts";
import { startContender } from "../process/contender.ts";
import type { Bound, Section } from "../report/section.ts";
import { type Counts, FORMATS, type Format, startApi, type Windows } from "./api.ts";
import type { Client } from "./worker.ts";

interface Scenario extends Windows {
  readonly title: string;
  /** The rate of our own policy. */
  readonly perSecond: number;
  readonly foreignPerSecond: number;
}

const INSTALLER = new URL("../../../scripts/programs/peers.mjs", import.meta.url).href;
const PROCESSES = 4;
const DENIED = "our 429s";
const USED = "quota used";
const BY_HAND = "schedule and block";

const MATCHING = { quota: 100, windowMs: 10_000, windows: 12, perSecond: 10, foreignPerSecond: 0 };
const LOOSE = { ...MATCHING, perSecond: 40 };
const SCENARIOS: readonly Scenario[] = [
  { ...MATCHING, title: "The policy matches the quota" },
  {
    ...MATCHING,
    title: "The policy matches the quota, with a foreign caller",
    foreignPerSecond: 3,
  },
  { ...LOOSE, title: "The policy is too loose" },
  { ...LOOSE, title: "The policy is too loose, with a foreign caller", foreignPerSecond: 3 },
  {
    ...MATCHING,
    title: "The policy matches a quota for a minute",
    quota: 600,
    windowMs: 60_000,
    windows: 3,
  },
];

/** The last two read only Retry-After, which is the same in all formats. */
const ROWS: readonly (readonly [Client, Format])[] = [
  ...FORMATS.map((format) => ["limitFetch", format] as const),
  ["limitFetch in Octokit", "legacy"],
  ["limitFetch in OpenAI's client", "draft-8"],
  [BY_HAND, "draft-8"],
  ["Bottleneck", "draft-8"],
];

export const outgoingBenchmark: Benchmark = {
  name: "outgoing",
  page: "outgoing.md",
  async *run({ quick }) {
    const { path, problem } = (await import(INSTALLER)).installApiClients();
    if (path === undefined) throw new Error(problem);
    const redis = await startRedis();
    try {
      for (const full of SCENARIOS) {
        const scenario = quick ? { ...full, windows: full.windows / 3 } : full;
        yield sectionOf(scenario, await measure(scenario, [redis.url, path]));
      }
    } finally {
      await redis.stop();
    }
  },
};

/** Gives each row an API of its own, and returns their counts. The callers mostly wait, so all rows run at once. */
async function measure(scenario: Scenario, args: string[]): Promise<Counts[]> {
  const { perSecond, foreignPerSecond } = scenario;
  const file = new URL("./worker.ts", import.meta.url);
  const workers = await Promise.all(
    Array.from({ length: PROCESSES }, () => startContender("worker", file, args)),
  );
  const apis = await Promise.all(ROWS.map(([, format]) => startApi(format, scenario)));
  try {
    const orders = ROWS.map(([client], row) => ({ client, url: apis[row]!.url, perSecond }));
    const counts = Promise.all(
      apis.map(async (api) => {
        if (foreignPerSecond > 0) await api.callAsForeigner(foreignPerSecond);
        return api.counts;
      }),
    );
    await Promise.race([counts, ...workers.map((worker) => worker.measure({ orders }))]);
    return await counts;
  } finally {
    await Promise.all(workers.map((worker) => worker.stop()));
    for (const api of apis) api.stop();
  }
}

function sectionOf(scenario: Scenario, counts: readonly Counts[]): Section {
  const { title, quota, windowMs, windows, perSecond, foreignPerSecond } = scenario;
  const rows = ROWS.map(([client, format], row) => {
    const isJudged = client.startsWith("limitFetch");
    return { contender: isJudged ? `${client}, ${format}` : client, isJudged, ...counts[row]! };
  });
  const judged = rows.filter(({ isJudged }) => isJudged);
  const mostDenied = judged.toSorted((a, b) => b.ours.denied - a.ours.denied)[0]!.contender;
  const minUsed = judged.toSorted((a, b) => a.usedPercent - b.usedPercent)[0]!.contender;
  const fewDenials: Omit<Bound, "contender"> =
    foreignPerSecond > 0
      ? { title: `most 429s of limitFetch ÷ ${BY_HAND}`, against: BY_HAND, atMost: 0.25 }
      : { title: "most 429s of limitFetch", atMost: 0 };
  return {
    title,
    how:
      `${windows} windows of ${quota} calls in ${windowMs / 1_000} s. Our policy allows ${perSecond} calls a second.` +
      (foreignPerSecond > 0 ? ` The foreign caller makes ${foreignPerSecond} a second.` : ""),
    measurements: rows.map(({ contender, ours, foreign, usedPercent }) => ({
      contender,
      unit: "units",
      values: [],
      columns: [
        { title: DENIED, unit: "units", value: ours.denied },
        { title: USED, unit: "%", value: usedPercent },
        { title: "our calls served", unit: "units", value: ours.served },
        {
          title: "foreign 429s",
          unit: "units",
          value: foreignPerSecond > 0 ? foreign.denied : Number.NaN,
        },
      ],
    })),
    bounds: [
      { ...fewDenials, contender: mostDenied, column: DENIED },
      { title: "least quota used by limitFetch", contender: minUsed, column: USED, atLeast: 90 },
    ],
  };
}
