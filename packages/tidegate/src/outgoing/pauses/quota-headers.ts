// Reads the quotas and the wait that another API states in its response. docs/api-headers.md has the forms and their
// sources. The results have no upper bound; the caller applies one.

import { readDecimal, readHeaderTime, roundWait, splitHeader } from "../../options/header-time.ts";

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

export type ResponseHead = Pick<Response, "status" | "headers">;

export interface StatedQuota extends ApiQuota {
  /** Identifies the quota in later responses. Absent if the reset needs no interpretation. */
  readonly id?: string | undefined;
  readonly limit?: number;
}

/** Matches "x-ratelimit-userremaining", "x-ratelimit-remaining-tokens" and "anthropic-ratelimit-requests-remaining". */
const REMAINING = /^(x-|anthropic-)?rate-?limit-.*remaining(-|$)/;

/** Nest appends the name of its throttler. */
const RETRY_AFTER = /^retry-after($|-(?!ms$))/;

/** The headers of a wait in milliseconds. They are more exact than a Retry-After in the same response. */
const WAITS_IN_MS = ["retry-after-ms", "x-ms-retry-after-ms"];

/** Matches "cache-status" (RFC 9211), "cf-cache-status", "x-cache-status", "x-cache" and "x-vercel-cache". */
const CACHE_STATUS = /(^|-)cache(-status)?$/;
/** Matches "HIT", "TCP_HIT" and "edge; hit", but not "edge; fwd=stale", which is a miss. */
const CACHE_HIT = /(^|[\s,;_])(hit|stale|updating|revalidated)($|[\s,;])/i;

/** `Age: 0` is no sign of a cache, because Varnish also sends it with a miss. */
export function isFromCache(headers: Headers): boolean {
  if (Number(headers.get("age")) > 0) return true;
  return namesOf(headers, CACHE_STATUS).some((name) => CACHE_HIT.test(headers.get(name)!));
}

/** Returns each quota that has a valid remainder and a valid reset. `nowMs` is the wall-clock time. */
export function readQuotas(headers: Headers, nowMs: number, status = 200): StatedQuota[] {
  const serverNowMs = serverTime(headers, nowMs);
  const isValid = (quota: ApiQuota) => quota.remaining >= 0 && quota.resetAfterMs >= 0;
  const standard = readIetfField(headers.get("ratelimit") ?? "", serverNowMs).filter(isValid);
  // Beside RateLimit, an older header may state when the same quota is full again.
  const isRepeat = (pair: ApiQuota) =>
    standard.some(
      ({ remaining, resetAfterMs }) =>
        remaining === pair.remaining && resetAfterMs <= pair.resetAfterMs,
    );
  const pairs = namesOf(headers, REMAINING)
    .flatMap((name) => readPair({ headers, status }, name, serverNowMs))
    .filter((pair) => isValid(pair) && !isRepeat(pair));
  const quotas = withoutRepeats([...standard, ...pairs]);
  if (quotas.some(({ remaining }) => remaining === 0)) return quotas;
  return [...readExhausted(headers), ...quotas];
}

/** Reads quotas that are used up and state no reset, as Tomcat's. They have room again after their policy's window. */
function readExhausted(headers: Headers): StatedQuota[] {
  const policies = itemsOf(headers.get("ratelimit-policy"));
  const items = itemsOf(headers.get("ratelimit"));
  const names = items
    .filter(({ rest }) => readItem(rest).remaining === "0")
    .map(({ name }) => name);
  return policies
    .filter(({ name }) => names.includes(name))
    .map(({ rest }) => ({ remaining: 0, resetAfterMs: 1_000 * Number(parameters(rest, "w")[0]) }))
    .filter(({ resetAfterMs }) => resetAfterMs > 0);
}

/** Splits a list such as `"minute";q=9;w=60, day;q=90`. A quoted name may contain commas and semicolons. */
function itemsOf(field: string | null): { name: string; rest: string }[] {
  const items = (field ?? "").replace(/\\./g, "").matchAll(/(?:"([^"]*)"|([^\s,;"]+))([^,]*)/g);
  return [...items].map(([, quoted, token, rest]) => ({ name: quoted ?? token!, rest: rest! }));
}

