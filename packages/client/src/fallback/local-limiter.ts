// The fallbacks "local" and "share": a limiter in the client's memory.
//
// The library already knows how to decide while its shared store is down: FailureAnswers follows each policy's
// `onStoreFailure`. So this is an ordinary limiter, whose "central" store passes every command to FailureAnswers.

import { createLimiter, type Decision, type LimiterOptions } from "tidegate";
import {
  contextOf,
  createSystemClock,
  FailureAnswers,
  InMemory,
  type Outcome,
  type Part,
  type PolicyStore,
} from "tidegate/internal";
import type { Offline } from "./offline.ts";
import type { RaisedKeys } from "./raised-keys.ts";
import { StaleCounts } from "./stale-counts.ts";

type PolicyVersion = Pick<LimiterOptions, "policies" | "defaultPolicy" | "region" | "telemetry">;

/** Holds the client's own counts, which stay when the policies change. */
export class LocalLimiter {
  readonly #answers: FailureAnswers;
  readonly #store: PolicyStore;

  /** @param answeredAt returns when the service last answered, in microseconds. */
  constructor(clients: number, answeredAt: () => number, raised: RaisedKeys) {
    const clock = createSystemClock();
    this.#answers = new FailureAnswers(new InMemory({ clock }), clock, () => clients);
    const stale = new StaleCounts(this.#answers, clock, answeredAt);
    this.#store = createFallbackStore(this.#answers, stale, raised);
  }

  /** Creates the limiter for one version of the policies. */
  open(options: PolicyVersion): Offline {
    const limiter = createLimiter<string>({
      ...options,
      coordination: "central",
      internal: { central: this.#store },
    });
    // The limiter compiles a policy once for each unit that it counts, such as requests and tokens.
    const { entries } = contextOf(limiter);

    return {
      limiter,
      describe: (policy, key, choice) => limiter.describe(policy, key, choice),
      decide: (requests, call) => call(limiter, requests),
      isLocal(policy) {
        // All units of a policy have the same `onStoreFailure`.
        const firstUnit = entries.find(policy).limits.policies[0]!;
        return firstUnit.onStoreFailure === "local";
      },
      observe: (decision, askedAt) => {
        for (const policy of entries.named(decision.policy)?.units.values() ?? []) {
          this.#answers.observe(policy, decision.key, decision, askedAt);
        }
      },
    };
  }
}

/**
 * For a change of units that were taken from the service, and not here. After an outage, each settlement tries the
 * fallback first, so this error is common, and is created only once. As STORE_UNAVAILABLE, it would be retried.
 */
const NOT_HELD = new Error("the fallback does not hold these units");

/** In place of the time until the store is tried again. The circuits of the endpoints are unknown here. */
const NO_RETRY_PLANNED = 0;

/**
 * Under "allow", the library still denies a cost above the limit. But the service may have a higher limit for the key,
 * from an override or a grant. So such a request costs nothing here, to pass that test.
 */
function waiveCostIfAllowed(part: Part): Part {
  return part.policy.onStoreFailure === "allow" ? { ...part, cost: 0 } : part;
}

/** Decides as the library does while its shared store is unavailable: by `onStoreFailure`. */
function createFallbackStore(
  answers: FailureAnswers,
  stale: StaleCounts,
  raised: RaisedKeys,
): PolicyStore {
  const raise = (part: Part) => raised.withRaisedLimits(part);

  function decide(operation: "check" | "peek", requested: Part): Decision {
    const part = raise(requested);
    stale.dropIfStale(part);
    const decision = answers.decide(operation, waiveCostIfAllowed(part), NO_RETRY_PLANNED);
    if (operation === "check" && decision.allowed) stale.recordCharge(part);
    return decision;
  }

  function take(command: Parameters<FailureAnswers["take"]>[0]): Outcome {
    const parts = command.parts.map(raise).map(waiveCostIfAllowed);
    for (const part of parts) stale.dropIfStale(part);
    const outcome = answers.take({ ...command, parts }, NO_RETRY_PLANNED);
    if (outcome.done) {
      for (const part of parts) stale.recordCharge(part);
    }
    return outcome;
  }

  return {
    check: (part) => decide("check", part),
    peek: (part) => decide("peek", part),
    run(requested) {
      if (requested.kind === "take") return take(requested);

      const command =
        "parts" in requested
          ? { ...requested, parts: requested.parts.map(raise) }
          : { ...requested, part: raise(requested.part) };
      if (command.kind === "reset" || command.kind === "unblock") {
        answers.mirror(command);
      }
      // Memory can change the units that it has taken. Under "local", it also refunds and resets for the service.
      const outcome = answers.tryChangeOwnUnits(command) ?? answers.tryChangeInOutage(command);
      if (outcome === undefined) throw NOT_HELD;

      if (command.kind === "settle") {
        // A settlement may be the only charge, as after an estimate of 0.
        for (const part of command.parts) stale.recordCharge({ ...part, cost: part.used ?? 0 });
      }
      return outcome;
    },
    checkNow: (part) => decide("check", part),
    takeNow: (parts) => take({ kind: "take", parts }),
    ping() {},
    attach() {},
    detach() {},
  };
}
