// Encodes the RateLimitResponse of proto/envoy/service/ratelimit/v3/rls.proto.

import {
  type Decision,
  type LimitDescription,
  type PolicyDescription,
  rateLimitHeaders,
} from "tidegate";
import { bytesTag, varintTag } from "../../grpc/wire-reader.ts";
import { WireWriter } from "../../grpc/wire-writer.ts";
import { MAX_UINT32, UNITS } from "./units.ts";

/** The answer for one descriptor. */
export interface Status {
  readonly isDenied: boolean;
  /** Both are set if the limiter has decided the descriptor. */
  readonly decision?: Decision;
  readonly description?: PolicyDescription;
}

const OK = 1;
const OVER_LIMIT = 2;
/** More than a status takes, and more than a header takes besides its value. */
const ITEM_BYTES = 256;
const DAY_SECONDS = 86_400;

const writer = new WireWriter();

/** @param hasHeaders whether to send `RateLimit` and `RateLimit-Policy`. `Retry-After` does not depend on it. */
export function writeResponse(statuses: readonly Status[], hasHeaders: boolean): Buffer {
  const denied = statuses.filter(({ isDenied }) => isDenied);
  writer.begin();
  writer.reserve(ITEM_BYTES * statuses.length);
  writer.int64(varintTag(1), denied.length > 0 ? OVER_LIMIT : OK);
  for (const status of statuses) writeStatus(status);
  const bound = denied.length > 0 ? strictest(denied) : hasHeaders && strictest(statuses);
  const headers = bound ? rateLimitHeaders(bound.decision, bound.description) : {};
  for (const [name, value] of Object.entries(headers)) {
    if (name === "Retry-After" ? denied.length === 0 : !hasHeaders) continue;
    writer.reserve(ITEM_BYTES + value.length);
    const header = writer.startMessage(bytesTag(3));
    writer.string(bytesTag(1), name);
    writer.string(bytesTag(2), value);
    writer.endMessage(header);
  }
  return writer.finish();
}

/** Returns the status with the longest wait, or else with the fewest remaining units. Shadow policies do not count. */
function strictest(statuses: readonly Status[]): Required<Status> | undefined {
  const waitOf = ({ retryAfterMs }: Decision) => retryAfterMs ?? Number.MAX_VALUE;
  return statuses
    .filter((status): status is Required<Status> => status.description?.shadow === false)
    .sort(
      ({ decision: a }, { decision: b }) => waitOf(b) - waitOf(a) || a.remaining - b.remaining,
    )[0];
}

function writeStatus({ isDenied, decision, description }: Status): void {
  const status = writer.startMessage(bytesTag(2));
  writer.int64(varintTag(1), isDenied ? OVER_LIMIT : OK);
  const limit = description?.limits.find(({ name }) => name === decision?.limitName);
  // A blocked key has a limit of 0 without a window. An unlimited key has no numbers.
  if (decision !== undefined && (limit !== undefined || decision.limit === 0)) {
    const current = writer.startMessage(bytesTag(2));
    writer.int64(varintTag(1), Math.min(decision.limit, MAX_UINT32));
    if (limit !== undefined) writeWindow(limit, decision.policy);
    writer.endMessage(current);
    writer.int64(varintTag(3), Math.min(decision.remaining, MAX_UINT32));
    // Envoy would round a fraction down.
    writeNumber(4, Math.ceil(decision.resetAfterMs / 1_000));
  }
  writer.endMessage(status);
}

function writeWindow({ name, algorithm, windowMs }: LimitDescription, policy: string): void {
  let seconds = Math.ceil(windowMs / 1_000);
  // A calendar month is described by its shortest length.
  if (algorithm === "calendar-window" && seconds === 28 * DAY_SECONDS) seconds = 30 * DAY_SECONDS;
  const unit = UNITS.find((one) => seconds % one.seconds === 0)!;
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
