// Recognises a cost that comes after the response. Under a budget, such as the tokens of a language model, a gateway
// first sends a cost of 0, and later the true cost. Nothing else marks that second call. As an ordinary check, it would
// take nothing if it did not fit, so the budget would never be used up.
//
// The two calls may reach different nodes. So if a node gets another cost of 0 while it still expects a true cost, it
// adds 1 to a shared counter for that key. A node that has denied a cost takes 1 from the counter, and then charges it.

import { hash } from "node:crypto";
import { type CheckRequest, fixedWindow } from "tidegate";
import { countedKey, needsStore } from "tidegate/internal/options";
import { chargeAfterwards } from "tidegate/internal/service";
import { RecentMap } from "../../base/recent-map.ts";
import type { FrontendContext } from "../frontend.ts";
import type { DescriptorCall } from "./ask-limiter.ts";

/** One cost follows each peek, unless its request is denied or fails. */
const MAX_EXPECTED_COSTS = 1_000;
const MAX_KEYS = 50_000;
const COUNTER_LIMITS = [
  fixedWindow({ name: "late-costs", limit: MAX_EXPECTED_COSTS, window: "1h" }),
];
/** An empty counter is not read again for this long, so that a flood of ordinary denials adds no load on the store. */
const EMPTY_FOR_MS = 1_000;

export class LateCosts {
  readonly #context: FrontendContext;
  /** By policy and key, so that one caller's cost of 0 changes nothing for the others. */
  readonly #expected = new RecentMap<number>(MAX_KEYS);
  readonly #emptyUntilMs = new RecentMap<number>(MAX_KEYS);

  constructor(context: FrontendContext) {
    this.#context = context;
  }

  /** Turns each check into a charge if Envoy has named its cost, and has peeked at its key on this node before. */
  markCharges(calls: readonly DescriptorCall[]): void {
    for (const call of calls) {
      if (!call.namesCost || call.kind !== "check") continue;

      const id = idOf(call);
      const expected = this.#expected.get(id) ?? 0;
      if (expected === 0) continue;
      this.#expected.set(id, expected - 1);
      call.kind = "charge";
    }
  }

  /** Call it once the calls are decided. The response does not wait for the shared counters. */
  afterDecision(calls: readonly DescriptorCall[]): void {
    const isDenied = calls.some((call) => call.isDenied);
    for (const call of calls) {
      if (call.kind === "peek" && !isDenied) this.#expect(call);
      if (call.kind === "check" && call.namesCost && isDenied && this.#isShared(call)) {
        this.#chargeIfExpected(call).catch(() => undefined);
      }
    }
  }

  #expect(call: DescriptorCall): void {
    const id = idOf(call);
    const expected = this.#expected.get(id) ?? 0;
    this.#expected.set(id, Math.min(expected + 1, MAX_EXPECTED_COSTS));

    if (expected === 0 || !this.#isShared(call)) return;
    chargeAfterwards(this.#context.limiter, counterOf(call)).catch(() => undefined);
  }

  async #chargeIfExpected(call: DescriptorCall): Promise<void> {
    const { limiter, timers } = this.#context;
    const id = idOf(call);
    if (timers.now() < (this.#emptyUntilMs.get(id) ?? 0)) return;

    const counter = counterOf(call);
    const { limits } = await limiter.peek(counter);
    if (limits.every(({ remaining, limit }) => remaining === limit)) {
      this.#emptyUntilMs.set(id, timers.now() + EMPTY_FOR_MS);
      return;
    }
    await Promise.all([limiter.refund(counter), chargeAfterwards(limiter, call.request)]);
  }

  /** Under gossip, a request cannot bring the limits of the counter. */
  #isShared({ request }: DescriptorCall): boolean {
    const policy = this.#context.node.control.policies.byName.get(request.policy);
    return policy !== undefined && needsStore(policy.coordination);
  }
}

function idOf({ request }: DescriptorCall): string {
  return `${request.policy} ${countedKey(request.key)}`;
}

/** The counter is a key of the same policy. No descriptor has that key, because its "%" would be escaped. */
function counterOf({ request: { policy, key } }: DescriptorCall): CheckRequest {
  const digest = hash("sha256", key, "base64url");
  return { policy, key: `%late-costs:${digest}`, limits: COUNTER_LIMITS };
}
