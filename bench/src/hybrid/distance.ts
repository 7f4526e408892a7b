// Three regions share one store. Does the limit hold in all of them, and how many checks cross an ocean?

import {
  createLimiter,
  type Decision,
  type Limiter,
  type PolicyOptions,
  tokenBucket,
} from "tidegate";
import { createSeededRandom } from "tidegate-test-support/seeded-random";
import type { Benchmark } from "../benchmark.ts";
import type { Column, Measurement } from "../report/section.ts";
import { type DistantStore, simulateStore } from "./distant-store.ts";
import { BUCKET, CREDIT } from "./many-users.ts";

const ROUND_TRIPS_MS = [1, 120, 250];
const NODES_PER_REGION = 2;
/** The nodes connect and count each other first. */
const IDLE_MS = 8_000;
const TENANT_LIMIT = 100;
const TENANT = [tokenBucket({ capacity: TENANT_LIMIT, refill: `${TENANT_LIMIT}/s` })];
/** The callers of each region. A user stays in one region, and a tenant calls all. Only the flood exceeds its limit. */
const CALLERS = [
  { name: "quiet", policy: "user", keys: 300, everyMs: 10_000, burst: 1 },
  { name: "steady", policy: "user", keys: 4, everyMs: 200, burst: 1 },
  { name: "pages", policy: "user", keys: 10, everyMs: 10_000, burst: 20 },
  { name: "batches", policy: "user", keys: 2, everyMs: 20_000, burst: 60 },
  { name: "tenant", policy: "tenant", keys: 1, everyMs: 50, burst: 1 },
  { name: "flood", policy: "tenant", keys: 1, everyMs: 10, burst: 1 },
];
const BURST_GAP_MS = 5;

const OVERSHOOT = "maxOvershoot 0.25";
const MIN_CREDIT = `${OVERSHOOT}, minCredit 20`;
/** This is the worst case for the flood: a check that times out is allowed, and not counted in memory. */
const FAILS_OPEN = { ...CREDIT, onStoreFailure: "allow" } as const;
const CONTENDERS = { [OVERSHOOT]: FAILS_OPEN, [MIN_CREDIT]: { ...FAILS_OPEN, minCredit: 20 } };

const FAILED_OPEN = "failed open";
const FLOOD = "flood ÷ limit";
const SMALLEST_SHARE = "smallest regional share";
const LARGEST_SHARE = "largest regional share";
const inMemoryAt = (ms: number) => `in memory at ${ms} ms`;

export const distanceBenchmark: Benchmark = {
  name: "distance",
  page: "hybrid.md",
  async *run({ quick }) {
    const seconds = quick ? 10 : 30;
    const measurements: Measurement[] = [];
    for (const [contender, settings] of Object.entries(CONTENDERS)) {
      const answers = await send(drawRequests(seconds), simulateStore(), settings);
      measurements.push({ contender, unit: "%", values: [], columns: summarize(answers, seconds) });
    }
    const how =
      `Each region has ${NODES_PER_REGION} nodes, and the regions' round trips to the store take ` +
      `${ROUND_TRIPS_MS.join(", ")} ms. The test runs for ${seconds} s. Each user has a token bucket of ` +
      "100 that refills at 10 a second, and some send bursts of 20 or 60. One key floods all regions " +
      "evenly, with three times its limit of 100 a second.";
    yield { title: "Three regions, simulated", how, measurements };
  },
};

interface PlannedRequest {
  readonly atMs: number;
  readonly region: number;
  readonly node: number;
  readonly isFlood: boolean;
  readonly request: { readonly policy: string; readonly key: string };
}

type Answer = PlannedRequest & { readonly decision: Decision; readonly isInMemory: boolean };

function drawRequests(seconds: number): PlannedRequest[] {
  const random = createSeededRandom(1);
  const requests: PlannedRequest[] = [];
  const streams = CALLERS.flatMap((caller) =>
    Array.from({ length: caller.keys }, (_, index) => ({ ...caller, index })),
  );
  for (const region of ROUND_TRIPS_MS.keys())
    for (const { name, policy, everyMs, burst, index } of streams) {
      const request = { policy, key: policy === "user" ? `${name}:${region}:${index}` : name };
      const drawGap = () => everyMs / 2 + random.below(everyMs + 1);
      for (let ms = random.below(everyMs); ms < 1_000 * seconds; ms += drawGap())
        for (let sent = 0; sent < burst; sent += 1) {
          const atMs = IDLE_MS + ms + sent * BURST_GAP_MS;
          const node = region * NODES_PER_REGION + random.below(NODES_PER_REGION);
          requests.push({ atMs, region, node, request, isFlood: name === "flood" });
        }
    }
  return requests.sort((first, second) => first.atMs - second.atMs);
}

async function send(
  requests: readonly PlannedRequest[],
  store: DistantStore,
  settings: Partial<PolicyOptions>,
): Promise<Answer[]> {
  const policies = {
    user: { ...settings, limits: BUCKET },
    tenant: { ...settings, limits: TENANT },
  };
  const nodes: Limiter[] = [];
  for (const roundTripMs of ROUND_TRIPS_MS)
    for (let node = 0; node < NODES_PER_REGION; node += 1)
      nodes.push(createLimiter<string>({ ...store.connect(roundTripMs), policies }));
  const check = async (planned: PlannedRequest): Promise<Answer> => {
    const atOnce = nodes[planned.node]!.checkNow(planned.request);
    const decision = atOnce ?? (await nodes[planned.node]!.check(planned.request));
    return { ...planned, decision, isInMemory: atOnce?.source === "credit" };
  };
  const answers: Promise<Answer>[] = [];
  for (const planned of requests) {
    await store.runUntil(planned.atMs);
    answers.push(check(planned));
  }
  const closed = Promise.all(answers).finally(() => Promise.all(nodes.map((node) => node.close())));
  await store.runUntil(requests.at(-1)!.atMs + 5_000);
  return closed;
}

function summarize(answers: readonly Answer[], seconds: number): Column[] {
  const percent = (all: readonly Answer[], test: (answer: Answer) => boolean) =>
    (100 * all.filter(test).length) / all.length;
  const column = (title: string, value: number): Column => ({ title, unit: "%", value });
  const ordinary = answers.filter(({ isFlood }) => !isFlood);
  const flood = answers.filter(({ isFlood, decision }) => isFlood && decision.allowed);
  const shares = ROUND_TRIPS_MS.map((_, index) => percent(flood, ({ region }) => region === index));
  const distant = answers.filter(({ region }) => region > 0);
  return [
    column(
      FAILED_OPEN,
      percent(distant, ({ decision }) => decision.source === "fail-open"),
    ),
    { title: FLOOD, unit: "ratio", value: flood.length / (TENANT_LIMIT * (1 + seconds)) },
    column(SMALLEST_SHARE, Math.min(...shares)),
    column(LARGEST_SHARE, Math.max(...shares)),
    ...ROUND_TRIPS_MS.map((ms, index) => {
      const ofRegion = ordinary.filter(({ region }) => region === index);
      return column(
        inMemoryAt(ms),
        percent(ofRegion, ({ isInMemory }) => isInMemory),
      );
    }),
    column(
      "falsely denied",
      percent(ordinary, ({ decision }) => !decision.allowed),
    ),
  ];
}
