// The "denials" check, the mirror image of "bound". A false denial hits a key that the ideal limiter never denies. Each
// must have an excuse: the key's units in use, its cost, and the allowance of the coordination together exceed a limit.
// denial-allowance.ts has those allowances.

import { type CompiledLimit, costOf, unitsOf } from "tidegate/internal";
import type { RunSetup } from "../measure/run-setup.ts";
import { formatCount } from "../reports/format-counts.ts";
import type { CheckResult } from "../reports/report.ts";
import type { DecidedRequest } from "../world/simulated-node.ts";
import { type SimulatedRequest, toCheckRequest } from "../world/traffic.ts";
import { type Attempt, type DenialAllowance, findAllowance } from "./denial-allowance.ts";
import { createUsageCounter } from "./usage-counters.ts";

/** Buckets use fractions here, and whole numbers in the limiter. */
const ROUNDING = 1e-9;

/** With any other source, a call to the store has failed, and the store may have executed it all the same. */
const NORMAL_SOURCES: readonly Attempt["source"][] = ["store", "cache", "credit", "local"];

/** The outcome of a whole request. It becomes an attempt for each counter that the request is charged to. */
type Answer = Omit<Attempt, "policy" | "cost" | "lateUnits">;

export class DenialsCheck {
  readonly #setup: RunSetup;
  readonly #isWithin: (key: string) => boolean;
  /** By key, for the keys that the ideal has not denied so far. */
  readonly #answers = new Map<string, Answer[]>();

  /** @param isWithin whether the ideal has allowed all requests of a key so far. */
  constructor(setup: RunSetup, isWithin: (key: string) => boolean) {
    this.#setup = setup;
    this.#isWithin = isWithin;
  }

  answered(
    { request, decision, node, generation, decidedUs }: DecidedRequest,
    nowUs: number,
  ): void {
    const { allowed, source } = decision;
    this.#add({
      request,
      allowed,
      source,
      node: node.index,
      generation,
      gossip: !allowed && this.#isWithin(request.key) ? node.gossip() : undefined,
      skewUs: node.clockSteps === 0 ? node.clockUs - nowUs : undefined,
      atUs: source === "store" ? decidedUs : nowUs,
    });
  }

  /** Records a request whose node has crashed. The store may have charged it. */
  lost(request: SimulatedRequest, atUs: number): void {
    this.#add({
      request,
      allowed: false,
      source: "lost",
      node: request.node,
      generation: -1,
      skewUs: 0,
      atUs,
    });
  }

  verdict(): CheckResult {
    const histories = [...this.#answers]
      .filter(([key, answers]) => this.#isWithin(key) && answers.some(isDenial))
      .map(([, answers]) => answers);
    const total = formatCount(histories.flat().filter(isDenial).length, "false denial");
    const unexcused = histories.flatMap((answers) => this.#findUnexcused(answers)).sort(byTime);

    const [first] = unexcused;
    if (first === undefined) {
      return { check: "denials", held: true, detail: `${total}, none beyond the allowance` };
    }
    const example = `${JSON.stringify(first.request.key)} on node ${first.node + 1}, by ${first.source}`;
    return {
      check: "denials",
      held: false,
      detail: `${total}, ${unexcused.length} beyond the allowance; the first hit ${example}`,
      atMs: (first.atUs - this.#setup.startUs) / 1_000,
    };
  }

  #add(answer: Answer): void {
    const { key } = answer.request;
    if (!this.#isWithin(key)) {
      this.#answers.delete(key);
      return;
    }
    const answers = this.#answers.get(key) ?? [];
    answers.push(answer);
    this.#answers.set(key, answers);
  }

  /** Returns the denials of one key that none of its counters excuses. */
  #findUnexcused(answers: readonly Answer[]): Answer[] {
    const attempts = answers.toSorted(byTime).flatMap((answer) => this.#toAttempts(answer));
    const byCounter = Map.groupBy(attempts, ({ policy }) => policy.name);
    const excused = [...byCounter.values()].flatMap((history) => this.#findExcused(history));

    const excusedRequests = new Set(excused.map(({ request }) => request));
    return answers.filter((answer) => isDenial(answer) && !excusedRequests.has(answer.request));
  }

  /** @param attempts those on one counter, in order of time. */
  #findExcused(attempts: readonly Attempt[]): Attempt[] {
    // Denials that were decided in the same way have the same allowance.
    const byDecider = Map.groupBy(
      attempts.filter(isDenial),
      ({ source, node, generation, skewUs }) => `${source} ${node} ${generation} ${skewUs}`,
    );
    return [...byDecider.values()].flatMap((denials) => {
      const allowance = findAllowance(this.#setup, denials[0]!, attempts);
      if (allowance === "any") return denials;
      return allowance.limits.flatMap((limit) => selectNearLimit(limit, denials, allowance));
    });
  }

  #toAttempts(answer: Answer): Attempt[] {
    const { configuration, startUs } = this.#setup;
    const { request, allowed, source, atUs } = answer;
    const { key, plan, cost: estimate } = toCheckRequest(request);

    // If the store is only slow, "hybrid" charges it in the background for the requests that it allows alone.
    const hasWaited = atUs > startUs + request.atUs;
    const mayBeSent = hasWaited || (allowed && configuration.coordination === "hybrid");
    const mayBeChargedLate = mayBeSent && !NORMAL_SOURCES.includes(source);

    const policies = configuration.limitsOf(key, plan, atUs)?.policies ?? [];
    return policies.map((policy) => {
      const cost = costOf(policy, estimate);
      const used = unitsOf(policy, request.traffic.used ?? estimate) ?? cost;
      const settledUnits = allowed ? Math.max(used - cost, 0) : 0;
      return { ...answer, policy, cost, lateUnits: settledUnits + (mayBeChargedLate ? cost : 0) };
    });
  }
}

function isDenial({ allowed, source }: Answer): boolean {
  return !allowed && source !== "lost";
}

function byTime(a: { readonly atUs: number }, b: { readonly atUs: number }): number {
  return a.atUs - b.atUs;
}

/** Returns the denials for which a limit lacked room for the cost and the margin, at some time in the last `ageUs`. */
function selectNearLimit(
  limit: CompiledLimit,
  denials: readonly Attempt[],
  { counted, skewUs, ageUs, margin }: DenialAllowance,
): Attempt[] {
  // A probe without a cost reads the usage at the earliest time that can excuse a denial.
  const probes = denials.map((denial) => ({ atUs: denial.atUs - ageUs, cost: 0, denial }));
  const events = [...counted, ...probes].sort(byTime);
  const count = createUsageCounter(limit, events[0]!.atUs + skewUs);
  const usage: number[] = [];
  for (const { atUs, cost } of events) {
    usage.push(count({ atUs: atUs + skewUs, trueUs: atUs, cost }));
  }

  const lacksRoomFrom = (start: number, denial: Attempt) => {
    const room = limit.limit - denial.cost - margin(denial, limit);
    for (
      let index = start;
      index < events.length && events[index]!.atUs <= denial.atUs;
      index += 1
    ) {
      if (usage[index]! > room + ROUNDING) return true;
    }
    return false;
  };
  return events.flatMap((event, index) =>
    "denial" in event && lacksRoomFrom(index, event.denial) ? [event.denial] : [],
  );
}
