// Identifies requests, so that every store detects an id that was reused for a different request.

import type { TidegateError } from "../errors.ts";
import { invalid, show } from "../options/problem.ts";
import { hasOnlyPermits } from "../ports/parts.ts";
import type { HeldCommand, Part, TakeCommand } from "../ports/store.ts";

/** Returns a string that identifies a request. The first policy and key are missing: they are in the record's name. */
export function identifyRequest(
  kind: "take" | "give",
  parts: readonly Part[],
  whole: TakeCommand["whole"],
): string {
  if (kind === "take" && parts.length === 1 && whole === undefined) return `${parts[0]!.cost}`;
  const [first, ...others] = parts;
  const all = whole === undefined ? "" : `/${listText(whole)}`;
  return `${kind === "give" ? "-" : ""}${first!.cost}${others.map(textOf).join("")}${all}`;
}

/** Returns a string that identifies parts in any order. */
export function listText(parts: readonly Part[]): string {
  return parts.map(textOf).sort().join("");
}

function textOf({ policy, key, cost }: Part): string {
  return `;${policy.name}:${key.length}:${key}:${cost}`;
}

/** Returns a string that identifies the limits of a request. If it has changed, a recorded answer needs new numbers. */
export function limitsOf(parts: readonly Part[]): string {
  return parts.map(({ policy }) => policy.identity).join(";");
}

/** Creates the error for an id that was reused for a different request. */
export function reusedId(id: string): TidegateError {
  const got = `${show(id)}, which was used before with another cost or other keys`;
  return invalid({ path: ["id"], expected: "unique to one request", got }, "INVALID_REQUEST");
}

/** Whether a command must look for records. Permits alone have no estimate to settle. */
export function needsRecords({ kind, parts, hasNoRecord }: HeldCommand): boolean {
  return kind === "extend" || !hasNoRecord || !parts.every(({ policy }) => hasOnlyPermits(policy));
}
