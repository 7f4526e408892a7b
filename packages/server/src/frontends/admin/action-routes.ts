// The routes that reset and unblock a key. These actions change the store, not the configuration. Each is written to
// the log of changes first, so that none happens without a record. The path parameter is the name of the policy.

import type { ResetOptions } from "tidegate";
import {
  canonicalKey,
  countedKey,
  requestError,
  show,
  unmarkExact,
} from "tidegate/internal/options";
import { looksLikePattern, validateReset } from "tidegate/internal/service";
import { type Cell, runAction, untilOf } from "tidegate-control";
import { ProblemError } from "../../base/problem.ts";
import type { TargetEdit } from "../../node/changes/edits.ts";
import { writeCells } from "../../node/changes/key-edits.ts";
import { explain } from "../../node/reports/explain.ts";
import type { Explanation } from "../../node/reports/explanation-resources.ts";
import type { ChangeEntry, OverrideEntry } from "../../node/resources.ts";
import { findPolicy, readOverrideKey, requirePermission, sharedNowMs } from "./admin-call.ts";
import { type End, readEnd } from "./edits/read-body.ts";
import { type EditCall, recordEdit } from "./edits/record-change.ts";
import { recordCellRemoval } from "./edits/repeatable-edits.ts";

/** How long an unblock lifts a block of the file, unless it has an end. */
const DAY_MS = 86_400_000;

export async function reset(
  call: EditCall,
  { key: named, limit, previous }: { key: string } & ResetOptions,
): Promise<ChangeEntry> {
  const { control, limiter } = call.node;
  const key = unmarkExact(named);
  authorize(call);

  const state = await readKeyState(call, key);
  const { policy } = state;
  const { coordination } = control.policies.byName.get(policy)!;
  await validateReset(limiter, { policy, key }, { limit, previous }, coordination);

  const kind = limit === undefined ? "reset" : "reset-limit";
  const summary = summarizeReset({ limit, previous }, state);
  return recordAndRun(call, key, { kind, limit, previous, before: state.limits, summary });
}

function summarizeReset(
  { limit, previous }: ResetOptions,
  { blocked, limits }: Explanation,
): string {
  const isOneLimit = limit !== undefined;
  const counts = isOneLimit ? `count of ${show(limit)}` : "counts";

  // A mistyped key looks like an unused one. The reset runs anyway, because other nodes may have counts.
  const isUnused = limits.length > 0 && limits.every((state) => state.remaining === state.limit);
  if (isUnused && !blocked) {
    const effect = previous ? ", so only a previous total may be cleared" : "";
    return `this node found no ${counts}${effect}; check the spelling of the key`;
  }

  // The counts are unknown if the key is unlimited, or if they are in the memory of an application.
  let summary = limits.length === 0 ? `any ${counts} cleared` : `${counts} cleared`;
  if (previous) summary += ", with the previous total";
  if (blocked && isOneLimit) summary += "; the key stays blocked until you unblock it";
  return summary;
}

/**
 * A key can be blocked by an override, by a block in the store, or by both. An override hides the block in the store,
 * so it is removed first, and then the key is read again.
 */
export async function unblock(
  call: EditCall,
  request: { key: string } & End,
): Promise<ChangeEntry> {
  authorize(call);
  const key = unmarkExact(request.key);
  const overrideKey = readOverrideKey(call, request.key);
  const before = await readKeyState(call, key);
  const blocks =
    before.layers?.filter((layer) => isSameKey(layer, overrideKey)).map(({ blocked }) => blocked) ??
    [];
  const hasEnd = (request.for ?? request.until) !== undefined;
  const hasOwnBlock = blocks.includes(true) || (hasEnd && blocks.includes(false));
  if (!hasOwnBlock && !before.override?.blocked) {
    if (hasEnd) throw onlyForFile(request);
    return endStoredBlock(call, key, before);
  }

  requirePermission(needing("admin", call), before.policy);
  if (!hasOwnBlock) {
    const detail = `This key is blocked as ${show(before.override!.key)}; pass that to end the block.`;
    throw new ProblemError("conflict", detail);
  }
  const removal = await endOwnBlocks(call, { ...request, key: overrideKey }, before);

  // The policy may have been removed while the removal was being stored.
  authorize(call);
  const after = await readKeyState(call, key);
  if (after.override?.blocked) {
    return { ...removal, summary: `${removal.summary}; ${describeBlock(after.override)}` };
  }
  // A pattern such as "bot-*" names only an override. The store blocks single keys.
  const mayHaveStoredBlock = !looksLikePattern(request.key) || key !== request.key;
  return mayHaveStoredBlock && mayBeBlocked(after) ? endStoredBlock(call, key, after) : removal;
}

