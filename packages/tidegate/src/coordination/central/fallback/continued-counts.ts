// Connects the counts in a node's memory with those in the shared store. Before the fallback decides, a key's count in
// memory is set to the store's last answer, plus the units that this node still owes. After it has decided, the count
// in memory shows until when the new units count.
//
// For example, the store has last reported 990 of 1,000 units. Under "local", the node then allows 10 more. Under
// "share" with three nodes, it allows 3.

import {
  type CompiledLimit,
  consumed,
  give,
  hasSpans,
  isBucket,
  isPermits,
  resetAfterUs,
  windowEnd,
} from "../../../algorithms/dispatch.ts";
import { maxOfSpans, type Span } from "../../../algorithms/span.ts";
import {
  chargeSpans,
  isSliding,
  type KeySpans,
  shiftSpans,
  spansOf,
} from "../../../algorithms/spans.ts";
import { periodStartOf } from "../../../algorithms/state/holds.ts";
import { freshState } from "../../../algorithms/state/key-state.ts";
import { TAKEN_LAST } from "../../../algorithms/state/receipts.ts";
import { type State, stateOfLimit } from "../../../algorithms/state/state.ts";
import type { Policy } from "../../../policy/policy.ts";
import { shareOfPolicy } from "../../../policy/shares/node-share.ts";
import { OwedUnits } from "../../../ports/owed-units.ts";
import type { Part } from "../../../ports/store.ts";
import { changeState, readState, replaceUnits } from "../../../stores/memory/state-access.ts";
import { isDoubtful } from "../backlog/entries.ts";
import type { Circuits } from "../breaker/circuits.ts";
import type { ProcessNode } from "../nodes/process-node.ts";
import { countsInMemory } from "./fallback-counts.ts";
import { findStepUs } from "./unit-times.ts";

/** One limit of a key in this node's memory. */
interface LocalCount {
  /** The limit as the store has it. */
  readonly whole: CompiledLimit;
  /** The same, or this node's share of it. */
  readonly local: CompiledLimit;
  readonly state: State;
}

export class ContinuedCounts {
  readonly #node: ProcessNode;
  readonly #circuits: Circuits;
  readonly #countNodes: (policy: Policy) => number;

  /** @param countNodes returns the number of nodes that have a policy. */
  constructor(node: ProcessNode, circuits: Circuits, countNodes: (policy: Policy) => number) {
    this.#node = node;
    this.#circuits = circuits;
    this.#countNodes = countNodes;
  }

