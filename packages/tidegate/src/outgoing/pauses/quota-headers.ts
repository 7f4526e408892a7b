// Reads the quotas and the wait that another API states in its response. docs/api-headers.md has the forms and their
// sources. The results have no upper bound; the caller applies one.

import { readDecimal, readHeaderTime, roundWait, splitHeader } from "../../options/header-time.ts";
import { parseQuota, readExhaustedQuotas, readRateLimitField } from "./ietf-fields.ts";
import type { ApiQuota, StatedQuota } from "./stated-quota.ts";

export type ResponseHead = Pick<Response, "status" | "headers">;

const SECOND_MS = 1_000;

/** Matches "x-ratelimit-userremaining", "x-ratelimit-remaining-tokens" and "anthropic-ratelimit-requests-remaining". */
const REMAINING_HEADER = /^(x-|anthropic-)?rate-?limit-.*remaining(-|$)/;

/** Matches "retry-after", also with the name of a throttler that Nest appends, but not "retry-after-ms". */
const RETRY_AFTER_HEADER = /^retry-after($|-(?!ms$))/;

/** The headers of a wait in milliseconds. They are more exact than a Retry-After in the same response. */
const WAIT_MS_HEADERS = ["retry-after-ms", "x-ms-retry-after-ms"];

/** Matches "cache-status" (RFC 9211), "cf-cache-status", "x-cache-status", "x-cache" and "x-vercel-cache". */
const CACHE_STATUS_HEADER = /(^|-)cache(-status)?$/;
/** Matches "HIT", "TCP_HIT" and "edge; hit", but not "edge; fwd=stale", which is a miss. */
const CACHE_HIT = /(^|[\s,;_])(hit|stale|updating|revalidated)($|[\s,;])/i;

/** Returns each quota that has a valid remainder and a valid reset. `nowMs` is the wall-clock time. */
export function readQuotas(headers: Headers, nowMs: number, status = 200): StatedQuota[] {
  const serverNowMs = estimateServerTime(headers, nowMs);
  const standard = readRateLimitField(headers.get("ratelimit") ?? "", serverNowMs).filter(isValid);

  // Beside RateLimit, an older header may describe the same quota, with the later time when it is full again.
  const repeatsStandard = (quota: ApiQuota) =>
    standard.some(
      ({ remaining, resetAfterMs }) =>
        remaining === quota.remaining && resetAfterMs <= quota.resetAfterMs,
    );
  const older = headerNamesMatching(headers, REMAINING_HEADER)
    .flatMap((name) => readSeparateHeaders({ headers, status }, name, serverNowMs))
    .filter((quota) => isValid(quota) && !repeatsStandard(quota));

  const quotas = withoutDuplicates([...standard, ...older]);
  if (quotas.some(({ remaining }) => remaining === 0)) return quotas;

  // A quota that is used up may have been dropped above, because it states no reset.
  return [...readExhaustedQuotas(headers), ...quotas];
}

/** Returns the wait that the response asks for, or 0. If the header is repeated, the longest wait applies. */
export function readWaitMs(headers: Headers, nowMs: number): number {
  const exactWaits = WAIT_MS_HEADERS.flatMap((name) => splitHeader(headers.get(name))).map(
    readDecimal,
  );
  const exactMs = roundWait(longest(exactWaits));
  if (exactMs > 0) return exactMs;

  const serverNowMs = estimateServerTime(headers, nowMs);
  const retryAfters = headerNamesMatching(headers, RETRY_AFTER_HEADER).flatMap((name) =>
    splitHeader(headers.get(name)),
  );
  return longest(retryAfters.map((text) => readHeaderTime(text, serverNowMs)));
}

export function isFromCache(headers: Headers): boolean {
  // `Age: 0` is no sign of a cache, because Varnish also sends it with a miss.
  if (Number(headers.get("age")) > 0) return true;
  return headerNamesMatching(headers, CACHE_STATUS_HEADER).some((name) =>
    CACHE_HIT.test(headers.get(name)!),
  );
}

/** Reads a header such as X-RateLimit-Remaining with its siblings -Reset and -Limit. Each may list several quotas. */
function readSeparateHeaders(
  { headers, status }: ResponseHead,
  remainingName: string,
  serverNowMs: number,
): StatedQuota[] {
  const sibling = (word: string) => headers.get(remainingName.replace("remaining", word));
  // Discord sends both, and Reset-After does not depend on a clock.
  const resets = splitHeader(sibling("reset-after") ?? sibling("reset"));
  const limits = splitHeader(sibling("limit")).map(readDecimal);

  return splitHeader(headers.get(remainingName)).map((text, index) => {
    // hapi counts below 0 in a denial. In other responses, Azure's -1 means no limit, and stays invalid.
    const remaining = status === 429 ? text.replace(/^-\d+$/, "0") : text;
    const reset = resets[index] ?? resets[0];
    const limit = limits[index] ?? 0;

    // A server with several limits may show a different one in each response, so the limit is part of the id.
    const id = `${remainingName} ${index} ${limit}`;
    return { ...parseQuota({ remaining, reset }, serverNowMs), limit, id };
  });
}

/** A server may state one quota in two forms, each rounded up to a second. The earlier reset is the more exact. */
function withoutDuplicates(quotas: readonly StatedQuota[]): StatedQuota[] {
  const sorted = quotas.toSorted(
    (a, b) => a.remaining - b.remaining || a.resetAfterMs - b.resetAfterMs,
  );
  return sorted.filter(({ remaining, resetAfterMs }, index) => {
    const previous = sorted[index - 1];
    return previous?.remaining !== remaining || resetAfterMs - previous.resetAfterMs >= SECOND_MS;
  });
}

/** Returns the time on the server's clock, from which a reset counts if it is a date. */
function estimateServerTime(headers: Headers, nowMs: number): number {
  const dateMs = Date.parse(splitHeader(headers.get("date"))[0] ?? "");
  if (Number.isNaN(dateMs)) return nowMs;

  // Date is rounded down to a second, and the response may take another second to arrive. If our clock is within that
  // range, it is the more exact one.
  const latestSentMs = dateMs + SECOND_MS;
  const doClocksAgree = nowMs >= dateMs && nowMs < latestSentMs + SECOND_MS;
  return doClocksAgree ? Math.min(nowMs, latestSentMs) : dateMs;
}

/** A number that could not be parsed is NaN, and fails this test. */
function isValid({ remaining, resetAfterMs }: ApiQuota): boolean {
  return remaining >= 0 && resetAfterMs >= 0;
}

/** Unlike Math.max, this ignores NaN. */
function longest(waits: readonly number[]): number {
  return waits.reduce((max, wait) => (wait > max ? wait : max), 0);
}

function headerNamesMatching(headers: Headers, pattern: RegExp): string[] {
  return [...headers.keys()].filter((name) => pattern.test(name));
}
