// The units that a node has served to one key during an outage, and owes to the shared store.
//
// Each limit keeps them as spans, which expire as they would in the store. For example, a policy allows 10 a second and
// 1,000 a month, and 400 requests are served in five minutes. The month is owed 400 units, the second 10 at most.

import { type CompiledLimit, isBucket, isPermits } from "../../../algorithms/dispatch.ts";
import type { Span } from "../../../algorithms/span.ts";
import { levelOfSpan } from "../../../algorithms/token-bucket/arithmetic.ts";
import type { Policy } from "../../../policy/policy.ts";
import type { Part } from "../../../ports/store.ts";

/** Units whose ends are less than this share of a window apart join one span. That bounds the spans of a log. */
const JOINED_SHARE = 1 / 20;

/** Sizes in memory, as measured: of the object, of the list for one limit, and of a span. */
const OWED_BYTES = 110;
const LIST_BYTES = 48;
const SPAN_BYTES = 64;

export class OwedUnits implements Part {
  readonly policy: Policy;
  readonly key: string;
  /** All units, including those that no longer count. */
  cost: number;
  /** By limit, in the order of their ends. */
  spans: readonly (readonly Span[])[];

  /** @param ends by limit, the instant until which the cost counts. */
  constructor({ policy, key, cost }: Part, ends: readonly number[]) {
    this.policy = policy;
    this.key = key;
    this.cost = cost;
    this.spans = policy.limits.map((limit, index) =>
      cost === 0 || isPermits(limit) ? [] : [{ units: cost, until: ends[index]! }],
    );
  }

  get bytes(): number {
    const spanBytes = this.spans.reduce(
      (sum, list) => sum + LIST_BYTES + SPAN_BYTES * list.length,
      0,
    );
    return OWED_BYTES + spanBytes;
  }

  /** The instant from which the store has no use for any of the units. */
  get lastsUntil(): number {
    const ends = this.policy.limits.flatMap((limit, index) =>
      this.spans[index]!.map((span) => endOf(limit, span)),
    );
    return Math.max(0, ...ends);
  }

  /** Returns the units that still count under the limit that has most. */
  unitsAt(now: number): number {
    const sums = this.policy.limits.map((limit, index) =>
      dropExpired(limit, this.spans[index]!, now).reduce((sum, { units }) => sum + units, 0),
    );
    return Math.max(...sums);
  }

  /** Adds units of the same policy and key. */
  add(other: OwedUnits, now: number): void {
    this.cost += other.cost;
    this.spans = this.policy.limits.map((limit, index) =>
      other.spans[index]!.reduce(
        (spans, span) => join(limit, spans, span),
        dropExpired(limit, this.spans[index]!, now),
      ),
    );
  }

  /** Removes the units that were added last, as a refund does in the store. */
  subtract(units: number, now: number): void {
    this.cost -= units;
    this.spans = this.policy.limits.map((limit, index) =>
      removeNewest(limit, this.spans[index]!, units, now),
    );
  }
}

/** With `keepPrevious`, the store reports the total of a period throughout the next one. */
function endOf({ keepsPrevious, windowUs }: CompiledLimit, { until }: Span): number {
  return keepsPrevious ? until + windowUs : until;
}

function dropExpired(limit: CompiledLimit, spans: readonly Span[], now: number): readonly Span[] {
  const lasting = spans.filter((span) => endOf(limit, span) > now);
  if (!isBucket(limit)) return lasting;
  return lasting.map((span) => ({ ...span, units: Math.ceil(levelOfSpan(limit, span, now)) }));
}

function join(limit: CompiledLimit, spans: readonly Span[], added: Span): readonly Span[] {
  // A bucket regains its units one after another, so one span describes them all.
  const isNear = ({ until }: Span) => Math.abs(until - added.until) < JOINED_SHARE * limit.windowUs;
  const index = spans.findLastIndex((span) => isBucket(limit) || isNear(span));
  const known = spans[index];
  if (known === undefined) return [...spans, added].sort((a, b) => a.until - b.until);

  const until = isBucket(limit) ? Math.max(known.until, added.until) : known.until;
  return spans.with(index, { units: known.units + added.units, until });
}

function removeNewest(
  limit: CompiledLimit,
  spans: readonly Span[],
  units: number,
  now: number,
): readonly Span[] {
  // A leaky bucket takes nothing back.
  if (limit.algorithm === "leaky-bucket") return spans;

  let left = units;
  const kept: Span[] = [];
  for (const span of spans.toReversed()) {
    const removed = span.until > now ? Math.min(left, span.units) : 0;
    left -= removed;

    const refillUs = isBucket(limit) ? Math.floor((removed * limit.periodUs) / limit.units) : 0;
    if (removed < span.units)
      kept.unshift({ units: span.units - removed, until: span.until - refillUs });
  }
  return kept;
}
