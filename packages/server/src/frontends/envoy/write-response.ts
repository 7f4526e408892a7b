// Encodes the RateLimitResponse of proto/envoy/service/ratelimit/v3/rls.proto.

import {
  type Decision,
  type LimitDescription,
  type PolicyDescription,
  type RateLimitHeaders,
  rateLimitHeaders,
} from "tidegate";
import { MAX_WAIT_MS } from "tidegate/internal/options";
import { resetSeconds } from "tidegate/internal/service";
import { writer } from "../../net/protobuf/wire-writer.ts";
import { MAX_UINT32, UNITS } from "./units.ts";

/** The answer for one descriptor. */
export interface DescriptorStatus {
  readonly isDenied: boolean;
  /** Both are set if the limiter has decided the descriptor. */
  readonly decision?: Decision;
  readonly description?: PolicyDescription;
}

/** The names of envoyproxy/ratelimit's three headers, which each have one number of the strictest limit. */
export type NumberHeaders = Readonly<Record<"limit" | "remaining" | "reset", string>>;

type Decided = Required<DescriptorStatus>;

const OK = 1;
const OVER_LIMIT = 2;
const DAY_SECONDS = 86_400;

/** @param hasHeaders whether to send `RateLimit` and `RateLimit-Policy`. The advice to retry does not depend on it. */
export function writeResponse(
  statuses: readonly DescriptorStatus[],
  hasHeaders: boolean,
  names?: NumberHeaders,
): Buffer {
  const isDenied = statuses.some((status) => status.isDenied);
  const bound = isDenied || hasHeaders || names ? strictest(statuses, isDenied) : undefined;
  const headers = bound ? rateLimitHeaders(bound.decision, bound.description) : {};
  return writer.encode(() => {
    writer.int64(1, isDenied ? OVER_LIMIT : OK);
    for (const status of statuses) writer.nested(2, () => writeStatus(status));
    for (const name in headers) {
      if (name === "RateLimit" || name === "RateLimit-Policy" ? !hasHeaders : !isDenied) continue;
      writeHeader(name, headers[name as keyof RateLimitHeaders]!);
    }
    // An unlimited key has no numbers.
    if (!names || !bound || (!isDenied && bound.description.limits.length === 0)) return;
    writeHeader(names.limit, bound.decision.limit);
    writeHeader(names.remaining, bound.decision.remaining);
    writeHeader(names.reset, resetSeconds(bound.decision, bound.description));
  });
}

function writeHeader(name: string, value: string | number): void {
  writer.nested(3, () => {
    writer.string(1, name);
    writer.string(2, `${value}`);
  });
}

/** Returns the status with the longest wait, or else with the fewest remaining units. Shadow policies do not count. */
function strictest(statuses: readonly DescriptorStatus[], isDenied: boolean): Decided | undefined {
  let bound: Decided | undefined;
  for (const status of statuses as readonly Decided[]) {
    if (status.isDenied !== isDenied || status.description?.shadow !== false) continue;
    if (bound === undefined || isStricter(status.decision, bound.decision)) bound = status;
  }
  return bound;
}

export function isStricter(a: Decision, b: Decision): boolean {
  const longerMs = (a.retryAfterMs ?? Number.MAX_VALUE) - (b.retryAfterMs ?? Number.MAX_VALUE);
  return longerMs === 0 ? a.remaining < b.remaining : longerMs > 0;
}

function writeStatus({ isDenied, decision, description }: DescriptorStatus): void {
  writer.int64(1, isDenied ? OVER_LIMIT : OK);
  const limit = description?.limits.find(({ name }) => name === decision?.limitName);
  let resetMs: number | undefined;
  // A blocked key has a limit of 0 without a window. An unlimited key has no numbers.
  if (decision !== undefined && (limit !== undefined || decision.limit === 0)) {
    writer.nested(2, () => {
      writer.int64(1, Math.min(decision.limit, MAX_UINT32));
      if (limit !== undefined) writeWindow(limit, decision.policy);
    });
    writer.int64(3, Math.min(decision.remaining, MAX_UINT32));
    resetMs = description ? 1_000 * resetSeconds(decision, description) : decision.resetAfterMs;
  }
  // Envoy's own headers turn the reset of a denial into a wait, and a missing one into a second.
  if (isDenied && decision?.retryAfterMs === null) resetMs = MAX_WAIT_MS;
  // Envoy would round a fraction down.
  if (resetMs !== undefined) writer.wrappedInt64(4, Math.ceil(resetMs / 1_000));
}

function writeWindow({ name, algorithm, windowMs }: LimitDescription, policy: string): void {
  let seconds = Math.ceil(windowMs / 1_000);
  // A calendar month is described by its shortest length.
  if (algorithm === "calendar-window" && seconds === 28 * DAY_SECONDS) seconds = 30 * DAY_SECONDS;
  // The comparison saves most of the divisions, which are slow.
  const unit = UNITS.find(
    (candidate) => seconds >= candidate.seconds && seconds % candidate.seconds === 0,
  )!;
  writer.int64(2, unit.code);
  if (name !== policy) writer.string(3, name);
  if (seconds > unit.seconds) writer.wrappedInt64(4, seconds / unit.seconds);
}
