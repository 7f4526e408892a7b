// Reads the counters of a key from its store. A key has one counter for each unit, such as requests and tokens.
//
// Counts make sense only under the right limits, but a caller often knows only the key, and not its plan. So each
// counter remembers the "choice" of its last check: the plan or limits of that request, its grants and its billing day.
// We fill in what the caller has left out from that record, and read the key again.

import { splitChoice } from "../../algorithms/state/choice.ts";
import type { LimitChoice } from "../../policy/request.ts";
import { readChosenGrants, readChosenLimits } from "../../policy/stored-choice.ts";
import { type Awaitable, andThen, awaitAll } from "../../ports/awaitable.ts";
import type { CallPart, PartUsage } from "../../ports/store.ts";
import { createParts, type PartList } from "../requests/parts.ts";
import { hasChoice } from "../requests/target.ts";

/** What the store knows about one counter. */
export interface CounterReading extends PartUsage {
  /** The policy with the unit, such as "chat/tokens". */
  readonly name: string;
  readonly policy: CallPart["policy"];
  readonly isBlocked: boolean;
  /** When it was read, in microseconds of the store's clock. */
  readonly at: number;
}

export interface KeyReading {
  /** The request under whose limits the key was read: the caller's, or a copy with the remembered choice. */
  readonly list: PartList;
  readonly counters: readonly CounterReading[];
}

/** @param list the counters of a single request. */
export async function readKey(list: PartList): Promise<KeyReading> {
  const reading = await readUnderLastLimits(list);
  const record = findRecordOfGrants(reading);
  return record === "" ? reading : addRememberedFields(reading, record);
}

/**
 * For example, a policy counts requests, and its plan "pro" counts only tokens. A key of that plan takes three reads:
 *
 * 1. Its requests, which are unused and remember nothing.
 * 2. The other units of the policy. Its tokens remember "pro".
 * 3. The limits of "pro", which are the result.
 */
async function readUnderLastLimits(list: PartList): Promise<KeyReading> {
  const resolved = list.firstRequest;
  const counters = await readCounters(resolved.parts);
  if (hasChoice(resolved.request)) return { list, counters };

  const hasRecord = counters.some(({ chosen }) => chosen !== "");
  const remembered = hasRecord ? await readUnderRememberedLimits(list, counters) : undefined;
  if (remembered !== undefined) return remembered;
  if (counters.some(isInUse)) return { list, counters };

  // The key seems unused. But its plan may count only in units that the policy's own limits lack.
  const ofOtherUnits = await readCounters(list.listOtherUnits(resolved));
  return (await readUnderRememberedLimits(list, ofOtherUnits)) ?? { list, counters };
}

/**
 * Reads the key under the first plan or limits that one of these counters remembers, if any.
 *
 * Stores delete an expired counter, and its choice, at different moments. So that they all give the same answer, we
 * ignore the choice of a counter that has nothing left to show: no count and no block.
 */
async function readUnderRememberedLimits(
  requested: PartList,
  candidates: readonly CounterReading[],
): Promise<KeyReading | undefined> {
  for (const candidate of candidates) {
    const list = withFields(requested, () => {
      const chosen = readChosenLimits(candidate.chosen);
      return hasChoice(chosen) ? chosen : undefined;
    });
    if (list === undefined) continue;

    const counters = await readCounters(list.parts);
    const underChoice = counters.find(({ name }) => name === candidate.name);

    // The count may show under either limits. After an upgrade, only that under the policy's own may be left.
    const hasCountToShow =
      hasAnyCount(candidate) || (underChoice !== undefined && hasAnyCount(underChoice));
    if (hasCountToShow || candidate.isBlocked) return { list, counters };
  }
  return undefined;
}

/** Reads the key again with the grants and the billing day of its last check, unless the caller has passed them. */
async function addRememberedFields(reading: KeyReading, record: string): Promise<KeyReading> {
  const { request, entry, key } = reading.list.firstRequest;
  const list = withFields(reading.list, () => {
    const owner = { policy: entry.name, key };
    const grants = request.grants === undefined ? readChosenGrants(record, owner) : [];
    const billingDay = request.billingDay === undefined ? splitChoice(record).billingDay : "";
    if (grants.length === 0 && billingDay === "") return undefined;
    return { ...(grants.length > 0 && { grants }), ...(billingDay !== "" && { billingDay }) };
  });
  return list === undefined ? reading : { list, counters: await readCounters(list.parts) };
}

/**
 * A check leaves all its grants in each counter that it charges, so the others may still have a cancelled one. That is
 * why the first counter with a count decides, even if its record is empty.
 */
function findRecordOfGrants({ list, counters }: KeyReading): string {
  const counted = counters.find(hasAnyCount);
  if (counted !== undefined) return counted.chosen;

  // Grants outlast a change to a plan in which the key has no count yet.
  const hasPlan = hasChoice(list.firstRequest.request);
  const recorded = counters.find(
    ({ chosen, isBlocked }) => chosen !== "" && (hasPlan || isBlocked),
  );
  return recorded?.chosen ?? "";
}

/** Returns the same request with fields from a record. Undefined if there are none, or if they are not valid. */
function withFields(
  { context, firstRequest }: PartList,
  readFields: () => LimitChoice | undefined,
): PartList | undefined {
  try {
    const fields = readFields();
    if (fields === undefined) return undefined;
    return createParts(context, { ...firstRequest.request, ...fields }, { withFixed: true });
  } catch {
    // The plan has been removed, the limits no longer fit the policy, or the record is damaged.
    return undefined;
  }
}

export function readCounters(parts: readonly CallPart[]): Awaitable<CounterReading[]> {
  return awaitAll(parts.map(readCounter));
}

function readCounter({ store, policy, key }: CallPart): Awaitable<CounterReading> {
  const answer = store.run({ kind: "usage", part: { policy, key, cost: 0 } });
  // Only a block denies a cost of 0.
  return andThen(answer, ({ usage, decision, at }) => {
    return { ...usage!, name: policy.name, policy, isBlocked: !decision.allowed, at };
  });
}

function isInUse({ limits }: CounterReading): boolean {
  return limits.some(({ used, held }) => used + held > 0);
}

/** Whether a counter is in use, or has the total of its previous period, which the option `keepPrevious` keeps. */
export function hasAnyCount(counter: CounterReading): boolean {
  return isInUse(counter) || counter.limits.some(({ previous }) => previous);
}