function isSameKey({ key }: OverrideEntry, overrideKey: string): boolean {
  return canonicalKey(key) === canonicalKey(overrideKey);
}

function describeBlock({ key, origin, code }: OverrideEntry): string {
  const remedy = code && !origin ? "delete its blocked: true in the code" : "unblock that too";
  return `the key stays blocked as ${show(key)}, so ${remedy}`;
}

/** Removes an operator's block of exactly this key or pattern, and lifts that of the file for a while. */
async function endOwnBlocks(
  call: EditCall,
  { key, ...end }: { key: string } & End,
  { policy, revision, code }: Explanation,
): Promise<ChangeEntry> {
  const { policies } = call.node.control;
  const nowMs = sharedNowMs(call);
  const hasEnd = (end.for ?? end.until) !== undefined;
  // Nothing but a block is ended, so the caller need not pass a revision.
  const reviewed = { ...call, by: { ...call.by, revision: call.by.revision ?? revision } };
  const selectBlocks = (cells: Cell[]) => cells.filter(({ value }) => value.blocked);

  const isInFile =
    !code &&
    policies.valuesInFile(policy, key).some((value) => value.blocked && untilOf(value) > nowMs);
  const isLifted = policies.cellsOf(policy, key).some(({ value }) => value.blocked === false);
  if (!isInFile || (isLifted && !hasEnd)) {
    if (hasEnd) throw onlyForFile(end);
    return recordCellRemoval(reviewed, { kind: "override", policy, key }, selectBlocks);
  }

  const value = { blocked: false, ...readEnd(hasEnd ? end : { for: DAY_MS }, nowMs) };
  const lift = await recordEdit(reviewed, () => {
    const current = policies.cellsOf(policy, key);
    const ofBlock = current.filter((cell) => cell.value.blocked !== undefined);
    return { policy, key, cells: writeCells(current, [value], ofBlock) };
  });
  const entry = `the entry for ${show(key)} in policies.${policy}.overrides of the configuration file`;
  return {
    ...lift,
    summary: `${lift.summary}; to end the block for good, delete blocked: true from ${entry}`,
  };
}

function onlyForFile(end: End): Error {
  const field = end.for === undefined ? "until" : "for";
  return requestError(field, "left out unless the configuration file blocks the key", end[field]);
}

function endStoredBlock(call: EditCall, key: string, state: Explanation): Promise<ChangeEntry> {
  let summary = mayBeBlocked(state) ? "block ended" : "any block ended; this node found none";
  const usedUp = state.limits.find(({ remaining }) => remaining === 0);
  if (usedUp) summary += `; the limit ${show(usedUp.name)} is still used up`;
  return recordAndRun(call, key, { kind: "unblock", summary });
}

function mayBeBlocked({ blocked, allowed }: Explanation): boolean {
  // If the key's counters are in the memory of an application, this node has no decision, and cannot see a block.
  const isUnknown = allowed === undefined;
  return blocked || isUnknown;
}

/** The policy must exist, and the caller needs `read`, and either `admin` or `reset`. */
function authorize(call: EditCall): void {
  const policy = call.pathParameter;
  if (!call.caller.may("admin", policy)) requirePermission(needing("reset", call), policy);
  findPolicy(needing("read", call), policy);
}

/** Sets the permission that requirePermission() and findPolicy() demand of the caller. */
function needing(permission: EditCall["permission"], call: EditCall): EditCall {
  return { ...call, permission };
}

/** Returns the key's limits, its override and whether it is blocked. With a cost of 0, only a block denies it. */
function readKeyState(call: EditCall, key: string): Promise<Explanation> {
  return explain(call.node, { policy: call.pathParameter, key, cost: 0 });
}

async function recordAndRun(
  call: EditCall,
  key: string,
  fields: Omit<TargetEdit, "policy" | "value">,
): Promise<ChangeEntry> {
  const action = { ...fields, policy: call.pathParameter, key, value: null };
  // The log gets the hash of a long key or a credential, and the limiter the key itself.
  const loggedKey = countedKey(call.node.control.policies.hashKey(action.policy, key));
  const recorded = await recordEdit(call, () => ({ ...action, key: loggedKey }));

  await runAction(call.node.limiter, action).catch(() => {
    const detail = `The ${action.kind} is recorded, but the store did not confirm it; try again.`;
    throw new ProblemError("store-unavailable", detail);
  });
  return recorded;
}
