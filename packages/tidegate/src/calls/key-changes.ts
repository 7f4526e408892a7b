// Limiter.reset(), block() and unblock(): the calls with which an operator changes one key.
//
// A key has a counter, or part, for each unit of its limits, such as requests and tokens. The key may have had another
// plan before, so these calls change the parts of every unit of its policy, whichever limits are in force.
//
// A store converts a key's counts to the limits of each command. Operators rarely name the key's plan, so a command
// that leaves any count behind first looks up the limits of the key's last charge, and uses those.

import { MEMORY_FULL, TidegateError } from "../errors.ts";
import type { KeyRequest, Limiter, ResetOptions } from "../limiter.ts";
import { invalid, show } from "../options/problem.ts";
import { readBlockMs } from "../policy/block-duration.ts";
import { EXACT_KEY_WARNING, looksLikePattern } from "../policy/exact-key.ts";
import { requestError } from "../policy/request.ts";
import type { CallPart, Command, Outcome, Part } from "../ports/store.ts";
import type { Warning } from "../ports/telemetry.ts";
import { type CallContext, contextOf } from "./call-context.ts";
import { createKeyParts, type PartList } from "./requests/parts.ts";
import type { Resolved } from "./requests/resolve-request.ts";
import { readKey } from "./usage/usage.ts";

/** See Limiter.reset(). Returns the store's answer for each part that it has cleared. */
export async function reset(
  context: CallContext,
  request: KeyRequest,
  options: ResetOptions,
): Promise<Outcome[]> {
  const asked = createPartsToChange(context, request);
  const resolved = asked.requests[0]!;
  validateResetOptions(resolved, options, resolved.entry.coordination);

  const { limit, previous } = options;
  if (limit !== undefined) {
    const { part, index } = await findLimit(asked, limit);
    const command = { kind: "reset", part: withoutCost(part), only: index, previous } as const;
    return [await part.store.run(command)];
  }

  // A reset usually leaves no count behind, so any limits will do. But unless `previous` is set, a calendar window may
  // keep last month's total, which must stay under the limits of its charge.
  const mayLeaveCount = hasCalendarWindow(resolved) && !previous;
  const list = mayLeaveCount ? await findPartsOfLastCharge(asked) : asked;
  return changeAllUnits(list, (part) => ({ kind: "reset", part, previous }));
}

/** Like `limiter.reset`, for the service: rejects with STORE_UNAVAILABLE if only this node's fallback was cleared. */
export async function resetInStore(
  limiter: Limiter,
  request: KeyRequest,
  options: ResetOptions = {},
): Promise<void> {
  const outcomes = await reset(contextOf(limiter), request, options);
  if (outcomes.some(({ decision }) => decision.source === "fallback")) {
    throw new TidegateError("STORE_UNAVAILABLE", "the store did not confirm the reset");
  }
}

/**
 * Rejects if `reset` would reject these options, and changes nothing.
 * @param coordination that of the nodes that will run the reset.
 */
export async function validateReset(
  limiter: Limiter,
  request: KeyRequest,
  options: ResetOptions,
  coordination: string,
): Promise<void> {
  const asked = createKeyParts(contextOf(limiter), request, { withFixed: true });
  validateResetOptions(asked.requests[0]!, options, coordination);
  if (options.limit !== undefined) await findLimit(asked, options.limit);
}

export async function block(
  context: CallContext,
  request: KeyRequest,
  duration: string,
): Promise<void> {
  const warn = (warning: Warning) => context.warn(warning, "duration");
  const forUs = 1_000 * readBlockMs(duration, context.entries.clock, warn);
  const list = createPartsToChange(context, request);
  rejectBlockUnderHybrid(list.requests[0]!);

  if (forUs > 0) await changeAllUnits(list, (part) => ({ kind: "block", part, forUs }));
}

export async function unblock(context: CallContext, request: KeyRequest): Promise<void> {
  const asked = createPartsToChange(context, request);
  const list = await findPartsOfLastCharge(asked);
  await changeAllUnits(list, (part) => ({ kind: "unblock", part }));
  rejectIfStillBlocked(asked.requests[0]!);
}

