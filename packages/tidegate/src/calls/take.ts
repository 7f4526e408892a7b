// The primitive below check and reserve: takes parts, all or nothing, even across stores and Cluster slots. If one
// group denies, the units taken in the others are given back. No limit is ever exceeded, but other requests may be
// denied meanwhile.

import { type Decision, denialTtlUs, isCounted } from "../decision.ts";
import { TidegateError } from "../errors.ts";
import { MAX_ID_LENGTH } from "../policy/request.ts";
import { isPlainTake } from "../ports/parts.ts";
import {
  type Command,
  KEEP,
  type Outcome,
  type Part,
  type RecordOptions,
  SPLIT_AGAIN,
  type TakeCommand,
} from "../ports/store.ts";
import { type Eventual, onceThere } from "./call-context.ts";
import type { CallPart } from "./parts.ts";

/** How long receipts are kept: longer than all groups take to answer. */
const RECEIPT_US = 60_000_000;

export type TakeOptions = Pick<
  TakeCommand,
  "record" | "permit" | "freshPermit" | "isOnce" | "chargeDenied"
>;
type Group = readonly CallPart[];

/** Takes all parts or none, and writes their decisions into them. Returns the outcome of each group. */
export function take(parts: CallPart[], options: TakeOptions): Eventual<Outcome[]> {
  const { record, permit, freshPermit, isOnce, chargeDenied } = options;
  // A record is stored with the first part. Sorting makes this the same part if a repeated call has another order.
  if (record !== undefined && !record.fresh) parts.sort(inOrder);
  const receiptUs = record?.ttlUs ?? 0;
  const run = (groups: readonly Group[]) =>
    groups.length > 1
      ? (shed(parts, options) ?? takeGroups(parts, groups, options))
      : runOne(groups[0]!, {
          kind: "take",
          parts: groups[0]!,
          record,
          permit,
          freshPermit,
          isOnce,
          chargeDenied,
          receiptUs,
        });
  return inGroups(parts, run, isPlainTake(options));
}

/** Divides parts into the groups that a store can change atomically, and again if it finds its shards only then. */
export function inGroups(
  parts: Group,
  run: (groups: readonly Group[]) => Eventual<Outcome[]>,
  isPlain = false,
): Eventual<Outcome[]> {
  if (parts.length === 0) return [];
  const outcomes = run(groupsOf(parts, isPlain));
  if (parts.length === 1 || !("then" in outcomes)) return outcomes;
  return Promise.resolve(outcomes).catch((error) => {
    if (error !== SPLIT_AGAIN) throw error;
    return run(groupsOf(parts)) as Outcome[];
  });
}

export function groupsOf(parts: Group, isPlain = false): readonly Group[] {
  const { store } = parts[0]!;
  if (parts.length === 1) return [parts];
  if (parts.every((part) => part.store === store)) return store.split(parts, isPlain) as Group[];
  return [...Map.groupBy(parts, (part) => part.store).values()].flatMap((own) => groupsOf(own));
}

/** Runs a command for each group, and writes the decisions into the parts. */
export function runAll(
  groups: readonly Group[],
  commandOf: (parts: Group) => Command,
): Eventual<Outcome[]> {
  if (groups.length === 1) return runOne(groups[0]!, commandOf(groups[0]!));
  return Promise.all(groups.map(async (group) => runOne(group, commandOf(group)))).then((all) =>
    all.flat(),
  );
}

function runOne(parts: Group, command: Command): Eventual<Outcome[]> {
  return onceThere(parts[0]!.store.run(command), (outcome) => [noteDecisions(parts, outcome)]);
}

export function noteDecisions(parts: Group, outcome: Outcome): Outcome {
  for (let index = 0; index < parts.length; index += 1)
    parts[index]!.decision = outcome.decisions[index];
  return outcome;
}

/** Orders parts by policy and key. */
function inOrder(a: Part, b: Part): number {
  if (a.policy.name !== b.policy.name) return a.policy.name < b.policy.name ? -1 : 1;
  return a.key < b.key ? -1 : 1;
}

/** Returns the denial of an adaptive limit, so that shed load costs no other store a take and its return. */
function shed(parts: Group, { record, chargeDenied }: TakeOptions): Outcome[] | undefined {
  // A repeated call must get its recorded answer.
  if (chargeDenied || record?.fresh === false) return undefined;
  for (const part of parts) {
    if (!part.policy.isAdaptive) continue;
    // It is counted in memory. Without a permit, it takes nothing.
    const outcome = part.store.run({ kind: "take", parts: [part] }) as Outcome;
    if (!outcome.decision.allowed) return [noteDecisions([part], outcome)];
  }
  return undefined;
}

