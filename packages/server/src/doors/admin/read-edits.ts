// Reads the bodies of admin requests. Definitions go through the reader of the configuration file, as JSON is YAML. So
// the API accepts the same policies as the file, and an export is a valid file.

import type { PolicyOptions } from "tidegate";
import { parseDuration, requestError, validateNumber } from "tidegate/validation";
import type { Caller } from "../../access/caller.ts";
import { toIso, toMs } from "../../base/dates.ts";
import { ProblemError } from "../../base/problem.ts";
import { readFileSettings } from "../../config/read-file.ts";
import { defineOverride, definePolicy } from "../../node/control/definitions.ts";
import type { Authorship } from "../../node/control/edits.ts";
import type { ChangeRequest, OverrideDefinition, PolicyDefinition } from "../../node/resources.ts";
import { readFields, type Shape } from "../http/request-body.ts";

const CHANGE: Shape = {
  reason: { type: "string", expected: 'a text such as "ticket 4711"', needed: true },
  author: { type: "string", expected: "a name" },
  revision: { type: "number", expected: "a whole number" },
};
export const KEY: Shape = { key: { type: "string", expected: "a string", needed: true } };
export const POLICY: Shape = {
  definition: {
    type: "object",
    expected: "a policy as in the file, with its limits",
    needed: true,
  },
};
export const OVERRIDE: Shape = {
  ...KEY,
  limits: { type: "list", expected: "a list of limits as in the file" },
  unlimited: { type: "boolean", expected: "true" },
  blocked: { type: "boolean", expected: "true" },
  until: { type: "string", expected: 'a time such as "2027-01-31T12:00:00Z"' },
  for: { type: "string", expected: 'a duration such as "1h"' },
};

export type OverrideBody = OverrideDefinition & { readonly key: string; readonly for?: string };

/** Splits a body into the members of every change, and those of `shape`. */
export function readChange<Fields>(
  body: unknown,
  shape: Shape,
  caller: Caller,
): {
  readonly by: Authorship & { readonly revision: number | undefined };
  readonly fields: Fields;
} {
  const {
    reason,
    author = caller.name,
    revision,
    ...fields
  } = readFields<ChangeRequest>(body, [], { ...shape, ...CHANGE });
  validateLine("reason", reason, 500);
  validateLine("author", author, 200);
  if (revision !== undefined) {
    validateNumber("revision", revision, { least: 0, most: Number.MAX_SAFE_INTEGER, whole: true });
  }
  return { by: { author, caller: caller.name, reason, revision }, fields: fields as Fields };
}

function validateLine(field: string, text: string, most: number): void {
  if (text.trim() !== "" && text.length <= most && !/\p{Cc}/u.test(text)) return;
  throw requestError(field, `one line of 1 to ${most} characters`, text);
}

export function readPolicyDefinition(name: string, definition: object | null): PolicyDefinition {
  if (definition !== null && "overrides" in definition) {
    const detail =
      "definition.overrides must be left out: a policy keeps its overrides, and each is set on its own";
    throw new ProblemError("invalid-request", detail, "definition.overrides");
  }
  return definePolicy(readPolicy(name, definition, ""));
}

export function readOverrideDefinition(
  policy: PolicyOptions,
  body: OverrideBody,
  nowMs: number,
): OverrideDefinition {
  const { for: duration, ...override } = body;
  if (duration !== undefined) {
    if (body.until !== undefined) throw requestError("for", "left out if there is until", duration);
    override.until = toIso(nowMs + parseDuration("for", duration));
  }
  const whole = { limits: definePolicy(policy).limits, overrides: [override] };
  const definition = defineOverride(readPolicy("p", whole, "overrides[0]").overrides![0]!);
  if (toMs(definition.until ?? nowMs + 1) <= nowMs)
    throw requestError("until", "in the future", body.until);
  return definition;
}

/** @param part the path of the body within the policy. Errors name their fields without it. */
function readPolicy(name: string, definition: unknown, part: string): PolicyOptions {
  const text = JSON.stringify({ policies: { [name]: definition } });
  const { policies, problems } = readFileSettings("body", Buffer.from(text), {});
  if (problems.length === 0) return policies.get(name)!;
  const path = `policies.${name}${part && `.${part}`}`;
  const lines = problems.slice(0, 10).map(({ message }) => {
    return message
      .replace(`${path}.`, "")
      .replace(`${path} `, part === "" ? "definition " : "The body ");
  });
  throw new ProblemError("invalid-request", lines.join("\n"));
}