  /** Replaces a key's count in memory if the store has reported a newer one. */
  catchUp(part: Part): void {
    const last = countsInMemory(part.policy) ? this.#node.lastCounts.takeNews(part) : undefined;
    if (last === undefined) return;

    // A slow store still answers during an outage. Such an answer may only raise a count, or the node could exceed the
    // limit on its own, and under "share" each answer would hand it a new share of what is left.
    const { key, policy } = part;
    const isLate = last.receivedAt > this.#circuits.answeredAt(part) + 1_000 * policy.timeoutMs;
    const floor = isLate ? this.#read(last.policy, key).map(findFloor) : undefined;

    // The store counts this node's units from their arrival, so in its answer they are younger by a round trip.
    const lagMs = isLate ? (this.#circuits.find(part).diagnosis.roundTripMs ?? 0) : 0;
    const answered = last.spans.map((spans) => shiftSpans(spans, -1_000 * lagMs));
    this.#change(last.policy, key, answered, (count, spans) =>
      replaceUnits(count.local, count.state, divideCount(count, spans)),
    );
    for (const owed of this.#listOwed(part, { withDoubtful: true })) this.apply(owed);
    if (floor !== undefined) this.#change(last.policy, key, floor, raiseTo);
  }

  /** Counts a signed sum in memory. */
  apply({ policy, key, spans, isRefund, isEmpty }: OwedUnits): void {
    if (isEmpty || !countsInMemory(policy)) return;
    this.#change(policy, key, spans, isRefund ? subtractOwed : addOwed);
  }

  /** Like apply(), for the settlement of a reservation that the store has made. */
  applySettlement(difference: OwedUnits): void {
    const { policy, key, spans, isRefund } = difference;
    const last = isRefund ? this.#node.lastCounts.find(difference) : undefined;
    if (last === undefined) {
      this.apply(difference);
      return;
    }

    this.#change(policy, key, spans, (count, refunded) => {
      if (isSliding(count.local)) subtractTakenBy(count, difference.cost, last.receivedAt);
      else subtractOwed(count, refunded);
    });
  }

  /** Returns the sum for a signed cost that memory has just counted. */
  measure(part: Part): OwedUnits {
    const counts = this.#read(part.policy, part.key);
    const ends = counts.map(part.cost < 0 ? findEndOfRefund : findEndOfCharge);
    return OwedUnits.at(part, counts[0]!.state.now, ends);
  }

  /** Returns the store's last answer for a key, plus the units that this node owes. Undefined for an unseen key. */
  findSeenUnits(part: Part): OwedUnits | undefined {
    const { lastCounts, memory } = this.#node;
    const last = lastCounts.find(part);
    const owed = this.#listOwed(part, { withDoubtful: false });
    const isInMemory = memory.keys.findAsStored(part.policy, part.key) !== undefined;
    if (last === undefined && owed.length === 0 && !isInMemory) return undefined;

    // The request of a reset rarely names the key's plan.
    const policy = owed.at(-1)?.policy ?? last?.policy ?? part.policy;
    const now = memory.now();
    const seen = OwedUnits.at({ policy, key: part.key, cost: 0 }, now);
    if (last !== undefined) {
      const spans = last.spans.map((list) =>
        list.map((span) => ({ ...span, at: last.receivedAt })),
      );
      owed.unshift(new OwedUnits({ ...part, policy: last.policy, cost: 0 }, spans));
    }
    for (const sum of owed) {
      if (sum.isRefund) seen.setOff(sum.copyFor(policy), now);
      else seen.add(sum.copyFor(policy), now);
    }

    // A reset leaves the totals of ended periods alone.
    seen.spans = seen.spans.map((list) => list.filter(({ until }) => until > now));
    seen.cost = seen.unitsAt(now);
    return seen;
  }

  #listOwed(part: Part, { withDoubtful }: { withDoubtful: boolean }): OwedUnits[] {
    return this.#node.backlog
      .entriesOf(part)
      .filter((entry) => entry.kind !== "deferred")
      .filter((entry) => !isDoubtful(entry) || (withDoubtful && !entry.isWithdrawn))
      .flatMap(({ parts }) => parts)
      .filter(({ policy, key }) => policy.name === part.policy.name && key === part.key);
  }

  #read(policy: Policy, key: string): LocalCount[] {
    const local = this.#toLocal(policy);
    return listCounts(policy, local, readState(this.#node.memory, local, key));
  }

  /** Visits each limit of a key with its spans. Permits are left as they are. */
  #change(
    policy: Policy,
    key: string,
    spans: KeySpans,
    visit: (count: LocalCount, spans: readonly Span[]) => void,
  ): void {
    const local = this.#toLocal(policy);
    changeState(this.#node.memory, { policy: local, key }, (keyState) => {
      for (const [index, count] of listCounts(policy, local, keyState).entries()) {
        if (!isPermits(count.local)) visit(count, spans[index]!);
      }
    });
  }

  #toLocal(policy: Policy): Policy {
    const isShare = policy.onStoreFailure === "share";
    return isShare ? shareOfPolicy(policy, this.#countNodes(policy)) : policy;
  }
}

/** A share begins with the limits of its policy, in the same order. */
function listCounts(whole: Policy, local: Policy, keyState: State): LocalCount[] {
  return whole.limits.map((limit, index) => ({
    whole: limit,
    local: local.limits[index]!,
    state: stateOfLimit(local.limits, keyState, index),
  }));
}

