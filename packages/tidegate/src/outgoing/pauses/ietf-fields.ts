// Parses the header fields RateLimit and RateLimit-Policy in the response of another API. Their IETF draft has changed
// its syntax several times:
//
//   draft 7          RateLimit: limit=100, remaining=5, reset=30
//   drafts 8 to 11   RateLimit: "minute";r=5;t=30, "day";r=900;t=7200
//   draft 12         RateLimit: "minute";a=5;w=30
//
// Since draft 8, RateLimit-Policy has an item with the same name for each quota, such as "minute";q=100;w=60.

import { readDecimal, readHeaderTime } from "../../options/header-time.ts";
import type { ApiQuota, StatedQuota } from "./stated-quota.ts";

const ESCAPED_CHARACTER = /\\./g;
const QUOTED_STRING = /"[^"]*"/g;
/** Captures a quoted name or a bare one, and the parameters up to the next comma. */
const LIST_ITEM = /(?:"(?<quotedName>[^"]*)"|(?<bareName>[^\s,;"]+))(?<parameters>[^,]*)/g;

/** Reads RateLimit in the syntax of every draft. Syntax that does not match yields NaN, which the caller must drop. */
export function readRateLimitField(field: string, serverNowMs: number): StatedQuota[] {
  // The names are not needed here, and may contain commas and semicolons.
  const withoutNames = field.replace(ESCAPED_CHARACTER, "").replace(QUOTED_STRING, "");
  return [
    ...readDraft7(withoutNames, serverNowMs),
    ...readDraft8OrLater(withoutNames, serverNowMs),
  ];
}

/** Reads quotas that are used up. Tomcat states no reset for them, so we take the window from RateLimit-Policy. */
export function readExhaustedQuotas(headers: Headers): StatedQuota[] {
  const exhaustedNames = splitList(headers.get("ratelimit"))
    .filter(({ parameters }) => readParameters(parameters).remaining === "0")
    .map(({ name }) => name);

  return splitList(headers.get("ratelimit-policy"))
    .filter(({ name }) => exhaustedNames.includes(name))
    .map(({ parameters }) => Number(valuesOf(parameters, "w")[0]))
    .filter((windowSeconds) => windowSeconds > 0)
    .map((windowSeconds) => ({ remaining: 0, resetAfterMs: windowSeconds * 1_000 }));
}

/** Converts the strings of a header to numbers. A missing or invalid one becomes NaN. */
export function parseQuota(
  { remaining = "", reset = "" }: { remaining: string | undefined; reset: string | undefined },
  serverNowMs: number,
): ApiQuota {
  return {
    remaining: Math.floor(readDecimal(remaining)),
    resetAfterMs: readHeaderTime(reset, serverNowMs),
  };
}

/** If the field is repeated, each parameter occurs once for each quota. */
function readDraft7(field: string, serverNowMs: number): StatedQuota[] {
  const limits = valuesOf(field, "limit");
  const resets = valuesOf(field, "reset");
  return valuesOf(field, "remaining").map((remaining, index) => {
    const limit = Number(limits[index]);
    const quota = parseQuota({ remaining, reset: resets[index] }, serverNowMs);
    return { ...quota, limit, id: `${index} ${limit}` };
  });
}

function readDraft8OrLater(field: string, serverNowMs: number): StatedQuota[] {
  return field.split(",").map((item, index) => {
    const quota = parseQuota(readParameters(item), serverNowMs);
    // The id lets us follow how a quota refills. One with nothing left gets none: by these drafts, no call passes
    // before its reset.
    return { ...quota, id: quota.remaining > 0 ? `${index}` : undefined };
  });
}

function readParameters(item: string): {
  remaining: string | undefined;
  reset: string | undefined;
} {
  const parameter = (name: string) => valuesOf(item, name)[0];
  const isDraft12 = parameter("r") === undefined;
  return isDraft12
    ? { remaining: parameter("a"), reset: parameter("w") }
    : { remaining: parameter("r"), reset: parameter("t") };
}

/** Splits a list such as `"minute";q=9;w=60, day;q=90`. */
function splitList(field: string | null): { name: string; parameters: string }[] {
  const matches = (field ?? "").replace(ESCAPED_CHARACTER, "").matchAll(LIST_ITEM);
  return [...matches].map(({ groups }) => {
    const { quotedName, bareName = "", parameters = "" } = groups ?? {};
    return { name: quotedName ?? bareName, parameters };
  });
}

/** Returns the value of each `name=value` in a string. */
function valuesOf(text: string, name: string): string[] {
  const prefix = `${name}=`;
  const assignments = text.split(/[\s,;]/).filter((word) => word.startsWith(prefix));
  return assignments.map((word) => word.slice(prefix.length));
}
