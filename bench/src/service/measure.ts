// Measures services in turn, and fails unless they really decide the requests that are timed.

import type { Effort } from "../benchmark.ts";
import { cpuMsOf } from "../process/cpu-time.ts";
import type { Measurement } from "../report/section.ts";
import { median } from "../report/statistics.ts";
import { AMPLE, requireAllowAndDeny } from "./limits.ts";
import type { Target } from "./targets.ts";

export const CPU = "server CPU per request";

/** The rate that the first load assumes. The load generators take a number of requests, and not a duration. */
const FIRST_PER_SECOND = 2_000;
/** Enough for each connection of a load to get a request. */
const MIN_REQUESTS = 100;

/** Measures the targets at full load, in the other direction every other round. The first one is the comparator. */
export async function measure(targets: readonly Target[], { rounds, sliceMs }: Effort) {
  const rows = [];
  for (const target of targets) {
    const load = await prepareLoad(target, 8 * sliceMs);
    rows.push({ contender: target.name, load, values: [] as number[], us: [] as number[] });
  }

  for (let round = 0; round < rounds; round += 1) {
    for (const { load, values, us } of round % 2 === 0 ? rows : rows.toReversed()) {
      const { perSecond, cpuUs } = await load(2 * sliceMs);
      values.push(perSecond);
      us.push(cpuUs);
    }
  }

  const measurements = rows.map(({ contender, values, us }): Measurement => {
    const columns = [{ title: CPU, unit: "µs", value: median(us) }] as const;
    return { contender, unit: "per second", values, columns };
  });
  return { measurements, comparator: targets[0]!.name, isInverse: true };
}

/**
 * Verifies a target, and gives V8 time to optimize the server's code. Returns a function that puts the target under
 * full load for about a given time.
 */
export async function prepareLoad(target: Target, warmUpMs: number) {
  await verify(target);

  const request = target.request(AMPLE);
  let perSecond = FIRST_PER_SECOND;
  const load = async (durationMs: number) => {
    const requests = Math.max(MIN_REQUESTS, Math.ceil((perSecond * durationMs) / 1_000));
    const { result, cpuUs } = await observe(target, requests, () => request.repeat(requests));
    perSecond = result;
    return { perSecond, cpuUs };
  };

  // In steps, because the rate rises while the server warms up.
  for (let step = 0; step < 4; step += 1) await load(warmUpMs / 4);
  return load;
}

/** Requires that a target allows a request and denies one. */
export function verify({ name, request }: Target): Promise<void> {
  return requireAllowAndDeny(name, (limit) => request(limit).send());
}

/**
 * Runs a load of so many requests. Returns its result, and the server's processor time for one request.
 * @throws unless the server has allowed them all. The load generators cannot tell: h2load takes a gRPC error for a
 * success, and none of them reads a decision.
 */
export async function observe<Result>(
  { name, server, checks = 1 }: Target,
  requests: number,
  load: () => Promise<Result>,
): Promise<{ result: Result; cpuUs: number }> {
  const allowedBefore = await server.countAllowed();
  const beforeMs = cpuMsOf(server.pid);
  const result = await load();
  const cpuUs = (1_000 * (cpuMsOf(server.pid) - beforeMs)) / requests;

  const allowed = (await server.countAllowed()) - allowedBefore;
  const sent = requests * checks;
  if (allowed < sent) throw new Error(`${name} allowed only ${allowed} of ${sent} checks`);
  return { result, cpuUs };
}
