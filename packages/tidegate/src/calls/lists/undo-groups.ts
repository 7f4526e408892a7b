// Rolls back a call that was charged in some stores or Redis Cluster slots, but was denied or failed in another.
//
// A part is one counter of the call, and a group is the parts in one such place. A successful take has up to three
// effects in a group, and each has its own way back:
//
//   it removes a waiting job's position in the queue   →  restorePosition()
//   it charges units, and returns a receipt for them   →  refund()
//   it grants the permit of a concurrency limit        →  releasePermit()

import { type Decision, denialTtlUs } from "../../decisions/decision.ts";
import { stillReached } from "../../policy/crossings.ts";
import { MAX_ID_LENGTH } from "../../policy/request.ts";
import type { CallPart, Command, Group, Outcome, TakeOptions } from "../../ports/store.ts";
import { correctDecisions, type StandingCrossings } from "./correct-decisions.ts";
import type { AnsweredGroup } from "./groups.ts";

interface Rollback extends TakeOptions {
  /** How long a retry under the call's id must be denied. */
  readonly deniedUs: number;
}

/**
 * Gives back units and permits. If a store fails, its units stay taken.
 * @returns the corrected decisions. A part whose numbers are out of date has none.
 */
export async function undoGroups(
  allParts: Group,
  groups: readonly AnsweredGroup[],
  options: TakeOptions,
): Promise<Map<CallPart, Decision>> {
  // A retry must be denied for as long as the longest denial of this call is recorded.
  const denialTtls = allParts.map(({ decision }) => denialTtlUs(decision?.retryAfterMs ?? null));
  const rollback = { ...options, deniedUs: Math.max(...denialTtls) };

  // Each function sends its command at once. So the position is back before the units, which a younger job could take.
  const steps = groups.flatMap((group) => [
    restorePosition(group, rollback),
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
 * A store has no command that only records a waiter: it does so whenever it denies one. So we provoke a denial, which
 * takes nothing. Under a limit of 10, for example, we ask for 11 units.
 */
async function restorePosition({ parts, outcome }: AnsweredGroup, { waiter }: Rollback) {
  const toDeny = parts.filter(hadPosition).map(withExcessiveCost);
  const wasTaken = outcome.done;
  if (wasTaken && toDeny.length > 0) {
    await parts[0]!.store.run({ kind: "take", parts: toDeny, waiter });
  }
}

/** `keepUs` asks the store to keep a position. Limits without a maximum cost never deny, so nobody waits for them. */
function hadPosition({ policy, keepUs = 0 }: CallPart): boolean {
  return keepUs > 0 && Number.isFinite(policy.maxCost);
}

function withExcessiveCost(part: CallPart): CallPart {
  return { ...part, cost: part.policy.maxCost + 1 };
}

/** Gives back the units of one part. Returns the thresholds that it has crossed and that stay reached, if known. */
async function refund(
  { parts, outcome }: AnsweredGroup,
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
    const takeToDeny = { first: parts[0]!, id: record.id, deniedUs, ttlUs: record.ttlUs };
    const id = createRefundId(record.id, part, outcome);
    give = { ...give, undoes: takeToDeny, record: { ...record, id } };
  }

  // `levels` shows how much of the limits is in use after the refund.
  const { levels } = await part.store.run(give);
  if (levels === undefined) return undefined;

  // Other calls may have added units meanwhile. A threshold that we crossed then stays reached, and only we report it.
  return { part, crossed: stillReached(part.decision?.crossed ?? [], part.policy, levels[0]!) };
}

/**
 * Two retries of a call may both get its recorded receipt, and both roll back. So the refund has an idempotency key,
 * which is the same for both. Its padded prefix makes it longer than any id of a caller, so the two cannot collide.
 */
function createRefundId(takeId: string, { policy }: CallPart, { at }: Outcome): string {
  const prefix = "back".padEnd(MAX_ID_LENGTH);
  return `${prefix}${at} ${policy.name} ${takeId}`;
}

async function releasePermit(
  { parts, outcome }: AnsweredGroup,
  { permit }: Rollback,
): Promise<void> {
  const holdsPermit = parts.some(
    ({ policy }, index) => policy.hasPermits && outcome.receipts[index],
  );
  if (holdsPermit && permit !== undefined) {
    await parts[0]!.store.run({ kind: "settle", parts, id: permit });
  }
}
