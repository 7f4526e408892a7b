// The "denials" check, the mirror image of "bound". A false denial hits a key that the ideal never denies. At each one,
// the key's units in use, its cost and the allowance of docs/measurements/bounds.md must together exceed a limit.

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

/** An attempt before it is divided into its parts. */
type Answer = Omit<Attempt, "policy" | "cost" | "lateUnits">;

export class DenialsCheck {
  readonly #setup: RunSetup;
  readonly #isWithin: (key: string) => boolean;
  readonly #answers = new Map<string, Answer[]>();

  /** @param isWithin whether the ideal has allowed all requests of a key so far. */
  constructor(setup: RunSetup, isWithin: (key: string) => boolean) {
    this.#setup = setup;
    this.#isWithin = isWithin;
  }

  answered({ request, decision, node, generation, decidedUs }: DecidedRequest, nowUs: number): void {
    const { allowed, source } = decision;
    this.#add({
      request,
      allowed,
      source,
      node: node.index,
      generation,
      gossip: !allowed && this.#isWithin(request.key) ? node.gossip() : undefined,
      skewUs: node.steps === 0 ? node.clockUs - nowUs : undefined,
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

  #add(answer: Answer): void {
    const { key } = answer.request;
    if (!this.#isWithin(key)) this.#answers.delete(key);
    else if (this.#answers.has(key)) this.#answers.get(key)!.push(answer);
    else this.#answers.set(key, [answer]);
  }

  verdict(): CheckResult {
    let count = 0;
    const beyond: Answer[] = [];
    for (const [key, answers] of this.#answers) {
      if (!this.#isWithin(key)) continue;
      const denials = answers.filter(isDenial);
      if (denials.length === 0) continue;
      count += denials.length;
      const excused = this.#findExcused(answers);
      for (const denial of denials) if (!excused.has(denial.request)) beyond.push(denial);
    }
    const all = formatCount(count, "false denial");
    const [first] = beyond.sort((one, other) => one.atUs - other.atUs);
    if (first === undefined)
      return { check: "denials", held: true, detail: `${all}, none beyond the allowance` };
    const example = `${JSON.stringify(first.request.key)} on node ${first.node + 1}, by ${first.source}`;
    return {
      check: "denials",
      held: false,
      detail: `${all}, ${beyond.length} beyond the allowance; the first hit ${example}`,
      atMs: (first.atUs - this.#setup.startUs) / 1_000,
    };
  }

  /** Returns the requests of one key that some limit may deny. */
  #findExcused(answers: Answer[]): Set<SimulatedRequest> {
    answers.sort((one, other) => one.atUs - other.atUs);
    const parts = answers.flatMap((answer) => this.#divide(answer));
    const excused = new Set<SimulatedRequest>();
    for (const attempts of Map.groupBy(parts, ({ policy }) => policy.name).values()) {
      const byDecider = Map.groupBy(attempts.filter(isDenial), ({ source, node, generation, skewUs }) => {
        return `${source} ${node} ${generation} ${skewUs}`;
      });
      for (const denials of byDecider.values()) {
        const allowance = findAllowance(this.#setup, denials[0]!, attempts);
        const found =
          allowance === "any"
            ? denials
            : allowance.limits.flatMap((limit) => selectNearLimit(limit, denials, allowance));
        for (const { request } of found) excused.add(request);
      }
    }
    return excused;
  }

  #divide(answer: Answer): Attempt[] {
    const { request, source, atUs } = answer;
    const { key, plan, cost: estimate } = toCheckRequest(request);
    const { policies = [] } = this.#setup.configuration.limitsOf(key, plan, atUs) ?? {};
    const hasWaited = atUs > this.#setup.startUs + request.atUs;
    // If the store is only slow, "hybrid" charges it in the background for the requests that it allows alone.
    const mayBeSent =
      hasWaited || (answer.allowed && this.#setup.configuration.coordination === "hybrid");
    const isUnanswered =
      mayBeSent && !["store", "cache", "credit", "local", "gossip"].includes(source);
    return policies.map((policy) => {
      const cost = costOf(policy, estimate);
      const used = unitsOf(policy, request.traffic.used ?? estimate) ?? cost;
      const settled = answer.allowed ? Math.max(used - cost, 0) : 0;
      return { ...answer, policy, cost, lateUnits: settled + (isUnanswered ? cost : 0) };
    });
  }
}

function isDenial({ allowed, source }: Answer): boolean {
  return !allowed && source !== "lost";
}

/** Returns the denials at which a limit had less room than the cost and the margin. */
function selectNearLimit(
  limit: CompiledLimit,
  denials: readonly Attempt[],
  { counted, skewUs, ageUs, margin }: DenialAllowance,
): Attempt[] {
  const readings = denials.map((denial) => ({ atUs: denial.atUs - ageUs, cost: 0, denial }));
  const events = [...counted, ...readings].sort((one, other) => one.atUs - other.atUs);
  const use = createUsageCounter(limit, events[0]!.atUs + skewUs);
  const used = events.map(({ atUs, cost }) => use({ atUs: atUs + skewUs, trueUs: atUs, cost }));
  return events.flatMap((event, first) => {
    if (!("denial" in event)) return [];
    const { denial } = event;
    const room = limit.limit - denial.cost - margin(denial, limit);
    for (let at = first; at < events.length && events[at]!.atUs <= denial.atUs; at += 1)
      if (used[at]! > room + ROUNDING) return [denial];
    return [];
  });
}
