// Helps every store to handle request ids in the same way. An id is an idempotency key: the store records the answer
// under it, and repeats that answer for a retry. To detect an id that was reused for a different request, the record
// also has a string that identifies the request. Records outlast a process, so these strings are a stored format.

import type { TidegateError } from "../errors.ts";
import { invalid, show } from "../options/problem.ts";
import { hasOnlyPermits } from "../ports/parts.ts";
import type { HeldCommand, Part, TakeCommand } from "../ports/store.ts";

/**
 * Returns a string that identifies a request. It leaves out the first policy and key, which are in the record's name.
 * For example, a take of 3 units is "3", their refund is "-3", and a take with a second part is "3;org:4:acme:1".
 * @param whole all parts of the call, if this store or shard gets only some of them.
 */
export function identifyRequest(
  kind: "take" | "give",
  parts: readonly Part[],
  whole: TakeCommand["whole"],
): string {
  const { cost } = parts[0]!;
  // This is the usual request, and the shortcut spares it the lists below.
  if (kind === "take" && parts.length === 1 && whole === undefined) return `${cost}`;

  const sign = kind === "give" ? "-" : "";
  const otherParts = parts.slice(1).map(identifyPart).join("");
  const wholeCall = whole === undefined ? "" : `/${identifyParts(whole)}`;
  return `${sign}${cost}${otherParts}${wholeCall}`;
}

/** Returns a string that identifies parts in any order. */
export function identifyParts(parts: readonly Part[]): string {
  return parts.map(identifyPart).sort().join("");
}

/** A key may contain any character, so its length marks its end. */
function identifyPart({ policy, key, cost }: Part): string {
  return `;${policy.name}:${key.length}:${key}:${cost}`;
}

/** Returns a string that identifies the limits of a request. If it has changed, a recorded answer needs new numbers. */
export function identifyLimits(parts: readonly Part[]): string {
  return parts.map(({ policy }) => policy.identity).join(";");
}

/** Creates the error for an id that was reused for a different request. */
export function reusedId(id: string): TidegateError {
  const got = `${show(id)}, which was used before with another cost or other keys`;
  return invalid({ path: ["id"], expected: "unique to one request", got }, "INVALID_REQUEST");
}

/**
 * Whether a command that settles or extends a reservation must look for its records. It may skip that only if it is a
 * settlement that expects no record, and has only concurrency limits: these have no estimate to correct.
 */
export function needsRecords({ kind, parts, hasNoRecord, mayOvertake }: HeldCommand): boolean {
  // A tombstone takes the place of a record.
  if (mayOvertake) return true;

  const onlyReleasesPermits =
    kind !== "extend" && hasNoRecord && parts.every(({ policy }) => hasOnlyPermits(policy));
  return !onlyReleasesPermits;
}
