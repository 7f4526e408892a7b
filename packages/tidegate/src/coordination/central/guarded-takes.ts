// Decides a take under the coordination "central". A take charges several parts or none, where a part is a cost for one
// policy and key. It may also leave a reservation in the store: a record, or the permit of a concurrency limit.
//
// A cached denial of any part answers first. Otherwise the shared store does, unless it is down: the policies'
// `onStoreFailure` then decides. If the store still grants a reservation after that, it must be ended again.

import { withCrossed } from "../../decisions/decision.ts";
import { OVERLOADED, POSTPONED } from "../../errors.ts";
import { memoize } from "../../platform/memoize.ts";
import { isNever } from "../../policy/policy.ts";
import { mayBeRecorded, nameOfSmallest } from "../../ports/parts.ts";
import type { Outcome, Part, TakeCommand } from "../../ports/store.ts";
import { reportCrossed } from "../../ports/telemetry.ts";
import type { Circuit } from "./breaker/circuit.ts";
import { LateTakes, reportLateCharge, settlementOfLateTake } from "./fallback/late-takes.ts";
import { shedOutcome, uncountedOutcome } from "./fallback/uncounted-outcomes.ts";
import type { GuardContext } from "./guard-context.ts";
import type { GuardedChanges } from "./guarded-changes.ts";
import { HEAVY, type QueuedKind } from "./queue/call-queue.ts";

/** A take on its way to the store, with the circuit breaker of its server. */
interface RoutedTake {
  readonly take: TakeCommand;
  readonly circuit: Circuit;
  /** Whether the store may have run it. */
  wasSent: boolean;
  /** Whether its caller got a denial in place of the store's answer. */
  wasDenied: boolean;
}

/** In a Cluster, a list of 256 keys becomes as many takes. They all queue under one name, which is computed once. */
const nameOfList = memoize(nameOfSmallest);

export class GuardedTakes {
  readonly #context: GuardContext;
  readonly #lateTakes: LateTakes;

