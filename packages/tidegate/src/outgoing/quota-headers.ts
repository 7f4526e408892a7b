// Reads the quotas and the wait that another API states in its response. docs/api-headers.md has the forms and their
// sources. The results have no upper bound; the caller applies one.

import { readDecimal, readHeaderTime, roundWait, splitHeader } from "../options/header-time.ts";

/**
 * The state of a quota of another API, as one of its responses states it.
 * @example
 * const quota = { remaining: 3, resetAfterMs: 20_000 };
 */
export interface ApiQuota {
  /** The units that are left after this response: usually calls, but tokens in a quota of tokens. */
  readonly remaining: number;
  /** Milliseconds from this response until the quota resets. */
  readonly resetAfterMs: number;
}

/** Matches "x-ratelimit-remaining", "x-ratelimit-remaining-tokens" and "anthropic-ratelimit-requests-remaining". */
const REMAINING = /^(x-|anthropic-)?rate-?limit-(.+-)?remaining(-|$)/;

/** The headers of a wait in milliseconds. They are more exact than a Retry-After in the same response. */
const WAITS_IN_MS = ["retry-after-ms", "x-ms-retry-after-ms"];

/** Returns each quota that has a valid remainder and a valid reset. `nowMs` is the wall-clock time. */
export function readQuotas(headers: Headers, nowMs: number): ApiQuota[] {
  const serverNowMs = serverTime(headers, nowMs);
  const quotas: ApiQuota[] = [];
  headers.forEach((value, name) => {
    if (name === "ratelimit") quotas.push(...readIetfField(value, serverNowMs));
    else if (REMAINING.test(name)) quotas.push(...readPair(headers, name, serverNowMs));
  });
  return withoutRepeats(quotas.filter((quota) => quota.remaining >= 0 && quota.resetAfterMs >= 0));
}

/** Returns the wait that the response asks for, or 0. If the header is repeated, the longest wait applies. */
export function readWaitMs(headers: Headers, nowMs: number): number {
  const serverNowMs = serverTime(headers, nowMs);
  const exact = WAITS_IN_MS.flatMap((name) => splitHeader(headers.get(name))).map(readDecimal);
  const usual = splitHeader(headers.get("retry-after")).map((text) =>
    readHeaderTime(text, serverNowMs),
  );
  return roundWait(longest(exact)) || longest(usual);
}

function longest(waits: readonly number[]): number {
  return waits.reduce((most, wait) => (wait > most ? wait : most), 0);
}

/**
 * Estimates the server's clock. Date is rounded down to a second, so our own clock is more exact if it agrees with
 * that. The response may take one more second to arrive.
 */
function serverTime(headers: Headers, nowMs: number): number {
  const dateMs = Date.parse(splitHeader(headers.get("date"))[0] ?? "");
  if (Number.isNaN(dateMs)) return nowMs;
  return nowMs >= dateMs && nowMs < dateMs + 2_000 ? Math.min(nowMs, dateMs + 1_000) : dateMs;
}

/** Reads a header of remaining units, and the header of its reset. */
function readPair(headers: Headers, name: string, nowMs: number): ApiQuota[] {
  const sibling = (word: string) => headers.get(name.replace("remaining", word));
  // Discord sends both, and Reset-After does not depend on a clock.
  const resets = splitHeader(sibling("reset-after") ?? sibling("reset"));
  return splitHeader(headers.get(name)).map((remaining, index) =>
    quotaOf([remaining, resets[index] ?? resets[0]], nowMs),
  );
}

/** Reads `limit=9, remaining=5, reset=30` of draft 7, and `"minute";r=5;t=30, "day";r=80;t=900` of later drafts. */
function readIetfField(value: string, nowMs: number): ApiQuota[] {
  // A quoted name may contain commas and semicolons.
  const field = value.replace(/\\./g, "").replace(/"[^"]*"/g, "");
  const resets = parameters(field, "reset");
  return [
    ...parameters(field, "remaining").map((remaining, index) => [remaining, resets[index]]),
    ...field.split(",").map((item) => [parameters(item, "r")[0], parameters(item, "t")[0]]),
  ].map((pair) => quotaOf(pair, nowMs));
}

function parameters(text: string, name: string): string[] {
  const matches = text.split(/[\s,;]/).filter((word) => word.startsWith(`${name}=`));
  return matches.map((word) => word.slice(name.length + 1));
}

function quotaOf(
  [remaining = "", reset = ""]: readonly (string | undefined)[],
  nowMs: number,
): ApiQuota {
  return {
    remaining: Math.floor(readDecimal(remaining)),
    resetAfterMs: readHeaderTime(reset, nowMs),
  };
}

/** A server may state one quota in two forms, each rounded up to a second. The earlier reset is the more exact. */
function withoutRepeats(quotas: ApiQuota[]): ApiQuota[] {
  quotas.sort((a, b) => a.remaining - b.remaining || a.resetAfterMs - b.resetAfterMs);
  return quotas.filter(({ remaining, resetAfterMs }, index) => {
    const previous = quotas[index - 1];
    return previous?.remaining !== remaining || resetAfterMs - previous.resetAfterMs >= 1_000;
  });
}
