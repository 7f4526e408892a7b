// Rolls back a call that was charged in some stores or Redis Cluster slots, but was denied or failed in another.
//
// A part is one counter of the call, and a group is the parts in one such place. For each part that it has charged, a
// store has returned a receipt, with which exactly those units can be given back.

import { type Decision, denialTtlUs, isCounted, withCrossed } from "../../decisions/decision.ts";
import { type Crossing, stillReached } from "../../policy/crossings.ts";
import { MAX_ID_LENGTH } from "../../policy/request.ts";
import { denies } from "../../ports/parts.ts";
import type { CallPart, Command, Group, Outcome, TakeOptions } from "../../ports/store.ts";

/** A group with the answer of its store. */
export interface TakenGroup {
  readonly parts: Group;
  readonly outcome: Outcome;
}

interface Rollback extends TakeOptions {
  /** How long a retry under the call's id must be denied. */
  readonly deniedUs: number;
}

/** The thresholds that a part has crossed, and that are still reached after its refund. */
interface StandingCrossings {
  readonly part: CallPart;
  readonly crossed: readonly Crossing[];
}

/**
 * Gives back units and permits. If a store fails, its units stay taken.
 * @returns the corrected decisions. A part whose numbers are out of date has none.
 */
export async function undoGroups(
  allParts: Group,
  groups: readonly TakenGroup[],
  options: TakeOptions,
): Promise<Map<CallPart, Decision>> {
  const denialTtls = allParts.map(({ decision }) => denialTtlUs(decision?.retryAfterMs ?? null));
  const rollback = { ...options, deniedUs: Math.max(...denialTtls) };

  // Each function sends its command at once, so a store receives them in this order.
  const steps = groups.flatMap((group) => [
    requeueWaiter(group, rollback),
    ...group.parts.map((_, index) => refund(group, index, rollback)),
    releasePermit(group, rollback),
  ]);
  const results = await Promise.allSettled(steps);

  const standing = results.flatMap((result) =>
    result.status === "fulfilled" && result.value ? [result.value] : [],
  );
  return correctDecisions(allParts, groups, standing);
}

/**
 * A successful take has ended the positions of a waiting job in this group's queues. To get them again before the units
 * are back, we ask for a cost that is never allowed.
 */
async function requeueWaiter({ parts, outcome }: TakenGroup, { waiter }: Rollback): Promise<void> {
  const impossibleParts = parts
    .filter(({ policy, keepUs }) => keepUs && Number.isFinite(policy.maxCost))
    .map((part) => ({ ...part, cost: part.policy.maxCost + 1 }));

  if (outcome.done && impossibleParts.length > 0) {
    await parts[0]!.store.run({ kind: "take", parts: impossibleParts, waiter });
  }
}

async function refund(
  { parts, outcome }: TakenGroup,
  index: number,
  { record, deniedUs }: Rollback,
): Promise<StandingCrossings | undefined> {
  const part = parts[index]!;
  const receipt = outcome.receipts[index];
  if (receipt === undefined) return undefined;

  let give: Command = { kind: "give", part, takenAt: outcome.at, receipt };
  if (record !== undefined) {
    // The take's id must now answer with a denial. Otherwise a retry could be allowed without a charge, because the
    // group that denied may have no record of it.
    const undoes = { first: parts[0]!, id: record.id, deniedUs, ttlUs: record.ttlUs };
    // The refund has an idempotency key of its own. The padding makes it longer than any id of a caller.
    const id = `${"back".padEnd(MAX_ID_LENGTH)}${outcome.at} ${part.policy.name} ${record.id}`;
    give = { ...give, undoes, record: { ...record, id } };
  }

  const { levels } = await part.store.run(give);
  if (levels === undefined) return undefined;

  // Other calls may have added units meanwhile. A threshold that we crossed then stays reached, and only we report it.
  return { part, crossed: stillReached(part.decision?.crossed ?? [], part.policy, levels[0]!) };
}

async function releasePermit({ parts, outcome }: TakenGroup, { permit }: Rollback): Promise<void> {
  const isHeld = parts.some(({ policy }, index) => policy.hasPermits && outcome.receipts[index]);
  if (isHeld && permit !== undefined) {
    await parts[0]!.store.run({ kind: "settle", parts, id: permit });
  }
}

function correctDecisions(
  allParts: Group,
  groups: readonly TakenGroup[],
  standing: readonly StandingCrossings[],
): Map<CallPart, Decision> {
  const afterRefund = new Map(standing.map(({ part, crossed }) => [part, crossed]));
  const crossed = allParts.flatMap((part) => afterRefund.get(part) ?? part.decision?.crossed ?? []);

  // Thresholds that stay crossed must still be reported, once: the first denial gets them all.
  const stale = findStaleParts(groups);
  const current = allParts.filter((part) => !stale.has(part));
  const firstDenied = current.find(denies);

  const corrected = new Map<CallPart, Decision>();
  for (const part of current) {
    if (part.decision === undefined) continue;
    corrected.set(part, withCrossed(part.decision, part === firstDenied ? crossed : []));
  }
  return corrected;
}

/** Only the groups that denied still have true numbers. A degraded decision stays too, because it shows an outage. */
function findStaleParts(groups: readonly TakenGroup[]): Set<CallPart> {
  const denying = groups.filter(({ parts }) => parts.some(denies));

  // A group may only repeat the denial that an earlier rollback has recorded. It then has no list of receipts, and a
  // new denial is preferred.
  const newlyDenying = denying.filter(({ outcome }) => outcome.receipts.length > 0);
  const current = new Set(newlyDenying.length > 0 ? newlyDenying : denying);

  const others = groups.filter((group) => !current.has(group)).flatMap(({ parts }) => parts);
  return new Set(others.filter(({ decision }) => !isDegraded(decision)));
}

function isDegraded(decision: Decision | undefined): boolean {
  return decision !== undefined && (decision.source === "fallback" || !isCounted(decision));
}
