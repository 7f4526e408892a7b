// Connects the counts in a node's memory with those in the shared store. Before the fallback decides, a key's count in
// memory is set to the store's last answer, plus the units that this node still owes. After it has decided, the count
// in memory shows until when the new units count.
//
// For example, the store has last reported 990 of 1,000 units. Under "local", the node then allows 10 more. Under
// "share" with three nodes, it allows 3.

import {
  type CompiledLimit,
  consumed,
  isBucket,
  isPermits,
  resetAfterUs,
  windowEnd,
} from "../../../algorithms/dispatch.ts";
import { maxOfSpans, type Span } from "../../../algorithms/span.ts";
import { chargeSpans, type KeySpans, spansOf } from "../../../algorithms/spans.ts";
import { periodStartOf } from "../../../algorithms/state/holds.ts";
import { freshState } from "../../../algorithms/state/key-state.ts";
import { type State, stateOfLimit } from "../../../algorithms/state/state.ts";
import type { Policy } from "../../../policy/policy.ts";
import { shareOfPolicy } from "../../../policy/shares/node-share.ts";
import type { Part } from "../../../ports/store.ts";
import { changeState, readState, replaceUnits } from "../../../stores/memory/state-access.ts";
import type { Circuits } from "../breaker/circuits.ts";
import type { ProcessNode } from "../nodes/process-node.ts";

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
    const { lastCounts, backlog } = this.#node;
    const last = lastCounts.take(part);
    if (last === undefined) return;

    // The store's answer lacks a refund or a reset that is still to be sent, while the count in memory has it.
    const owed = backlog.findOwedUnits(part);
    if (owed === undefined) return;

    // A slow store still answers during an outage. Such an answer may only raise a count, or each one would hand the
    // node a new share of what is left.
    const { key } = part;
    const healthyUntil = this.#circuits.answeredAt(part) + 1_000 * part.policy.timeoutMs;
    const floor =
      last.receivedAt > healthyUntil
        ? this.#read(last.policy, key).map(({ local, state }) => spansOf(local, state))
        : undefined;

    this.#change(last.policy, key, last.spans, (count, spans) =>
      replaceUnits(count.local, count.state, divideCount(count, spans)),
    );
    for (const { policy, spans } of owed) this.#change(policy, key, spans, addOwed);
    if (floor !== undefined) this.#change(last.policy, key, floor, raiseTo);
  }

  /** Returns, by limit, the instant until which the units count that a key has just been charged in memory. */
  findEndsOfCharge({ policy, key }: Part): number[] {
    return this.#read(policy, key).map((count) => {
      const { local, state } = count;
      return state.now + Math.ceil(resetAfterUs(local, state) / slownessOf(count));
    });
  }

  /** Returns, by limit, the instant by which all units that a key has used so far have returned by themselves. */
  findEndsOfRefund({ policy, key }: Part): number[] {
    return this.#read(policy, key).map(({ whole, local, state }) => {
      const hasPeriods = periodStartOf(local, state) !== undefined;
      return hasPeriods ? windowEnd(local, state) : state.now + whole.windowUs;
    });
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
