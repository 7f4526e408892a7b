// Encodes the RateLimitResponse of proto/envoy/service/ratelimit/v3/rls.proto.

import {
  type Decision,
  type LimitDescription,
  type PolicyDescription,
  type RateLimitHeaders,
  rateLimitHeaders,
} from "tidegate";
import { MAX_WAIT_MS } from "tidegate/validation";
import { bytesTag, varintTag } from "../../net/protobuf/wire-reader.ts";
import { WireWriter } from "../../net/protobuf/wire-writer.ts";
import { MAX_UINT32, UNITS } from "./units.ts";

/** The answer for one descriptor. */
export interface DescriptorStatus {
  readonly isDenied: boolean;
  /** Both are set if the limiter has decided the descriptor. */
  readonly decision?: Decision;
  readonly description?: PolicyDescription;
  /** Whether Envoy has sent a limit of 0 for the descriptor. It then has no decision. */
  readonly hasNoUnits?: boolean;
}

type Decided = Required<DescriptorStatus>;

const OK = 1;
const OVER_LIMIT = 2;
/** More than a status takes, and more than a header takes besides its value. */
const ITEM_BYTES = 256;
const DAY_SECONDS = 86_400;
const NO_RETRY: RateLimitHeaders = { "X-Should-Retry": "false" };

const writer = new WireWriter();

/** @param hasHeaders whether to send `RateLimit` and `RateLimit-Policy`. The advice to retry does not depend on it. */
export function writeResponse(statuses: readonly DescriptorStatus[], hasHeaders: boolean): Buffer {
  const isDenied = statuses.some((status) => status.isDenied);
  writer.begin();
  writer.reserve(ITEM_BYTES * statuses.length);
  writer.int64(varintTag(1), isDenied ? OVER_LIMIT : OK);
  for (const status of statuses) writeStatus(status);
  const bound = isDenied || hasHeaders ? strictest(statuses, isDenied) : undefined;
  const decided = bound ? rateLimitHeaders(bound.decision, bound.description) : {};
  const isHopeless = isDenied && statuses.some((status) => status.isDenied && status.hasNoUnits);
  const headers = isHopeless ? NO_RETRY : decided;
  for (const name in headers) {
    if (name === "RateLimit" || name === "RateLimit-Policy" ? !hasHeaders : !isDenied) continue;
    const value = headers[name as keyof RateLimitHeaders]!;
    writer.reserve(ITEM_BYTES + value.length);
    const header = writer.startMessage(bytesTag(3));
    writer.string(bytesTag(1), name);
    writer.string(bytesTag(2), value);
    writer.endMessage(header);
  }
  return writer.finish();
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

function isStricter(a: Decision, b: Decision): boolean {
  const longerMs = (a.retryAfterMs ?? Number.MAX_VALUE) - (b.retryAfterMs ?? Number.MAX_VALUE);
  return longerMs === 0 ? a.remaining < b.remaining : longerMs > 0;
}

function writeStatus({ isDenied, decision, description, hasNoUnits }: DescriptorStatus): void {
  const status = writer.startMessage(bytesTag(2));
  writer.int64(varintTag(1), isDenied ? OVER_LIMIT : OK);
  const limit = description?.limits.find(({ name }) => name === decision?.limitName);
  let resetMs: number | undefined;
  // A blocked key has a limit of 0 without a window. An unlimited key has no numbers.
  if (decision !== undefined && (limit !== undefined || decision.limit === 0)) {
    const current = writer.startMessage(bytesTag(2));
    writer.int64(varintTag(1), Math.min(decision.limit, MAX_UINT32));
    if (limit !== undefined) writeWindow(limit, decision.policy);
    writer.endMessage(current);
    writer.int64(varintTag(3), Math.min(decision.remaining, MAX_UINT32));
    resetMs = decision.resetAfterMs;
  }
  // Envoy's own headers turn the reset of a denial into a wait, and a missing one into a second.
  if (isDenied && (hasNoUnits || decision?.retryAfterMs === null)) resetMs = MAX_WAIT_MS;
  // Envoy would round a fraction down.
  if (resetMs !== undefined) writeNumber(4, Math.ceil(resetMs / 1_000));
  writer.endMessage(status);
}

function writeWindow({ name, algorithm, windowMs }: LimitDescription, policy: string): void {
  let seconds = Math.ceil(windowMs / 1_000);
  // A calendar month is described by its shortest length.
  if (algorithm === "calendar-window" && seconds === 28 * DAY_SECONDS) seconds = 30 * DAY_SECONDS;
  // The comparison saves most of the divisions, which are slow.
  const unit = UNITS.find((one) => seconds >= one.seconds && seconds % one.seconds === 0)!;
  writer.int64(varintTag(2), unit.code);
  if (name !== policy) writer.string(bytesTag(3), name);
  if (seconds > unit.seconds) writeNumber(4, seconds / unit.seconds);
}

/** Writes a message with a number in its first field. */
function writeNumber(field: number, value: number): void {
  const start = writer.startMessage(bytesTag(field));
  writer.int64(varintTag(1), value);
  writer.endMessage(start);
}
