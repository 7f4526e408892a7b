// Undoes the groups that a denied or failed list has taken. ports/store.ts defines receipts, records and waiters.

import { type Decision, denialTtlUs, isCounted, withCrossed } from "../../decisions/decision.ts";
import { stillReached } from "../../policy/crossings.ts";
import { MAX_ID_LENGTH } from "../../policy/request.ts";
import { denies } from "../../ports/parts.ts";
import type { Command, Group, Outcome, TakeOptions } from "../../ports/store.ts";

/** A group with the answer of its store. */
export interface TakenGroup {
  readonly parts: Group;
  readonly outcome: Outcome;
}

/** Gives back units and permits, and corrects the decisions. If a store fails, its units stay taken. */
export async function undoGroups(
  whole: Group,
  groups: readonly TakenGroup[],
  options: TakeOptions,
): Promise<void> {
  const deniedUs = Math.max(
    ...whole.map(({ decision }) => denialTtlUs(decision?.retryAfterMs ?? null)),
  );
  // Each function sends its command at once, so a store receives them in this order.
  await Promise.allSettled(
    groups.flatMap((group) => [
      requeueWaiter(group, options),
      ...group.parts.map((_, index) => refund(group, index, options, deniedUs)),
      releasePermit(group, options),
    ]),
  );
  correctDecisions(whole, groups);
}

function correctDecisions(whole: Group, groups: readonly TakenGroup[]): void {
  // Thresholds that stay crossed must still be reported, once: the first denial gets them.
  const crossed = whole.flatMap(({ decision }) => decision?.crossed ?? []);
  dropStaleDecisions(groups);
  const firstDenied = whole.find(denies);
  for (const part of whole)
    part.decision &&= withCrossed(part.decision, part === firstDenied ? crossed : []);
}

/** The take has ended the waiter's positions. A cost that is never allowed takes them again, before a unit is back. */
async function requeueWaiter({ parts, outcome }: TakenGroup, { waiter }: TakeOptions) {
  const queued = parts
    .filter(({ policy, keepUs }) => keepUs && Number.isFinite(policy.maxCost))
    .map((part) => ({ ...part, cost: part.policy.maxCost + 1 }));
  if (outcome.done && queued.length > 0)
    await parts[0]!.store.run({ kind: "take", parts: queued, waiter });
}

async function refund(
  { parts, outcome }: TakenGroup,
  index: number,
  { record }: TakeOptions,
  deniedUs: number,
) {
  const part = parts[index]!;
  const receipt = outcome.receipts[index];
  if (receipt === undefined) return;
  let give: Command = { kind: "give", part, takenAt: outcome.at, receipt };
  if (record !== undefined) {
    // The take's id must now answer a denial. Otherwise a repeated call could be allowed without a charge, because
    // the group that denied may have no record of it.
    const undoes = { first: parts[0]!, id: record.id, deniedUs, ttlUs: record.ttlUs };
    // Under this id, the units go back only once. It is longer than any id of a caller.
    const id = `${"back".padEnd(MAX_ID_LENGTH)}${outcome.at} ${part.policy.name} ${record.id}`;
    give = { ...give, undoes, record: { ...record, id } };
  }
  const { levels } = await part.store.run(give);
  if (levels === undefined) return;
  // Other calls may have added units meanwhile. The crossing then stands, and none of them has reported it.
  const crossed = stillReached(part.decision!.crossed ?? [], part.policy, levels[0]!);
  part.decision = withCrossed(part.decision!, crossed);
}

async function releasePermit({ parts, outcome }: TakenGroup, { permit }: TakeOptions) {
  const isHeld = parts.some(({ policy }, index) => policy.hasPermits && outcome.receipts[index]);
  if (isHeld && permit !== undefined)
    await parts[0]!.store.run({ kind: "settle", parts, id: permit });
}

/**
 * Keeps only the decisions of the groups that denied, and degraded ones: the numbers of the other groups are out of
 * date. A new denial goes before one that repeats the record of an undone call.
 */
function dropStaleDecisions(groups: readonly TakenGroup[]): void {
  const denying = groups.filter(({ parts }) => parts.some(denies));
  // A repeated denial has no receipts.
  const anew = denying.filter(({ outcome }) => outcome.receipts.length > 0);
  const kept = new Set(anew.length > 0 ? anew : denying);
  for (const { parts } of groups.filter((group) => !kept.has(group)))
    for (const part of parts) if (!isDegraded(part.decision)) part.decision = undefined;
}

function isDegraded(decision: Decision | undefined): boolean {
  return decision !== undefined && (decision.source === "fallback" || !isCounted(decision));
}