function addOwed(count: LocalCount, spans: readonly Span[]): void {
  const { local, state } = count;
  chargeSpans(local, state, stretch(spans, slownessOf(count), state.now));
}

function subtractOwed({ local, state }: LocalCount, spans: readonly Span[]): void {
  for (const { units, until } of spans) {
    if (until > state.now) give(local, state, units, TAKEN_LAST);
  }
}

/** Takes the newest units up to a time out of a sliding limit. In place of later ones, they would leave too soon. */
function subtractTakenBy({ local, state }: LocalCount, units: number, time: number): void {
  // A sliding window dates its units only to a step.
  const latest = hasSpans(local) ? time + findStepUs([local]) : time;

  let left = units;
  for (const span of spansOf(local, state).toReversed()) {
    const takenAt = span.until - local.windowUs;
    const given = takenAt <= latest ? Math.min(span.units, left) : 0;
    if (given > 0) give(local, state, given, takenAt);
    left -= given;
  }
}

/** Returns the instant until which the units count that a key has just been charged. */
function findEndOfCharge(count: LocalCount): number {
  const { local, state } = count;
  return state.now + Math.ceil(resetAfterUs(local, state) / slownessOf(count));
}

/** Returns the instant by which all units that a key has used so far have returned by themselves. */
function findEndOfRefund({ whole, local, state }: LocalCount): number {
  const hasPeriods = periodStartOf(local, state) !== undefined;
  return hasPeriods ? windowEnd(local, state) : state.now + whole.windowUs;
}

/**
 * Returns the units that a late answer must leave in a count. An answer has no times for the units of a sliding limit,
 * and keeping the highest of all guesses would deny a steady caller. So only a share of such a limit has a floor.
 */
function findFloor({ whole, local, state }: LocalCount): readonly Span[] {
  return isSliding(local) && local === whole ? [] : spansOf(local, state);
}

function raiseTo({ local, state }: LocalCount, floor: readonly Span[]): void {
  replaceUnits(local, state, maxOfSpans(spansOf(local, state), floor));
}

/** Scales the store's count down to a share, so that the node gets its part of the units that are left. */
function divideCount(count: LocalCount, spans: readonly Span[]): readonly Span[] {
  const { whole, local, state } = count;
  if (local === whole) return spans;

  const wholeState = freshState([whole], state.now);
  chargeSpans(whole, wholeState, spans);
  const used = consumed(whole, wholeState);
  if (used === 0) return [];

  // Like a share itself, the part of the rest is rounded down, but not to 0.
  const left = whole.limit - used;
  const leftOfShare = left > 0 ? Math.max(Math.floor((left * local.limit) / whole.limit), 1) : 0;
  const factor = (local.limit - leftOfShare) / used;

  const scaled = scaleUnits(spans, factor);
  return isBucket(whole) ? stretch(scaled, factor * slownessOf(count), state.now) : scaled;
}

/** Rounds the running total, so that many small spans keep their sum. */
function scaleUnits(spans: readonly Span[], factor: number): Span[] {
  let total = 0;
  return spans.map(({ units, until }) => {
    const before = Math.round(total * factor);
    total += units;
    return { units: Math.round(total * factor) - before, until };
  });
}

/** Multiplies the time that is left of each span. */
function stretch(spans: readonly Span[], factor: number, now: number): Span[] {
  return spans.map(({ units, until }) => ({
    units,
    until: now + Math.round((until - now) * factor),
  }));
}

/** Returns how many times as long units count in memory as in the store: a share of a bucket refills more slowly. */
function slownessOf({ whole, local }: LocalCount): number {
  if (!isBucket(whole) || !isBucket(local)) return 1;
  return (local.periodUs * whole.units) / (local.units * whole.periodUs);
}
