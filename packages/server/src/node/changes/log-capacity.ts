// Bounds the run-time changes that are in force, because every node keeps them all in memory.

import {
  type Change,
  type ChangeLog,
  endOf,
  type OverrideDefinition,
  sizeOf,
} from "tidegate-control";
import type { Steps } from "tidegate-control/base";
import { ProblemError } from "../../base/problem.ts";

const MIB = 2 ** 20;
/** The size of the changes as JSON. One that assigns a plan has about 300 bytes. */
const MAX_BYTES = 96 * MIB;
/** Blocks have more room, so that other overrides cannot keep them out. */
const MAX_BYTES_WITH_BLOCKS = 128 * MIB;
const MAX_POLICIES = 1_000;

/** @throws ProblemError if the log has no room for the changes. Removals always fit. */
export function* requireRoom(log: ChangeLog, changes: readonly Change[], nowMs: number): Steps {
  const added = changes.filter(({ isSet }) => isSet);
  if (added.length === 0) return;

  const areBlocks = added.every(({ after }) => (after as OverrideDefinition).blocked);
  const maxBytes = areBlocks ? MAX_BYTES_WITH_BLOCKS : MAX_BYTES;
  const fitsInBytes = yield* fitsIn(maxBytes, log, added, nowMs);
  if (fitsInBytes && !hasTooManyPolicies(log, added)) return;

  const detail =
    `Changes made at run time are limited to ${maxBytes / MIB} MiB and ${MAX_POLICIES} policies. Move them to the ` +
    "configuration file (`tidegate policy export`), and then remove them.";
  throw new ProblemError("conflict", detail);
}

function* fitsIn(
  maxBytes: number,
  log: ChangeLog,
  added: readonly Change[],
  nowMs: number,
): Steps<boolean> {
  const sizeInForce = (change: Change | undefined) =>
    change !== undefined && endOf(change) > nowMs ? sizeOf(change) : 0;

  let growth = 0;
  for (const change of added) {
    growth += sizeOf(change) - sizeInForce(log.latest(change));
    yield;
  }

  // The log also has the changes that were replaced or have ended. If all of it fits, we can skip the exact sum.
  if (log.bytes + growth <= maxBytes) return true;

  let bytesInForce = 0;
  for (const change of log.changes) {
    if (log.latest(change) === change) bytesInForce += sizeInForce(change);
    yield;
  }
  return bytesInForce + growth <= maxBytes;
}

/** A request changes either one policy, or overrides. */
function hasTooManyPolicies(log: ChangeLog, [change]: readonly Change[]): boolean {
  if (change?.kind !== "policy") return false;

  const changedPolicies = [...log.policies()].filter(
    (policy) => log.latest({ kind: "policy", policy })?.isSet,
  );
  return new Set([...changedPolicies, change.policy]).size > MAX_POLICIES;
}
