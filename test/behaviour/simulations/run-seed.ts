// Simulates the scenario of a seed, and reports broken promises with the command that replays them.
//
// The simulator judges its own promises, and gives a verdict for each. This file adds four checks: a seed always gives
// the same report, gossip exceeds no limit by more than usual, answers come within their timeout, and every request is
// accounted for.

import { type ConfigurationReport, type Report, type Scenario, simulate } from "tidegate-simulator";
import { drawOutages } from "./draw-outages.ts";
import { drawScenario } from "./draw-scenario.ts";
import { unusualExcesses } from "./usual-excess.ts";

/** Result of a seed. */
export interface Finding {
  readonly requests: number;
  /** All checks that were made, passed or not. */
  readonly checks: readonly string[];
  /** One line that begins with the command to replay it; undefined if all checks passed. */
  readonly wrong: string | undefined;
}

/** One in so many seeds runs twice, to check that the simulation is deterministic. */
const REPEAT_EVERY = 25;
/** One in so many seeds has a second scenario, with outages under a quota. */
const OUTAGES_EVERY = 2;
/** How long a call may wait for a store that is busy. */
const MAX_QUEUE_MS = 5_000;

/** Runs the scenario of a seed. */
export async function runSeed(seed: number): Promise<Finding> {
  const usual = await runScenario(seed, drawScenario(seed));
  if (seed % OUTAGES_EVERY !== 0) return usual;

  const outages = await runScenario(seed, drawOutages(seed));
  return {
    requests: usual.requests + outages.requests,
    checks: [...usual.checks, ...outages.checks],
    wrong: usual.wrong ?? outages.wrong,
  };
}

async function runScenario(seed: number, scenario: Scenario): Promise<Finding> {
  const replay = `npm run explore -- simulations 1 ${seed}`;
  let report: Report;
  const wrong: string[] = [];
  try {
    report = await simulate(scenario);
    if (
      seed % REPEAT_EVERY === 0 &&
      JSON.stringify(await simulate(scenario)) !== JSON.stringify(report)
    ) {
      wrong.push("the same seed gave another report");
    }
  } catch (error) {
    throw new Error(`${replay}  (${scenario.name})`, { cause: error });
  }

  for (const configuration of report.configurations) {
    wrong.push(...problemsOf(scenario, configuration));
  }

  return {
    requests: report.configurations.reduce((sum, { requests }) => sum + requests, 0),
    checks: report.configurations.flatMap(({ coordination, verdicts }) => {
      return verdicts.map(({ check }) => `${coordination}, ${check}`);
    }),
    wrong: wrong.length === 0 ? undefined : `${replay}  (${scenario.name}): ${wrong.join("; ")}`,
  };
}

/** Returns a sentence for each check that one configuration has failed. */
function problemsOf(
  scenario: Scenario,
  { name, verdicts, requests, ...counts }: ConfigurationReport,
): string[] {
  const problems: string[] = [];
  for (const { check, held, detail, atMs } of verdicts) {
    const when = atMs === undefined ? "" : `, ${atMs} ms after the start`;
    if (!held) problems.push(`${name}, ${check}: ${detail}${when}`);
  }
  problems.push(...unusualExcesses(scenario, name, verdicts));
  problems.push(...timeoutProblems(scenario, name, counts));

  const answered = Object.values(counts.sources).reduce((sum, count) => sum + count, 0);
  const known = answered + counts.lostRequests + counts.unansweredRequests;
  if (known !== requests) problems.push(`${name}: of ${requests} requests ${known} are known`);
  return problems;
}

/** Checks that no request waits longer than the timeout, and that a store in time answers all of them. */
function timeoutProblems(
  scenario: Scenario,
  name: string,
  { latencyMs, sources }: Pick<ConfigurationReport, "latencyMs" | "sources">,
): string[] {
  const { timeout } = scenario.configurations[name]!;
  if (typeof timeout !== "number") return [];
  const problems: string[] = [];

  const isPaused = (scenario.faults ?? []).some(({ fault }) => fault === "pause");
  const maxWaitMs = mayQueue(scenario, name, timeout) ? MAX_QUEUE_MS : timeout;
  if (!isPaused && latencyMs.max > maxWaitMs) {
    problems.push(`${name}: an answer took ${latencyMs.max} ms, with a timeout of ${timeout} ms`);
  }

  const degraded = (["fail-open", "fail-closed", "fallback"] as const).filter(
    (source) => sources[source],
  );
  if (isStoreInTime(scenario, timeout) && degraded.length > 0) {
    problems.push(`${name}: not in time: ${degraded.join(", ")}`);
  }
  return problems;
}

/** Whether the traffic can make the store count as busy, so that calls wait for it beyond their timeout. */
function mayQueue(
  { configurations, traffic, backend }: Scenario,
  name: string,
  timeoutMs: number,
): boolean {
  const { limits } = configurations[name]!;

  // A store is busy from 50 calls in flight, or 25 reservations or calls with two units.
  const isHeavy = backend !== undefined || limits.some(({ unit }) => unit === "tokens");
  const hasBusyStream = traffic.some(({ rate = 0, burst }) => {
    const inFlight = (rate * timeoutMs) / 1_000;
    return inFlight >= 50 || (isHeavy && burst !== undefined && burst.requests >= 25);
  });

  // The bursts of several streams can coincide, and 100 calls in flight make any store busy.
  const inBursts = traffic.reduce((sum, { burst }) => sum + (burst?.requests ?? 0), 0);
  return hasBusyStream || inBursts >= 100;
}

/** Whether nothing in the scenario can keep the store from answering within the timeout. */
function isStoreInTime({ nodes, network = {}, faults = [] }: Scenario, timeoutMs: number): boolean {
  const { latencyMs = 0.25, jitterMs = 0.1, loss = 0 } = network;
  const isCalm = faults.every(({ fault }) => fault === "restart" || fault === "reload");
  // A round trip takes half of the timeout at most.
  const isNear = nodes.regions === undefined && 4 * (latencyMs + 10 * jitterMs) <= timeoutMs;
  return isCalm && isNear && loss === 0;
}