/** Under "hybrid", nodes allow requests "on credit", without asking the store that would have the block. */
function rejectBlockUnderHybrid({ entry }: Resolved): void {
  if (entry.coordination !== "hybrid") return;

  const wrong = `${show(entry.name)} is "hybrid", so other nodes would allow a blocked key on credit`;
  const remedy = 'block the key with an override, or use coordination "central"';
  throw invalid({ path: ["policy"], wrong, remedy }, "INVALID_REQUEST");
}

/** The block in the store has ended. But the caller must not believe that the key is free if an override blocks it. */
function rejectIfStillBlocked({ target }: Resolved): void {
  if (target.fixed === undefined || target.fixed.allowed) return;

  const wrong = `is still blocked by the override ${show(target.override)}`;
  const remedy = "remove that override where it was set, or with `tidegate unblock`";
  throw invalid({ path: ["key"], wrong, remedy }, "INVALID_REQUEST");
}

/** Returns the key's parts under the limits of the request, even if an override blocks it or makes it unlimited. */
function createPartsToChange(context: CallContext, request: KeyRequest): PartList {
  const list = createKeyParts(context, request, { withFixed: true });
  if (looksLikePattern(request.key)) context.warn(EXACT_KEY_WARNING, "key");
  return list;
}

/** Returns the key's parts under the plan or the limits of its last charge. */
async function findPartsOfLastCharge(asked: PartList): Promise<PartList> {
  // If the store is down, the change that follows reports it.
  const reading = await readKey(asked).catch(() => undefined);
  return reading?.list ?? asked;
}

async function changeAllUnits(
  list: PartList,
  createCommand: (part: Part) => Command,
): Promise<Outcome[]> {
  list.addOtherUnits(list.requests[0]!);
  const change = async (part: CallPart) => part.store.run(createCommand(withoutCost(part)));
  const outcomes = await Promise.all(list.parts.map(change));

  // A store in memory may have no room for another blocked key.
  if (!outcomes.every(({ done }) => done)) {
    throw new TidegateError("STORE_UNAVAILABLE", MEMORY_FULL);
  }
  return outcomes;
}

function withoutCost({ policy, key }: Part): Part {
  return { policy, key, cost: 0 };
}

function validateResetOptions(
  { target }: Resolved,
  { limit, previous = false }: ResetOptions,
  coordination: string,
): void {
  if (typeof previous !== "boolean") throw requestError("previous", "true or false", previous);
  if (coordination !== "gossip") return;

  const expected = 'left out under "gossip", whose nodes share only resets of all current counts';
  if (limit !== undefined) {
    throw requestError("limit", expected, limit, "raise that limit with an override");
  }
  if (previous && target.limits.limits.some(({ keepsPrevious }) => keepsPrevious)) {
    throw requestError("previous", expected, previous, "the total expires with the current period");
  }
}

/** Whether the key's limits, or those of any unit of its policy, have a calendar window. */
function hasCalendarWindow({ entry, target }: Resolved): boolean {
  const limits = [target.limits, ...entry.units.values()].flatMap((set) => set.limits);
  return limits.some(({ algorithm }) => algorithm === "calendar-window");
}

/** Finds one of the limits that `usage` shows. Returns its part, and its index among the limits of that. */
async function findLimit(
  asked: PartList,
  nameOrId: string,
): Promise<{ part: CallPart; index: number }> {
  const { list } = await readKey(asked);
  const { parts } = list.requests[0]!;

  for (const part of parts) {
    const { limits, limitNames } = part.policy;
    const index = limits.findIndex(({ id }, at) => id === nameOrId || limitNames[at] === nameOrId);
    if (index >= 0) return { part, index };
  }

  const ids = parts.flatMap(({ policy }) => policy.limits.map(({ id }) => show(id)));
  throw requestError("limit", `one of the key's limits (${ids.join(", ")})`, nameOrId);
}
