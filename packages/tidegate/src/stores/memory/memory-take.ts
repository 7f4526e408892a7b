// Takes the costs of several parts in memory, all or nothing. Lua twin: redis/lua/take.lua.

import { peek } from "../../algorithms/decide.ts";
import { waitForSlot } from "../../algorithms/leaky-bucket/arithmetic.ts";
import { latestStart } from "../../algorithms/state/holds.ts";
import { takeFrom } from "../../algorithms/state/key-state.ts";
import { blockedFor } from "../../algorithms/state/metadata.ts";
import { stateOfLimit } from "../../algorithms/state/state.ts";
import { groupBy } from "../../platform/es2024.ts";
import { ownCopy } from "../../policy/counted-key.ts";
import { hasOnlyPermits, nameOfKey } from "../../ports/parts.ts";
import type { Part, TakeCommand } from "../../ports/store.ts";
import { recordDenial } from "./certain-excess.ts";
import { isShared, permitName } from "./key-space.ts";
import type { Located, MemoryKeys } from "./memory-keys.ts";

type Take = Omit<TakeCommand, "kind">;

/** Takes the costs of all parts, or none. The states in the answers are valid until the next operation. */
export function takeParts(keys: MemoryKeys, command: Take, now: number): Located[] {
  const { parts } = command;
  const located = keys.locate(parts, now);
  const isAllowed = findWaits(keys, command, located, now);
  for (let index = 0; index < parts.length; index += 1) {
    const part = parts[index]!;
    if (command.waiter !== undefined) keys.waiters.record(command.waiter, part, isAllowed, now);
    const found = located[index]!;
    if (command.waiter !== undefined && found.wait > 0)
      found.isBehind = keys.waiters.isBehind(command.waiter, part, now);
    const { table, slot } = found.location;
    // In shadow mode, a part with a wait is allowed, but not taken.
    const isCharged = isAllowed && found.wait === 0 && takePart(keys, command, part, found, now);
    found.held = keys.heldFor(part, found.wait, now);
    // A new key stays only if it has something to store.
    if (found.inserted && !isCharged && found.blockedUs === 0) table.remove(slot);
    if (!found.inserted && part.cost > 0 && found.wait !== Number.POSITIVE_INFINITY)
      table.markDenied(slot, found.wait > 0);
  }
  keys.space.trim(parts[0]!.policy, located, now);
  return located;
}

/** Writes the wait of each part into `located`. Returns whether all parts are allowed. */
function findWaits(
  keys: MemoryKeys,
  { parts, deniedUs, waiter }: Take,
  located: readonly Located[],
  now: number,
): boolean {
  let isAllowed = true;
  let isJoined = false;
  for (let index = 0; index < parts.length; index += 1) {
    const { policy, cost } = parts[index]!;
    const found = located[index]!;
    const wait = peek(policy.limits, found.state, cost, found.waits);
    found.blockedUs = blockedFor(found.state);
    found.wait = Math.max(wait, deniedUs?.[index] ?? 0, found.blockedUs);
    if (waiter !== undefined && !policy.shadow) awaitSlots(parts[index]!, found);
    if (waiter !== undefined) found.wait ||= keys.waiters.yieldFor(waiter, parts[index]!, now);
    if (found.wait > 0 && !policy.shadow) isAllowed = false;
    if (found.wait > 0 && (policy.shadow || policy.blockUs > 0)) isJoined = true;
  }
  if (isJoined) joinUnits(keys, parts, located, now);
  return isAllowed;
}

/** Extends the waits of a waiter's part until its slot in each leaky bucket is due. */
function awaitSlots({ policy: { limits }, cost }: Part, found: Located): void {
  for (const [index, limit] of limits.entries()) {
    if (limit.algorithm !== "leaky-bucket") continue;
    const wait = waitForSlot(limit, stateOfLimit(limits, found.state, index), cost);
    found.waits[index] = Math.max(found.waits[index]!, wait);
    found.wait = Math.max(found.wait, wait);
  }
}

/** Takes the cost of a part, and writes its receipt. Returns whether that has changed the key. */
function takePart(
  keys: MemoryKeys,
  command: Take,
  part: Part,
  found: Located,
  now: number,
): boolean {
  const { permit = "", freshPermit, receiptUs = 0, record } = command;
  const { policy, key, cost } = part;
  const { location, state } = found;
  // Without a permit, concurrency limits give nothing.
  const isCharged = cost > 0 && (permit !== "" || !hasOnlyPermits(policy));
  const refunds = receiptUs > 0 ? keys.keepRefunds(part, receiptUs, now) : undefined;
  found.holdsPermit = permit !== "" && policy.hasPermits && cost > 0;
  const name = found.holdsPermit
    ? permitName(location, key, freshPermit ? permit : ownCopy(permit))
    : "";
  keys.onCharge?.(policy, key, cost);
  if (isCharged) location.table.choose(location.slot, policy.choice);
  found.receipt = takeFrom(policy.limits, state, { cost, permit: name }, refunds);
  if (record?.holds && cost > 0 && !hasOnlyPermits(policy)) {
    const at = latestStart(policy.limits, state);
    const { ttlUs } = record;
    found.receipt = { ...found.receipt, holdAt: at };
    keys.changeHold(
      part,
      { at, ends: now + ttlUs, ttlUs, held: cost },
      Number.POSITIVE_INFINITY,
      now,
    );
  }
  location.table.weigh(location.slot);
  return isCharged;
}

/**
 * Lets the units of a key share a denial. In shadow mode, none of them is taken then. With `blockFor`, a certain excess
 * blocks all, unless the cost is above a limit: no wait would allow it. A shared location belongs to many keys.
 */
function joinUnits(
  keys: MemoryKeys,
  parts: readonly Part[],
  located: readonly Located[],
  now: number,
): void {
  for (const indexes of groupBy(parts.keys(), (index) => nameOfKey(parts[index]!)).values()) {
    const wait = Math.max(...indexes.map((index) => located[index]!.wait));
    const blockedUs = Math.max(...indexes.map((index) => located[index]!.blockedUs));
    const mayBlock = blockedUs === 0 && wait < Number.POSITIVE_INFINITY;
    const blockable = indexes.filter(
      (index) =>
        mayBlock && parts[index]!.policy.blockUs > 0 && !isShared(located[index]!.location),
    );
    const isCertain = blockable
      .map((index) => recordDenial(keys, parts[index]!, located[index]!))
      .includes(true);
    for (const index of indexes) {
      const { shadow, blockUs } = parts[index]!.policy;
      if (wait === 0 || (!shadow && blockUs === 0)) continue;
      const found = located[index]!;
      found.blockedUs = isCertain && blockable.includes(index) ? blockUs : blockedUs;
      if (found.blockedUs > blockedUs)
        found.location.table.block(found.location.slot, blockUs, now);
      found.wait = Math.max(shadow ? wait : found.wait, found.blockedUs);
    }
  }
}
