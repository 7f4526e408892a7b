// While a store is slower than the timeout, each node decides by itself, so together they can exceed a limit. The store
// then takes their units only as far as the limit has room. A node *defers* the rest: it sends these units again later,
// and denies their key until the store has taken them. So a flood repays its excess, on any number of nodes.
//
// For example, a bucket has 1 unit left, and three nodes each allow a request. The store takes the first. The other two
// nodes deny the key until the bucket has refilled, and has taken their units too.

import { type CompiledLimit, isBucket } from "../../../algorithms/dispatch.ts";
import type { Span } from "../../../algorithms/span.ts";
import { onlyPaces } from "../../../algorithms/spans.ts";
import { levelOfSpan } from "../../../algorithms/token-bucket/arithmetic.ts";
import { HOUR_US, MINUTE_US } from "../../../platform/time-units.ts";
import type { Policy } from "../../../policy/policy.ts";
import { MAX_TIMEOUT_MS } from "../../../policy/policy-settings.ts";
import { OwedUnits } from "../../../ports/owed-units.ts";
import { nameOfPart } from "../../../ports/parts.ts";
import type { Outcome, Part, TakeCommand } from "../../../ports/store.ts";
import type { Backlog } from "./backlog.ts";
import { type DeferredCharge, type Entry, isUnsent } from "./entries.ts";

/** Units that have found no room after this time are forgiven. */
const MAX_DEFERRAL_US = HOUR_US;

/** Under "share", the nodes cannot exceed a limit together, and a shadow policy denies nothing. */
export function defersExcess({ onStoreFailure, shadow, limits }: Policy): boolean {
  return onStoreFailure === "local" && !shadow && limits.some(onlyPaces);
}

interface AnsweredCharge {
  readonly entry: Entry;
  readonly command: TakeCommand;
  readonly outcome: Outcome;
}

/** Adds the units of a charge to the backlog again if the store had no room for them. */
export function deferExcess(backlog: Backlog, answered: AnsweredCharge, now: number): void {
  const { entry, command } = answered;
  if (now - entry.since > MAX_DEFERRAL_US) return;

  for (const [index, part] of command.parts.entries()) {
    const excess = findExcess(answered, index);
    if (!excess.some(Boolean)) continue;

    // One entry is enough for a key.
    const waiting = listDeferred(backlog, part).find(isUnsent);
    const earlier = waiting?.parts[0]?.copyFor(part.policy).spans;
    if (waiting !== undefined) backlog.remove(waiting);

    const units = part.policy.limits.map((limit, position) => {
      const sum = excess[position]! + (earlier?.[position]?.[0]?.units ?? 0);
      return Math.min(sum, maxExcessOf(limit));
    });
    const since = Math.min(entry.since, waiting?.since ?? now);
    backlog.add({ ...scheduleUnits(part, units, now), sender: entry.sender, since });

    // The request may have been refunded or settled while its charge was on the way.
    const owed = backlog.entriesOf(part).flatMap(({ parts }) => parts);
    setOffDeferred(
      backlog,
      owed.filter((sum) => nameOfPart(sum) === nameOfPart(part)),
      now,
    );
  }
}

/**
 * Reduces the deferred units of their keys by the refunds among these sums. An entry that was sent must not change,
 * because the store may have it.
 */
export function setOffDeferred(backlog: Backlog, sums: readonly OwedUnits[], now: number): void {
  for (const refund of sums.filter(({ isRefund }) => isRefund)) {
    for (const deferred of listDeferred(backlog, refund).filter(isUnsent)) {
      const owed = deferred.parts[0]!;
      backlog.update(deferred, () => owed.setOff(refund.copyFor(owed.policy), now));
      if (owed.isEmpty) backlog.remove(deferred);
    }
  }
}

/** Returns the deferred units that a request must wait for. It drops those of other limits, such as a former plan. */
export function findDeferred(backlog: Backlog, part: Part): DeferredCharge | undefined {
  for (const deferred of listDeferred(backlog, part)) {
    if (deferred.parts[0]!.policy.identity === part.policy.identity) return deferred;
    backlog.remove(deferred);
  }
  return undefined;
}

function listDeferred(backlog: Backlog, part: Part): DeferredCharge[] {
  return backlog.entriesOf(part).filter((entry) => entry.kind === "deferred");
}

/** Returns for each limit of a part how many of its units the store has left out for lack of room. */
function findExcess({ command, outcome }: AnsweredCharge, index: number): number[] {
  const { spans, now } = command.served!;
  const { policy } = command.parts[index]!;
  const taken = outcome.receipts[index]?.units;
  // If the key has room left, the missing units have only expired on their way.
  if (taken === undefined || outcome.decisions[index]?.remaining !== 0) return [];

  return policy.limits.map((limit, position) => {
    const sent = countLasting(limit, spans[index]![position]!, now);
    return onlyPaces(limit) ? Math.max(sent - taken[position]!, 0) : 0;
  });
}

function countLasting(limit: CompiledLimit, spans: readonly Span[], now: number): number {
  const unitsOf = (span: Span) => {
    if (isBucket(limit)) return Math.ceil(levelOfSpan(limit, span, now));
    return span.until > now ? span.units : 0;
  };
  return spans.reduce((sum, span) => sum + unitsOf(span), 0);
}

/** The most that a node can allow before an answer arrives. More, as from `chargeDenied`, would lock a key out. */
function maxExcessOf({ limit, windowUs }: CompiledLimit): number {
  return limit + Math.floor((limit * 1_000 * MAX_TIMEOUT_MS) / windowUs);
}

/** @param units for each limit. */
function scheduleUnits({ policy, key }: Part, units: readonly number[], now: number) {
  const { limits } = policy;
  // How long each limit needs to make room for its units. One attempt can place one limit's worth at most.
  const refillsUs = limits.map(({ limit, windowUs }, index) =>
    Math.ceil((windowUs * units[index]!) / Math.max(limit, 1)),
  );
  const dueAt =
    now + Math.max(...refillsUs.map((us, index) => Math.min(us, limits[index]!.windowUs)));

  // A limit counts a span that ends so late from the moment at which it arrives.
  const spans = limits.map(({ windowUs }, index) => {
    const until = dueAt + MINUTE_US + Math.max(refillsUs[index]!, windowUs);
    return [{ units: units[index]!, until, at: now }];
  });
  const owed = new OwedUnits({ policy, key, cost: Math.max(...units) }, spans);
  return { kind: "deferred", parts: [owed], isRoutine: true, dueAt } as const;
}
