// Copies the present numbers of a key into this node's register of that key: its versioned running total, which the
// peers fetch. publisher.ts decides which keys are written, and when.

import type { Policy } from "../../../policy/policy.ts";
import { isWindow, usedOfLimit } from "../counts/availability.ts";
import type { ActiveKey, Register } from "../counts/counted-key.ts";
import { encodeDemand } from "../counts/demand.ts";
import type { NodeContext } from "../counts/node-context.ts";
import type { NodeState } from "../counts/node-state.ts";
import { areSameTerms, termsOfPolicy } from "../counts/register-terms.ts";
import type { Moment } from "../counts/remote-units.ts";
import type { WindowCount } from "../counts/window-counts.ts";
import { MAX_SENT_UNITS } from "../wire/bytes.ts";
import { rebase, reportWindow, startWindows } from "./own-windows.ts";

/** A register with this total is replaced by a new one, long before the total is too large for a message. */
const MAX_REGISTER_UNITS = MAX_SENT_UNITS / 2;

/** A level is the percentage of a limit that is in use, in one byte. */
const MAX_LEVEL = 255;

/** A key that gets requests on this node, with its present limits. */
export interface KeyToWrite {
  readonly key: ActiveKey;
  readonly policy: Policy;
}

/**
 * Makes the next write of this node, and returns the register that it has written.
 * @param now in microseconds of the steady clock.
 */
export function writeRegister(
  context: NodeContext,
  ownNode: NodeState,
  target: KeyToWrite,
  now: number,
): Register {
  const { key, policy } = target;
  if (key.windows.length === 0) {
    // A change of the key's limits may have dropped its windows since its last request.
    startWindows(context, key, policy);
  }

  const register =
    findOpenRegister(context, ownNode, target, now) ?? startRegister(context, ownNode, target);
  register.units = key.units;
  register.demand = encodeDemand(key.demand.latest(context.horizonUs));
  register.updatedAt = now;
  writeLevels(context, register, policy);
  context.keys.setWindows(register, reportWindows(target, { now: context.wall(), steadyNow: now }));

  ownNode.recordWrite(register, ownNode.version + 1);
  key.markPublished(now);
  return register;
}

/** Returns the last register of a key, if it may be written again. */
function findOpenRegister(
  { retentionUs }: NodeContext,
  ownNode: NodeState,
  { key, policy }: KeyToWrite,
  now: number,
): Register | undefined {
  const last = key.lastRegister;
  if (last === undefined) return undefined;

  // Peers may have removed a register that is compacted or has expired.
  const isCompacted = last.version <= ownNode.lowWatermark;
  const hasExpired = now > last.expiresAt(retentionUs);
  if (isCompacted || hasExpired) return undefined;

  const fitsMessage = Math.abs(key.units) < MAX_REGISTER_UNITS;
  return fitsMessage && areSameTerms(last.terms, termsOfPolicy(policy)) ? last : undefined;
}

/** A new register starts with the units that the last one did not publish. */
function startRegister(
  { keys }: NodeContext,
  ownNode: NodeState,
  { key, policy }: KeyToWrite,
): Register {
  if (key.lastRegister !== undefined) {
    rebase(key, key.lastRegister.units);
  }

  const register = keys.addOwn(ownNode, key.counted, policy.limits.length);
  register.terms = termsOfPolicy(policy);
  key.lastRegister = register;
  return register;
}

function writeLevels({ store }: NodeContext, register: Register, policy: Policy): void {
  const state = store.stateOf(policy, register.key);
  for (let index = 0; index < policy.limits.length; index += 1) {
    // A limit may be 0, and must not be divided by.
    const limit = policy.limits[index]!.limit || 1;
    const percent = (100 * usedOfLimit(policy, state, index)) / limit;
    register.setLevel(index, Math.min(Math.ceil(percent), MAX_LEVEL));
  }
}

/** Returns the counts of each limit that has windows. Buckets have no entry in `key.windows`. */
function reportWindows({ key, policy }: KeyToWrite, moment: Moment): WindowCount[] {
  const counts: WindowCount[] = [];
  for (const limit of policy.limits) {
    const window = isWindow(limit) ? key.windows[counts.length] : undefined;
    if (window !== undefined) {
      counts.push(reportWindow(window, key.units, moment));
    }
  }
  return counts;
}