  /** Tells the server's queue how to send a take, and how to handle each way in which it can end. */
  readonly #kind: QueuedKind<RoutedTake, Outcome> = {
    nameOf: ({ take: { whole, parts } }) =>
      whole === undefined ? nameOfSmallest(parts) : nameOfList(whole),
    purposeOf: ({ take }) => (take.chargeDenied ? "charge" : "check"),
    answerFromMemory: ({ take, circuit }) => this.#decideFromMemory(take, circuit),
    send: (routed) => this.#send(routed),
    arrived: ({ take }, outcome, sentAt) => this.#recordAnswer(take, outcome, sentAt),
    fallback: (routed, error) => this.#giveUp(routed, error),
    late: (routed, outcome) => this.#handleLateAnswer(routed, outcome),
  };

  constructor(context: GuardContext, changes: GuardedChanges) {
    this.#context = context;
    this.#lateTakes = new LateTakes(context.timer, (command) => changes.changeInStore(command));
  }

  take(take: TakeCommand): Outcome | Promise<Outcome> {
    const circuit = this.#context.circuits.routeParts(take.parts);
    const outcome = this.#decideFromMemory(take, circuit);
    if (outcome !== undefined) return outcome;

    const routed = { take, circuit, wasSent: false, wasDenied: false };
    const weight = HEAVY * take.parts.length;
    return circuit.channel.send(this.#kind, routed, weight, take.parts[0]?.maxQueueMs);
  }

  /** Returns undefined if the store must be asked. */
  takeNow(parts: readonly Part[]): Outcome | undefined {
    const { circuits } = this.#context;
    const take = { kind: "take", parts } as const;

    // In a Cluster, these parts may be on several servers, and some of them may still answer.
    const areAllDown = parts.every(({ policy, key }) => circuits.route(policy, key).isOpen);
    const circuit = circuits.routeParts(parts);
    return areAllDown ? this.#decideInOutage(take, circuit) : this.#findDenial(take, false);
  }

  takeWithoutStore(parts: readonly Part[]): Outcome {
    const circuit = this.#context.circuits.routeParts(parts);
    return this.#decideInOutage({ kind: "take", parts }, circuit);
  }

  /** Stops the attempts to end unanswered reservations. */
  stop(): void {
    this.#lateTakes.stop();
  }

  // Without the store

  #decideFromMemory(take: TakeCommand, circuit: Circuit): Outcome | undefined {
    return circuit.isOpen ? this.#decideInOutage(take, circuit) : this.#findDenial(take, false);
  }

  #decideInOutage(take: TakeCommand, circuit: Circuit): Outcome {
    return this.#findDenial(take, true) ?? this.#context.answers.take(take, circuit.untilProbeMs);
  }

  /** The take is denied in any case, but a cached denial has the true time to retry. */
  #decideInOverload(take: TakeCommand): Outcome {
    return this.#findDenial(take, true) ?? shedOutcome(take.parts, this.#context.clock.now());
  }

  /** @param isStoreDown whether the store gives no answer. Older denials then count too. */
  #findDenial(take: TakeCommand, isStoreDown: boolean): Outcome | undefined {
    const { denials, clock } = this.#context;
    // A retry must get the answer that the store has recorded under its id.
    if (denials.isEmpty || mayBeRecorded(take)) return undefined;
    if (writesOnDenial(take) && !isStoreDown) return undefined;

    const now = clock.now();
    const cached = take.parts.map(({ policy, key, cost }) =>
      denials.find(policy, key, cost, now, isStoreDown),
    );

    // A part that can never be allowed decides the answer, so the denial of another part cannot stand in for it.
    const lacksDecisivePart = take.parts.some(
      ({ policy, cost }, index) => cached[index] === undefined && isNever(policy, cost),
    );
    if (lacksDecisivePart || !cached.some(Boolean)) return undefined;
    return uncountedOutcome(cached, now);
  }

  // With the store

  #send(routed: RoutedTake): Outcome | Promise<Outcome> {
    const { take } = routed;
    routed.wasSent = true;
    const outcome = this.#context.store.run(take);

    if ((take.record || take.permit) && outcome instanceof Promise) {
      outcome.catch((error) => {
        // If the store itself turns the take away, it has granted no reservation that would need to be ended.
        if (error !== OVERLOADED && error !== POSTPONED) return;
        routed.wasSent = false;
        this.#lateTakes.delete(take);
      });
    }
    return outcome;
  }

  #recordAnswer(take: TakeCommand, { decision, decisions }: Outcome, sentAt: number): void {
    const { answers, denials } = this.#context;
    for (const [index, { policy, key }] of take.parts.entries()) {
      answers.observe(policy, key, decisions[index] ?? decision, sentAt);
    }

    // A recorded denial may be old, and that of a waiter may only mean that another waiter goes first.
    if (decision.allowed || mayBeRecorded(take) || take.waiter) return;
    for (const [index, { policy, key, cost }] of take.parts.entries()) {
      denials.add(policy, key, cost, decisions[index]!, sentAt);
    }
  }

  #giveUp(routed: RoutedTake, error: Error): Outcome {
    const { take, circuit } = routed;
    const outcome =
      error === OVERLOADED ? this.#decideInOverload(take) : this.#decideInOutage(take, circuit);
    routed.wasDenied = !outcome.decision.allowed;

    const canUseTimers = this.#context.isAttached() && !this.#context.store.isServerless;
    if (routed.wasSent && canUseTimers) this.#lateTakes.add(take);
    return outcome;
  }

  /** The caller already has the fallback's answer, but the store may have charged its keys. */
  #handleLateAnswer(routed: RoutedTake, { decision, decisions, receipts }: Outcome): void {
    const { store, telemetry } = this.#context;
    this.#lateTakes.delete(routed.take);
    for (const partDecision of decisions) reportCrossed(telemetry, partDecision ?? {});

    const hasCharged = receipts.some((receipt) => receipt !== undefined && receipt.cost > 0);
    if (!hasCharged) return;
    reportLateCharge(telemetry, withCrossed(decision));

    const settlement = settlementOfLateTake(routed.take, routed);
    if (settlement !== undefined) {
      // If this fails, the units return with time, and the permits when their ttl ends.
      Promise.resolve(store.run(settlement)).catch(() => undefined);
    }
  }
}

/** Whether the store has work to do even if it denies: it charges the denial, or keeps a waiter's position. */
function writesOnDenial({ chargeDenied, parts }: TakeCommand): boolean {
  return chargeDenied || parts.some(({ keepUs }) => keepUs);
}
