// Decides requests for several policies and keys as one, even across stores and Cluster slots. If one group denies, the
// units taken in the others are given back. No limit is ever exceeded, but other requests may be denied meanwhile.

import { combineDecisions, type Decision, denialTtlUs, withDegraded } from "../decision.ts";
import { TidegateError } from "../errors.ts";
import type { CheckRequest, Limiter } from "../limiter.ts";
import { countedKey } from "../policy/counted-key.ts";
import { couldAdmit } from "../policy/overrides.ts";
import {
  MAX_EVERY,
  MAX_ID_LENGTH,
  type NamedRequest,
  requestError,
  validateCost,
  validateId,
  validateRequests,
} from "../policy/request.ts";
import {
  type Outcome,
  type Part,
  type RecordOptions,
  SPLIT_AGAIN,
  type Store,
} from "../ports/store.ts";
import {
  abortable,
  type CallContext,
  orLater,
  refusePermits,
  reported,
  validateCheck,
} from "./call-context.ts";
import { entryFor, type LimiterPolicy } from "./policy-entries.ts";

/** How long receipts are kept: longer than all groups take to answer. */
const RECEIPT_US = 60_000_000;

interface StorePart extends Part {
  readonly store: Store;
  readonly laterMs: number | undefined;
}

type Each = ((decision: Decision) => void) | undefined;

export function createCheckEvery(context: CallContext): Pick<Limiter, "checkEvery"> {
  async function checkEvery(requests: readonly CheckRequest[], id: string | undefined, each: Each) {
    validateId(id);
    if (id !== undefined && each !== undefined)
      throw requestError("id", "left out if each is set", id);
    // Check the length first: the list may be very long.
    if (Array.isArray(requests) && (requests.length < 1 || requests.length > MAX_EVERY)) {
      throw requestError("requests", `a list of 1 to ${MAX_EVERY} requests`, requests.length);
    }
    validateRequests(requests, (request) => {
      refusePermits(validateCheck(context, request));
      if (request.id === undefined) return;
      throw requestError("id", "left out: pass one id for all requests, as an option", request.id);
    });
    const { parts, fixedDecisions, named } = targetsOf(context, requests);
    for (const decision of fixedDecisions) each?.(decision);
    if (fixedDecisions.some(({ allowed }) => !allowed))
      return reportedEvery(context, named, combineDecisions(fixedDecisions));
    // An id is stored with the first part. Sorting makes this the same part if a repeated call has another order.
    if (id !== undefined) parts.sort(inOrder);
    const record = id === undefined ? undefined : { id, ttlUs: longestIdTtl(parts) };
    const again = (error: unknown) => {
      if (error !== SPLIT_AGAIN) throw error;
      return takeEvery(parts, record, each);
    };
    const taken =
      parts.length === 0
        ? []
        : [orLaterAll(parts, await takeEvery(parts, record, each).catch(again))];
    return reportedEvery(context, named, combineDecisions([...taken, ...fixedDecisions]));
  }

  return {
    checkEvery: (requests, options) => {
      return abortable(options?.signal, () => checkEvery(requests, options?.id, options?.each));
    },
  };
}

/** Reports the decision with the cost of its own key, and the units that the other keys were charged. */
function reportedEvery(
  context: CallContext,
  named: readonly NamedRequest[],
  decision: Decision,
): Decision {
  let ownCost = 0;
  for (const { policy, key, cost } of named) {
    if (policy === decision.policy && key === decision.key) ownCost = cost;
    else if (decision.allowed) context.alsoCharged?.(policy, key, cost);
  }
  return reported(context, decision, ownCost);
}

/** Returns the parts to decide, and fixed decisions for blocked and unlimited keys. Adds up costs of the same key. */
function targetsOf(
  { entries, entryOf }: CallContext,
  requests: readonly CheckRequest[],
): { parts: StorePart[]; fixedDecisions: Decision[]; named: NamedRequest[] } {
  const sums = new Map<string, { entry: LimiterPolicy; key: string; cost: number }>();
  for (const { policy: name, key, cost = 1, ownLimits } of requests) {
    const entry = entryFor(entryOf(name), ownLimits);
    // Unique, because a policy's name has no colon.
    const own = `${entry.policy.name}:${countedKey(key)}`;
    const earlier = sums.get(own);
    if (earlier !== undefined && earlier.entry.policy.identity !== entry.policy.identity)
      throw requestError("ownLimits", "equal for the same policy and key", ownLimits);
    sums.set(own, { entry, key, cost: (earlier?.cost ?? 0) + cost });
  }
  const parts: StorePart[] = [];
  const fixedDecisions: Decision[] = [];
  const named: NamedRequest[] = [];
  for (const { entry, key, cost } of sums.values()) {
    named.push({ policy: entry.policy.name, key: countedKey(key), cost });
    const target = entries.target(entry, key, cost);
    if (target.fixed !== undefined) {
      fixedDecisions.push(target.fixed);
      continue;
    }
    validateCost(cost);
    const { policy, store, laterMs } = target;
    parts.push({ policy, store, key: countedKey(key), cost, laterMs });
  }
  return { parts, fixedDecisions, named };
}

