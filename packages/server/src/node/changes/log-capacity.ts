// Bounds the run-time changes, because every node keeps them all in memory. The heap usually sets the bound. In a large
// heap, their size as JSON does, because each node must also read them from Redis or its peers.

import {
  CHANGE_BYTES,
  type Change,
  type ChangeLog,
  type HeapBudget,
  type LivePolicies,
  OVERRIDE_BYTES,
  type OverrideDefinition,
  replacedIds,
  sizeOf,
  weighEffect,
} from "tidegate-control";
import type { Steps } from "tidegate-control/base";
import { ProblemError } from "../../base/problem.ts";

const MIB = 2 ** 20;
/** The size of the changes in force as JSON. One that assigns a plan has about 300 bytes. */
export const MAX_BYTES = 96 * MIB;
/** Blocks have more room, so that other overrides cannot keep them out. */
export const MAX_BYTES_WITH_BLOCKS = 128 * MIB;
export const MAX_POLICIES = 1_000;

interface Size {
  jsonBytes: number;
  heapBytes: number;
}

/** @throws ProblemError if the log has no room for the changes. Removals fit until the heap is nearly full. */
export function* requireRoom(
  log: ChangeLog,
  changes: readonly Change[],
  policies: LivePolicies,
  nowMs: number,
): Steps {
  const { heap } = policies;
  const added = changes.filter(({ isSet }) => isSet);
  const areBlocks = added.every(({ after }) => (after as OverrideDefinition).blocked);

  if (added.length > 0) {
    const max = {
      jsonBytes: areBlocks ? MAX_BYTES_WITH_BLOCKS : MAX_BYTES,
      heapBytes: heap.maxChangeBytes({ areBlocks }),
    };
    const size = yield* measureWith(added, log, { max, nowMs });
    if (size.jsonBytes > max.jsonBytes || hasTooManyPolicies(log, added)) throw tooLarge(max);
    if (size.heapBytes > max.heapBytes) throw noMemory(heap, size.heapBytes);
  }

  // The history takes memory too, until it is compacted.
  const logBytes = log.heapBytes + (yield* measure(changes)).heapBytes;
  const fitsAtAll = logBytes + weighRebuild(changes, policies) <= heap.maxBytesTo("accept");
  const leavesRoom = areBlocks || logBytes <= heap.maxLogBytes;
  if (changes.length > 0 && !(fitsAtAll && leavesRoom)) throw noMemory(heap, logBytes);
}

/** @throws Error if the heap cannot hold the policies of a new file beside those in force. */
export function* requireRoomToReload(
  log: ChangeLog,
  heap: HeapBudget,
  { nextBytes, isStart, nowMs }: { nextBytes: number; isStart: boolean; nowMs: number },
): Steps {
  if (isStart && nextBytes + log.heapBytes <= heap.maxBytesTo("accept")) return;

  const fileBytes = Math.max(nextBytes, heap.fileBytes);
  if (fileBytes <= heap.maxFileBytes(log.heapBytes)) return;

  const changeBytes = (yield* measureInForce(log, nowMs)).heapBytes;
  if (fileBytes <= heap.maxFileBytes(changeBytes)) return;

  const advice = heap.advise({ fileBytes, changeBytes });
  throw new Error(
    `the new policies do not fit beside the policies and changes in force: ${advice}`,
  );
}

function tooLarge({ jsonBytes }: Size): ProblemError {
  const detail =
    `Changes made at run time are limited to ${jsonBytes / MIB} MiB and ${MAX_POLICIES} policies. Move them to the ` +
    "configuration file (`tidegate policy export`), and then remove them.";
  return new ProblemError("conflict", detail);
}

function noMemory(heap: HeapBudget, changeBytes: number): ProblemError {
  const detail =
    "This node has no memory for more changes, so nothing was changed. Remove some, or give all nodes more memory: " +
    `${heap.advise({ changeBytes })}. After very many changes in a short time, it may be enough to wait a minute.`;
  return new ProblemError("conflict", detail);
}

/** Returns the size of the changes that would be in force. Within `max`, the result may be too high. */
function* measureWith(
  added: readonly Change[],
  log: ChangeLog,
  { max, nowMs }: { max: Size; nowMs: number },
): Steps<Size> {
  const gained = yield* measure(added);
  const replaced = added.flatMap((change) => log.find(replacedIds(change)[0] ?? "") ?? []);
  const lost = yield* measure(replaced, (change) => isInForce(log, change, nowMs));
  const withGrowth = ({ jsonBytes, heapBytes }: Size): Size => ({
    jsonBytes: jsonBytes + gained.jsonBytes - lost.jsonBytes,
    heapBytes: heapBytes + gained.heapBytes - lost.heapBytes,
  });

  // The log also has the changes that were replaced or have ended. If all of it fits, we can skip the exact sum.
  const whole = withGrowth({ jsonBytes: log.bytes, heapBytes: log.heapBytes });
  if (whole.jsonBytes <= max.jsonBytes && whole.heapBytes <= max.heapBytes) return whole;
  return withGrowth(yield* measureInForce(log, nowMs));
}

function measureInForce(log: ChangeLog, nowMs: number): Steps<Size> {
  return measure(log.changes, (change) => isInForce(log, change, nowMs));
}

function isInForce(log: ChangeLog, change: Change, nowMs: number): boolean {
  return change.isSet && log.isLatest(change) && log.obsoleteAtMs(change) > nowMs;
}

function* measure(changes: readonly Change[], isCounted = (_: Change) => true): Steps<Size> {
  const size = { jsonBytes: 0, heapBytes: 0 };
  for (const change of changes) {
    if (isCounted(change)) {
      const jsonBytes = sizeOf(change);
      size.jsonBytes += jsonBytes;
      size.heapBytes += jsonBytes + CHANGE_BYTES + weighEffect(change);
    }
    yield;
  }
  return size;
}

/** A changed policy is built beside the old one, with all its overrides. */
function weighRebuild([change]: readonly Change[], { byName }: LivePolicies): number {
  if (change?.kind !== "policy") return 0;
  return OVERRIDE_BYTES * (byName.get(change.policy)?.overrides.size ?? 0);
}

/** A request changes either one policy, or overrides. */
function hasTooManyPolicies(log: ChangeLog, [change]: readonly Change[]): boolean {
  if (change?.kind !== "policy") return false;

  const changedPolicies = [...log.policies()].filter(
    (policy) => log.latest({ kind: "policy", policy })?.isSet,
  );
  return new Set([...changedPolicies, change.policy]).size > MAX_POLICIES;
}