async function takeGroups(
  whole: Group,
  groups: readonly Group[],
  options: TakeOptions,
): Promise<Outcome[]> {
  const { record, chargeDenied } = options;
  // A repeated call may get the recorded answer until the record ends, and needs the receipts after that.
  const receiptUs = (record?.ttlUs ?? 0) + RECEIPT_US;
  const settled = await Promise.allSettled(
    groups.map(async (parts) => {
      const command = { kind: "take", parts, whole, receiptUs, ...options } as const;
      return noteDecisions(parts, await parts[0]!.store.run(command));
    }),
  );
  const refused = settled.find(isRefused);
  const failed = refused ?? settled.find((result) => result.status === "rejected");
  const outcomes = settled.map((result) =>
    result.status === "fulfilled" ? result.value : undefined,
  );
  const isDenied = whole.some(denies);
  // After a failure, the caller may repeat the call under its id. The repetition then finds the units already taken.
  const willRepeat = record?.fresh === false && refused === undefined;
  if (!chargeDenied && (isDenied || (failed !== undefined && !willRepeat))) {
    const deniedUs = Math.max(
      ...whole.map(({ decision }) => denialTtlUs(decision?.retryAfterMs ?? null)),
    );
    const returns = groups.map((parts, index) =>
      giveBack(parts, outcomes[index], options, deniedUs),
    );
    // If this fails, the units stay taken, so no limit is exceeded.
    await Promise.allSettled(returns.flat());
  }
  if (failed !== undefined) throw failed.reason;
  if (isDenied && !chargeDenied) dropUndone(groups, outcomes as Outcome[]);
  return outcomes as Outcome[];
}

function denies({ decision }: CallPart): boolean {
  return decision?.allowed === false;
}

/**
 * Drops the decisions of groups that were undone, because their numbers are out of date. Their recorded denial counts
 * only if there is no other.
 */
function dropUndone(groups: readonly Group[], outcomes: readonly Outcome[]): void {
  const isFresh = groups.map(
    (parts, index) => parts.some(denies) && outcomes[index]!.receipts.length > 0,
  );
  for (const [index, parts] of groups.entries()) {
    if (isFresh.includes(true) ? isFresh[index] : parts.some(denies)) continue;
    for (const part of parts) if (!isDegraded(part.decision)) part.decision = undefined;
  }
}

function isDegraded(decision: Decision | undefined): boolean {
  return decision !== undefined && (decision.source === "fallback" || !isCounted(decision));
}

/** Whether a group rejected the id because another request has used it. Repeating the call is then useless. */
function isRefused(result: PromiseSettledResult<Outcome>): result is PromiseRejectedResult {
  return (
    result.status === "rejected" &&
    result.reason instanceof TidegateError &&
    result.reason.code === "INVALID_REQUEST"
  );
}

/** Gives back the units and permits that a group has taken. */
function giveBack(
  parts: Group,
  outcome: Outcome | undefined,
  { record, permit }: TakeOptions,
  deniedUs: number,
): Promise<unknown>[] {
  const { store } = parts[0]!;
  const { receipts = [], at: takenAt = 0 } = outcome ?? {};
  const returns = parts.flatMap((part, index) => {
    const receipt = receipts[index];
    if (receipt === undefined) return [];
    const own = record && undoing(record, parts[0]!, part, takenAt, deniedUs);
    return (async () => store.run({ kind: "give", part, takenAt, receipt, ...own }))();
  });
  const holdsPermit = parts.some(({ policy }, index) => policy.hasPermits && receipts[index]);
  if (permit === undefined || !holdsPermit) return returns;
  const kept = parts.map((part) => ({ ...part, cost: KEEP }));
  const release = async () => store.run({ kind: "settle", parts: kept, id: permit });
  return [...returns, release()];
}

/**
 * Returns options that undo a charge only once, and make its id answer a denial for `deniedUs`. Otherwise a repeated
 * call could be admitted without a charge, because the group that denied may have no record of it.
 */
function undoing(
  record: RecordOptions,
  first: Part,
  part: Part,
  takenAt: number,
  deniedUs: number,
) {
  // Longer than any id of a caller, so that it cannot match one.
  const id = `${"back".padEnd(MAX_ID_LENGTH)}${takenAt} ${part.policy.name} ${record.id}`;
  return { record: { ...record, id }, undoes: { first, id: record.id, deniedUs } };
}