function namesOf(headers: Headers, pattern: RegExp): string[] {
  return [...headers.keys()].filter((name) => pattern.test(name));
}

/** Returns the wait that the response asks for, or 0. If the header is repeated, the longest wait applies. */
export function readWaitMs(headers: Headers, nowMs: number): number {
  const serverNowMs = serverTime(headers, nowMs);
  const exact = WAITS_IN_MS.flatMap((name) => splitHeader(headers.get(name))).map(readDecimal);
  const usual = namesOf(headers, RETRY_AFTER)
    .flatMap((name) => splitHeader(headers.get(name)))
    .map((text) => readHeaderTime(text, serverNowMs));
  return roundWait(longest(exact)) || longest(usual);
}

function longest(waits: readonly number[]): number {
  return waits.reduce((max, wait) => (wait > max ? wait : max), 0);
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
function readPair({ headers, status }: ResponseHead, name: string, nowMs: number): StatedQuota[] {
  const sibling = (word: string) => headers.get(name.replace("remaining", word));
  // Discord sends both, and Reset-After does not depend on a clock.
  const resets = splitHeader(sibling("reset-after") ?? sibling("reset"));
  const limits = splitHeader(sibling("limit")).map(readDecimal);
  return splitHeader(headers.get(name)).map((text, index) => {
    // hapi counts below 0 in a denial. In other responses, Azure's -1 means no limit.
    const remaining = status === 429 ? text.replace(/^-\d+$/, "0") : text;
    const limit = limits[index] ?? 0;
    // A server with several limits may show a different one in each response.
    const id = `${name} ${index} ${limit}`;
    return { ...parseQuota([remaining, resets[index] ?? resets[0]], nowMs), limit, id };
  });
}

/** Reads `limit=9, remaining=5, reset=30` of draft 7, and lists such as `"minute";r=5;t=30` of later drafts. */
function readIetfField(value: string, nowMs: number): StatedQuota[] {
  // A quoted name may contain commas and semicolons.
  const field = value.replace(/\\./g, "").replace(/"[^"]*"/g, "");
  const resets = parameters(field, "reset");
  const older = parameters(field, "remaining").map((remaining, index) => {
    const limit = Number(parameters(field, "limit")[index]);
    return { ...parseQuota([remaining, resets[index]], nowMs), limit, id: `${index} ${limit}` };
  });
  const newer = field.split(",").map((item, index) => {
    const { remaining, reset } = readItem(item);
    const quota = parseQuota([remaining, reset], nowMs);
    // By these drafts, a remainder of 0 means that no call passes before the reset.
    return { ...quota, id: quota.remaining > 0 ? `${index}` : undefined };
  });
  return [...older, ...newer];
}

/** Reads an item of the field RateLimit. Drafts 8 to 11 name its parameters `r` and `t`, and draft 12 `a` and `w`. */
function readItem(item: string): { remaining: string | undefined; reset: string | undefined } {
  const first = (name: string) => parameters(item, name)[0];
  return first("r") === undefined
    ? { remaining: first("a"), reset: first("w") }
    : { remaining: first("r"), reset: first("t") };
}

function parameters(text: string, name: string): string[] {
  const matches = text.split(/[\s,;]/).filter((word) => word.startsWith(`${name}=`));
  return matches.map((word) => word.slice(name.length + 1));
}

function parseQuota(
  [remaining = "", reset = ""]: readonly (string | undefined)[],
  nowMs: number,
): ApiQuota {
  return {
    remaining: Math.floor(readDecimal(remaining)),
    resetAfterMs: readHeaderTime(reset, nowMs),
  };
}

/** A server may state one quota in two forms, each rounded up to a second. The earlier reset is the more exact. */
function withoutRepeats(quotas: StatedQuota[]): StatedQuota[] {
  quotas.sort((a, b) => a.remaining - b.remaining || a.resetAfterMs - b.resetAfterMs);
  return quotas.filter(({ remaining, resetAfterMs }, index) => {
    const previous = quotas[index - 1];
    return previous?.remaining !== remaining || resetAfterMs - previous.resetAfterMs >= 1_000;
  });
}
