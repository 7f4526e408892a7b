// Runs a history of draw-credit-history.ts under "hybrid", where a node may allow requests on credit, before the store
// has counted them. No model can predict such answers, so each is held against the two promises of
// docs/reference/bounds.md: a key gets no more than its limit and its overshoot, and is denied only near its limit.

import assert from "node:assert/strict";
import type { PolicyOptions } from "tidegate";
import type { CompiledLimit } from "tidegate/internal";
import { compileLimits } from "tidegate/internal/options";
import { findCreditExcess } from "../../../packages/simulator/src/checks/credit-allowance.ts";
import {
  type AllowedRequest,
  createUsageCounter,
} from "../../../packages/simulator/src/checks/usage-counters.ts";
import { type Burst, drawCreditHistory, findLimits } from "./draw-credit-history.ts";
import type { Policies, Request } from "./draw-history.ts";
import type { Answer } from "./model/model.ts";
import type { World, WorldKind } from "./world.ts";

/** By this time the nodes have counted each other, and give credit. */
const WARM_UP_MS = 3_000;
const DAY_MS = 86_400_000;

/** Returns the steps up to a fault, and the fault; undefined if there is none. */
export async function runCreditHistory(kind: WorldKind, seed: number) {
  const { policies, steps } = drawCreditHistory(seed);
  const world = await kind.open(policies, seed);
  const runner = new CreditRunner(world, policies, kind.nodes);
  try {
    await world.pass(WARM_UP_MS);
    for (const step of steps) {
      runner.log(JSON.stringify(step));
      if (step.kind === "pause") await world.pass(step.ms);
      else if (step.kind === "reload") await runner.reload(step.policy);
      else await runner.send(step);
    }
    assert.ok(runner.allowedOnCredit > 0, "no request was allowed on credit");
    return undefined;
  } catch (error) {
    return [JSON.stringify(policies), ...runner.lines, String(error)];
  } finally {
    await world.close();
  }
}

/** Sends the calls of a history, judges their answers, and keeps the lines for the report of a fault. */
class CreditRunner {
  readonly lines: string[] = [];
  allowedOnCredit = 0;
  readonly #world: World;
  readonly #policies: Policies;
  readonly #nodes: number;
  /** By "policy key". */
  readonly #bounds = new Map<string, KeyBounds>();
  #lastNumber = 0;

  constructor(world: World, policies: Policies, nodes: number) {
    this.#world = world;
    this.#policies = policies;
    this.#nodes = nodes;
  }

  log(line: string): void {
    this.lines.push(`${this.#world.nowMs() % DAY_MS} ms: ${line}`);
  }

  #uniqueNumber(): number {
    this.#lastNumber += 1;
    return this.#lastNumber;
  }

  /** Changes the policy only for a key that sends nothing. The callers must get no new credit from that. */
  reload(policy: string): Promise<void> {
    const before = this.#policies[policy]!;
    const overrides = [
      ...before.overrides!,
      { key: `other-${this.#uniqueNumber()}`, blocked: true },
    ];
    return this.#world.change({ kind: "reload", policy, options: { ...before, overrides } });
  }

  async send(burst: Burst): Promise<void> {
    for (const choice of burst.frontends) {
      const answer = await this.#world.finish(this.#call(burst, choice));
      this.log(`  allowed: ${answer.allowed}, source: ${answer.source}`);
      if (burst.kind !== "peek") this.#judge(burst.requests, answer);
      await this.#world.pass(burst.gapMs);
    }
  }

  async #call({ kind, requests }: Burst, choice: number): Promise<Answer> {
    const method = kind === "check with id" ? "check" : kind;
    const id = kind === "check with id" ? `id-${this.#uniqueNumber()}` : undefined;
    const capable = this.#world.frontends.filter(
      (frontend) => method in frontend && frontend.can?.(requests, id) !== false,
    );
    const frontend = capable[choice % capable.length]!;

    if (method === "peek") return frontend.peek!(requests[0]!);
    if (method === "check") {
      return frontend.check!(requests.length === 1 ? requests[0]! : requests, { id });
    }

    // Settle at once, and keep the estimate, so that a reservation costs the same as a check.
    const reservation = await frontend.reserve!(requests, { ttl: "20000ms" });
    if (reservation.allowed) {
      await frontend.settle!({ id: reservation.id, ttlMs: reservation.ttlMs, requests }, undefined);
    }
    return reservation;
  }

  #judge(requests: readonly Request[], { allowed, source }: Answer): void {
    const atUs = 1_000 * this.#world.nowMs();
    // All nodes share one clock, so the time that a node sees is the true one.
    const asCounted = ({ cost }: Request) => ({ atUs, trueUs: atUs, cost: Number(cost) });

    if (!allowed) {
      const mayDeny = requests.some((request) =>
        this.#boundsOf(request).mayDeny(asCounted(request)),
      );
      assert.ok(mayDeny, "denied, although no key was near its limit");
      return;
    }

    for (const request of requests) this.#boundsOf(request).addAllowed(asCounted(request));
    if (source === "credit") this.allowedOnCredit += 1;
  }

  #boundsOf(request: Request): KeyBounds {
    const name = `${request.policy} ${request.key}`;
    const policy = this.#policies[request.policy]!;
    const bounds = this.#bounds.get(name) ?? new KeyBounds(policy, request, this.#nodes);
    this.#bounds.set(name, bounds);
    return bounds;
  }
}

/** The allowed requests of one key, and the bounds that the documentation states for them. */
class KeyBounds {
  readonly #limits: readonly CompiledLimit[];
  readonly #maxOvershoot: number;
  /** The most units that the nodes together may have allowed on credit. */
  readonly #maxDebt: number;
  readonly #allowed: AllowedRequest[] = [];

  constructor(policy: PolicyOptions, request: Request, nodes: number) {
    const { maxOvershoot = 0, minCredit = 0 } = policy;
    this.#limits = compileLimits(findLimits(policy, request));
    this.#maxOvershoot = maxOvershoot;

    const smallest = Math.min(...this.#limits.map(({ limit }) => limit));
    this.#maxDebt = Math.max(maxOvershoot * smallest, minCredit * nodes);
  }

  /** @throws AssertionError if the key has got more than its bound. */
  addAllowed(request: AllowedRequest): void {
    this.#allowed.push(request);
    const allowance = { maxOvershoot: this.#maxOvershoot, oneTimeUnits: this.#maxDebt };
    for (const limit of this.#limits) {
      const { units } = findCreditExcess(limit, this.#allowed, allowance);
      assert.ok(units === 0, `${units} units beyond the bound of a ${limit.algorithm}`);
    }
  }

  /** Whether this request, or one in the last two windows, leaves fewer units than the key may owe. */
  mayDeny(request: AllowedRequest): boolean {
    const requests = [...this.#allowed, request];
    for (const limit of this.#limits) {
      const countUsed = createUsageCounter(limit, requests[0]!.atUs, "upper");
      for (const earlier of requests) {
        const left = limit.limit - countUsed(earlier);
        const isRecent = earlier.atUs >= request.atUs - 2 * limit.windowUs;
        if (isRecent && left < this.#maxDebt) return true;
      }
    }
    return false;
  }
}
