// Reads the counters of a key from its store. A key has one counter for each unit, such as requests and tokens.
//
// Counts make sense only under the right limits, but a caller often knows only the key, and not its plan. So each
// counter remembers the "choice" of its last check: the plan or limits of that request, and its grants. We fill in what
// the caller has left out from that record, and read the key again.

import { readChosenGrants, readChosenLimits } from "../../policy/stored-choice.ts";
import type { CallPart, PartUsage } from "../../ports/store.ts";
import { createParts, type PartList } from "../requests/parts.ts";
import { hasChoice } from "../requests/target.ts";

/** What the store knows about one counter. */
export interface CounterReading extends PartUsage {
  /** The policy with the unit, such as "chat/tokens". */
  readonly name: string;
  readonly isBlocked: boolean;
}

interface KeyReading {
  /** The request under whose limits the key was read: the caller's, or a copy with the remembered choice. */
  readonly list: PartList;
  readonly counters: readonly CounterReading[];
}

/**
 * For example, a policy counts requests, and its plan "pro" counts only tokens. A key of that plan takes three reads:
 *
 * 1. Its requests, which are unused and remember nothing.
 * 2. The other units of the policy. Its tokens remember "pro".
 * 3. The limits of "pro", which are the result.
 *
 * @param list the counters of a single request.
 */
export async function readKey(list: PartList): Promise<KeyReading> {
  const resolved = list.firstRequest;
  const counters = await readCounters(resolved.parts);
  const { request } = resolved;
  if (hasChoice(request) && request.grants !== undefined) return { list, counters };

  const remembered = await readUnderRememberedChoice(list, counters);
  if (remembered !== undefined) return remembered;
  if (hasChoice(request) || counters.some(isInUse)) return { list, counters };

  // The key seems unused. But its plan may count only in units that the policy's own limits lack.
  const ofOtherUnits = await readCounters(list.listOtherUnits(resolved));
  return (await readUnderRememberedChoice(list, ofOtherUnits)) ?? { list, counters };
}

/**
 * Reads the key under the first choice that one of these counters remembers, if any.
 *
 * Stores delete an expired counter, and its choice, at different moments. So that they all give the same answer, we
 * ignore the choice of a counter that has nothing left to show. If the caller names the plan, only grants are added,
 * and those end by themselves.
 */
async function readUnderRememberedChoice(
  requested: PartList,
  candidates: readonly CounterReading[],
): Promise<KeyReading | undefined> {
  for (const candidate of candidates) {
    const list = withChoice(requested, candidate.chosen);
    if (list === undefined) continue;

    const counters = await readCounters(list.parts);
    const underChoice = counters.find(({ name }) => name === candidate.name);

    // The count may show under either limits. After an upgrade, only that under the policy's own may be left.
    const hasCountToShow =
      hasAnyCount(candidate) || (underChoice !== undefined && hasAnyCount(underChoice));
    if (hasCountToShow || candidate.isBlocked || hasChoice(requested.firstRequest.request))
      return { list, counters };
  }
  return undefined;
}

/** Returns the request with the fields that it lacks and a record has. Undefined if there are no such fields. */
function withChoice({ context, firstRequest }: PartList, choice: string): PartList | undefined {
  if (choice === "") return undefined;

  const { request, entry, key } = firstRequest;
  const owner = { policy: entry.name, key };
  try {
    const addedLimits = hasChoice(request) ? {} : readChosenLimits(choice);
    const addedGrants = request.grants
      ? []
      : readChosenGrants(choice, owner, context.entries.clock.now());
    if (!hasChoice(addedLimits) && addedGrants.length === 0) return undefined;

    const grants = request.grants ?? addedGrants;
    return createParts(context, { ...request, ...addedLimits, grants }, { withFixed: true });
  } catch {
    // The plan has been removed, the limits no longer fit the policy, or the record is damaged.
    return undefined;
  }
}

function readCounters(parts: readonly CallPart[]): Promise<CounterReading[]> {
  return Promise.all(parts.map(readCounter));
}

async function readCounter({ store, policy, key }: CallPart): Promise<CounterReading> {
  const { usage, decision } = await store.run({ kind: "usage", part: { policy, key, cost: 0 } });

  // Only a block denies a cost of 0.
  return { ...usage!, name: policy.name, isBlocked: !decision.allowed };
}

function isInUse({ limits }: CounterReading): boolean {
  return limits.some(({ used, held }) => used + held > 0);
}

/** Whether a counter is in use, or has the total of its previous period, which the option `keepPrevious` keeps. */
export function hasAnyCount(counter: CounterReading): boolean {
  return isInUse(counter) || counter.limits.some(({ previous }) => previous);
}
