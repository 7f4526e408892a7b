// While a store is slower than the timeout, each node decides by itself, so together they can exceed a limit. The store
// then takes their units only as far as the limit has room. A node *carries over* the rest: it sends these units again
// later, and denies their key until the store has taken them. So a flood repays its excess, on any number of nodes.
//
// For example, a bucket has 1 unit left, and three nodes each allow a request. The store takes the first. The other two
// nodes deny the key until the bucket has refilled, and has taken their units too.

import { type CompiledLimit, isBucket } from "../../../algorithms/dispatch.ts";
import type { Span } from "../../../algorithms/span.ts";
import { onlyPaces } from "../../../algorithms/spans.ts";
import { levelOfSpan } from "../../../algorithms/token-bucket/arithmetic.ts";
import { MINUTE_US } from "../../../platform/time-units.ts";
import type { Policy } from "../../../policy/policy.ts";
import { OwedUnits } from "../../../ports/owed-units.ts";
import type { Outcome, Part, TakeCommand } from "../../../ports/store.ts";
import type { Backlog } from "./backlog.ts";
import { type Charge, type Entry, isCarried, type Sender } from "./entries.ts";

/** Under "share", the nodes cannot exceed a limit together, and a shadow policy denies nothing. */
export function carriesOver({ onStoreFailure, shadow, limits }: Policy): boolean {
  return onStoreFailure === "local" && !shadow && limits.some(onlyPaces);
}

interface AnsweredCharge {
  readonly command: TakeCommand;
  readonly outcome: Outcome;
  readonly sender: Sender;
}

/** Adds the units of a charge to the backlog again if the store had no room for them. */
export function carryOver(backlog: Backlog, answered: AnsweredCharge, now: number): void {
  for (const [index, part] of answered.command.parts.entries()) {
    const units = findRest(answered, index);
    if (!units.some(Boolean)) continue;

    // One entry is enough for a key.
    const waiting = backlog.entriesOf(part).find((entry) => canJoin(entry, part));
    if (waiting !== undefined) {
      backlog.remove(waiting);
      for (const [limit, [span]] of waiting.parts[0]!.spans.entries())
        units[limit]! += span?.units ?? 0;
    }
    backlog.add(createCarried(part, units, answered.sender, now));
  }
}

/** Returns for each limit of a part how many of its units the store has left out for lack of room. */
function findRest({ command, outcome }: AnsweredCharge, index: number): number[] {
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

function canJoin(entry: Entry, { policy }: Part): boolean {
  const isUnsent = entry.resendUntil === undefined;
  return isCarried(entry) && isUnsent && entry.parts[0]!.policy.identity === policy.identity;
}

function createCarried(
  { policy, key }: Part,
  units: number[],
  sender: Sender,
  now: number,
): Charge {
  // How long each limit needs to make room for its units. One attempt can place one limit's worth at most.
  const refillsUs = policy.limits.map(({ limit, windowUs }, index) =>
    Math.ceil((windowUs * units[index]!) / Math.max(limit, 1)),
  );
  const waitUs = Math.max(
    ...refillsUs.map((us, index) => Math.min(us, policy.limits[index]!.windowUs)),
  );

  // A limit counts a span that ends so late from the moment at which it arrives.
  const spans = policy.limits.map(({ windowUs }, index) => {
    const until = now + waitUs + MINUTE_US + Math.max(refillsUs[index]!, windowUs);
    return [{ units: units[index]!, until, at: now }];
  });
  const owed = new OwedUnits({ policy, key, cost: Math.max(...units) }, spans);
  return {
    kind: "charge",
    sender,
    parts: [owed],
    since: now,
    isRoutine: true,
    dueAt: now + waitUs,
  };
}
