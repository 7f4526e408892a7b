// Interprets the response of another API: did its rate limit deny the call, and how long should we wait?

import { optionError } from "../../options/options.ts";
import type { LimitFetchOptions } from "../options.ts";
import { nowMs } from "../time.ts";
import { isFromCache, type ResponseHead, readQuotas, readWaitMs } from "./quota-headers.ts";
import { readNamedQuota } from "./quota-scopes.ts";
import { RESET_TOLERANCE_MS } from "./refill-pattern.ts";
import type { StatedQuota } from "./stated-quota.ts";

export interface ApiVerdict {
  /** Whether the API has carried out the call without an error. */
  readonly isServed: boolean;
  /** Whether the API's rate limit has denied the call, which is therefore safe to send again. */
  readonly isDenied: boolean;
  /** The wait that the API asks for, or 0. */
  readonly waitMs: number;
  /** Whether a pause concerns only the calls that use the same quota. See quota-scopes.ts. */
  readonly isScoped: boolean;
  /** The quotas that the headers state. */
  readonly quotas: readonly StatedQuota[];
}

type VerdictOptions = Pick<LimitFetchOptions, "deniedStatus" | "readQuota">;
type Report = (error: unknown) => void;

/**
 * @param report receives the errors of the application's `readQuota`.
 * @param isSecondaryLimit see github-limits.ts.
 */
export function readVerdict(
  response: ResponseHead,
  options: VerdictOptions,
  report: Report,
  isSecondaryLimit = false,
): ApiVerdict {
  const { status, headers } = response;
  const isServed = status < 400;
  const quotas = findQuotas(response, options, report);

  // A 403 or a 503 may ask for a wait too. But a 503 is no denial by itself, because the call may have run.
  const hasDenialStatus = status === 429 || status === options.deniedStatus;
  const mayAskForWait = hasDenialStatus || status === 403 || status === 503;
  const waitMs = mayAskForWait ? findRequestedWaitMs(response) : 0;

  // GitHub denies with 403, as it does for a missing permission.
  const showsLimit =
    isSecondaryLimit || waitMs > 0 || quotas.some(({ remaining }) => remaining < 1);
  const isDenied = hasDenialStatus || (status === 403 && showsLimit);

  const namesQuota = readNamedQuota(headers) !== undefined;
  const concernsAll = isSecondaryLimit || isGlobalLimit(headers) || status === 503;
  return { isServed, isDenied, waitMs, quotas, isScoped: namesQuota && !concernsAll };
}

/** Whether Discord's limit for all routes together has denied the call. */
function isGlobalLimit(headers: Headers): boolean {
  const isGlobal = headers.get("x-ratelimit-global")?.toLowerCase() === "true";
  return isGlobal || headers.get("x-ratelimit-scope") === "global";
}

function findRequestedWaitMs({ status, headers }: ResponseHead): number {
  const waitMs = readWaitMs(headers, nowMs());

  // Flask-Limiter repeats its reset as Retry-After in every response, even if the quota has room. We then obey it
  // only in a 429.
  const onlyRepeatsReset = readQuotas(headers, nowMs()).some(
    ({ remaining, resetAfterMs }) =>
      remaining > 0 && Math.abs(resetAfterMs - waitMs) <= RESET_TOLERANCE_MS,
  );
  return onlyRepeatsReset && status !== 429 ? 0 : waitMs;
}

function findQuotas(
  { status, headers }: ResponseHead,
  options: VerdictOptions,
  report: Report,
): StatedQuota[] {
  // A response from a cache has the numbers of an earlier call.
  if (isFromCache(headers)) return [];

  const custom = readCustomQuota(headers, options, report);
  return custom === undefined ? readQuotas(headers, nowMs(), status) : [custom];
}

/** Calls the application's `readQuota`. A mistake in it is reported, and then counts as no result. */
function readCustomQuota(
  headers: Headers,
  options: VerdictOptions,
  report: Report,
): StatedQuota | undefined {
  try {
    const quota = options.readQuota?.(headers);
    if (!quota) return undefined;
    if (Number.isFinite(quota.remaining) && Number.isFinite(quota.resetAfterMs)) return quota;

    // An async function is not supported, but its rejection must not go unhandled.
    if (quota instanceof Promise) quota.catch(report);
    const expected = "a function that returns the numbers { remaining, resetAfterMs }";
    report(optionError("readQuota", expected, quota));
  } catch (error) {
    report(error);
  }
  return undefined;
}