/** Like `orLater`, for the time when the limits of all parts could admit their costs. */
function orLaterAll(parts: readonly StorePart[], decision: Decision): Decision {
  const waits = parts.map(({ policy, cost, laterMs }) => {
    return laterMs ?? (couldAdmit(policy, cost) ? 0 : Number.POSITIVE_INFINITY);
  });
  const longest = Math.max(...waits);
  const laterMs = Number.isFinite(longest) ? longest : undefined;
  return orLater({ laterMs }, decision);
}

function longestIdTtl(parts: readonly Part[]): number {
  return Math.max(0, ...parts.map(({ policy }) => policy.idTtlUs));
}

/** Orders parts by policy and key. */
function inOrder(a: Part, b: Part): number {
  if (a.policy.name !== b.policy.name) return a.policy.name < b.policy.name ? -1 : 1;
  return a.key < b.key ? -1 : 1;
}

interface PartGroup {
  readonly store: Store;
  readonly parts: readonly Part[];
}

/** Takes all parts or none. Each combination of policy and key may occur only once. */
async function takeEvery(
  parts: readonly StorePart[],
  record: RecordOptions | undefined,
  each: Each,
): Promise<Decision> {
  const groups = groupsOf(parts);
  const [first] = groups;
  if (groups.length === 1) {
    const { store, parts: all } = first!;
    // A single part with an id is the same as a `check`, so it may be settled later and needs a receipt.
    const receiptUs = all.length === 1 ? (record?.ttlUs ?? 0) : 0;
    const outcome = await store.run({ kind: "take", parts: all, record, receiptUs });
    for (const decision of outcome.decisions) if (decision) each?.(decision);
    return outcome.decision;
  }
  // A repeated call may get the recorded answer until the record ends, and needs the receipts after that.
  const receiptUs = (record?.ttlUs ?? 0) + RECEIPT_US;
  const settled = await Promise.allSettled(
    groups.map(async (group) => {
      return group.store.run({ kind: "take", parts: group.parts, record, whole: parts, receiptUs });
    }),
  );
  const refused = settled.find(isRefused);
  const failed = refused ?? settled.find((result) => result.status === "rejected");
  const outcomes = settled.map((result) =>
    result.status === "fulfilled" ? result.value : undefined,
  );
  const denied = outcomes.some((outcome) => outcome?.decision.allowed === false);
  // After a failure, the caller may repeat the call under its id. The repetition then finds the units already taken.
  const willRepeat = record !== undefined && refused === undefined;
  if (denied || (failed !== undefined && !willRepeat)) {
    await giveBack(groups, outcomes, record);
  }
  if (failed !== undefined) throw failed.reason;
  for (const { decision, decisions = [] } of outcomes as Outcome[]) {
    // The numbers of a group that was undone are out of date.
    if (!(denied && decision.allowed)) for (const own of decisions) if (own) each?.(own);
  }
  return combineOutcomes(outcomes as Outcome[]);
}

/** Combines the answers of all groups. The denial of a group that was undone counts only if there is no other. */
function combineOutcomes(outcomes: readonly Outcome[]): Decision {
  const denials = outcomes.filter(({ decision, receipts }) => {
    return !decision.allowed && receipts.length > 0;
  });
  const bind = denials.length > 0 ? denials : outcomes;
  const all = outcomes.map(({ decision }) => decision);
  return withDegraded(combineDecisions(bind.map(({ decision }) => decision)), all);
}

/** Whether a group rejected the id because another request has used it. Repeating the call is then useless. */
function isRefused(result: PromiseSettledResult<Outcome>): result is PromiseRejectedResult {
  return (
    result.status === "rejected" &&
    result.reason instanceof TidegateError &&
    result.reason.code === "INVALID_REQUEST"
  );
}

/** Gives back the units of the groups that admitted. If this fails, the units stay taken, so no limit is exceeded. */
async function giveBack(
  groups: readonly PartGroup[],
  outcomes: readonly (Outcome | undefined)[],
  record: RecordOptions | undefined,
): Promise<void> {
  const deniedUs = Math.max(
    ...outcomes.map((outcome) => denialTtlUs(outcome?.decision.retryAfterMs ?? null)),
  );
  const returns = groups.flatMap(({ store, parts }, index) => {
    const outcome = outcomes[index];
    if (outcome === undefined) return [];
    return parts.map(async (part, at) => {
      const receipt = outcome.receipts[at];
      if (receipt === undefined) return;
      const own = record === undefined ? {} : undoing(record, parts[0]!, outcome.at, deniedUs);
      await store.run({ kind: "give", part, takenAt: outcome.at, receipt, ...own });
    });
  });
  await Promise.allSettled(returns);
}

/**
 * Returns options that undo a charge only once, and make its id answer a denial for `deniedUs`. Otherwise a repeated
 * call could be admitted without a charge, because the group that denied may have no record of it.
 */
function undoing(record: RecordOptions, first: Part, takenAt: number, deniedUs: number) {
  // Longer than any id of a caller, so that it cannot match one.
  const id = `${"back".padEnd(MAX_ID_LENGTH)}${takenAt} ${record.id}`;
  return { record: { ...record, id }, undoes: { first, id: record.id, deniedUs } };
}

function groupsOf(parts: readonly StorePart[]): PartGroup[] {
  return [...Map.groupBy(parts, ({ store }) => store)].flatMap(([store, own]) => {
    return store.split(own).map((group) => ({ store, parts: group }));
  });
}
