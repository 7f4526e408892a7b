// Encodes the responses of tidegate.v1.RateLimiter by hand; read-requests.ts explains why. The proto file is the
// contract; a property test compares this encoder with it.

import type { Decision, Permit, Reservation, Settlement } from "tidegate";
import { tag, WIRE } from "../../net/protobuf/wire-reader.ts";
import { WireWriter } from "../../net/protobuf/wire-writer.ts";

// CheckLimitResponse, and the same fields of GetStatusResponse
const ALLOWED = tag(1, WIRE.varint);
const POLICY = tag(2, WIRE.bytes);
const KEY = tag(3, WIRE.bytes);
const LIMIT_NAME = tag(4, WIRE.bytes);
const LIMIT = tag(5, WIRE.varint);
const REMAINING = tag(6, WIRE.varint);
const RETRY_AFTER_MS = tag(7, WIRE.varint);
const RESET_AFTER_MS = tag(8, WIRE.varint);
const SOURCE = tag(9, WIRE.bytes);
const DELAY_MS = tag(10, WIRE.varint);
const SOFT = tag(11, WIRE.varint);
const NEAR_LIMIT = tag(12, WIRE.varint);
const SHADOW = tag(13, WIRE.varint);
// GetStatusResponse
const LIMITS = tag(14, WIRE.bytes);
// LimitStatus
const STATUS_NAME = tag(1, WIRE.bytes);
const STATUS_LIMIT = tag(2, WIRE.varint);
const STATUS_REMAINING = tag(3, WIRE.varint);
const STATUS_RESET_AFTER_MS = tag(4, WIRE.varint);
// All other responses with one or more decisions
const DECISION = tag(1, WIRE.bytes);
// ReserveResponse and AcquireResponse
const ID = tag(2, WIRE.bytes);
const COST = tag(3, WIRE.varint);
const TTL_MS = tag(4, WIRE.varint);
// SettleResponse
const SETTLED = tag(2, WIRE.varint);
// ReleaseResponse and ExtendResponse
const DONE = tag(1, WIRE.varint);

/**
 * Maximum size of a response without its strings, in bytes. A decision has 13 tags, four bools, five numbers of up to
 * eight bytes, four string lengths, and its own length. Up to three fields follow: a string and two numbers.
 */
const FIXED_BYTES = 128;

const writer = new WireWriter();

/** Writes a CheckLimitResponse. */
export function encodeDecision(decision: Decision): Buffer {
  writer.begin();
  writer.reserve(sizeAtMost(decision));
  writeDecision(decision);
  return writer.finish();
}

/** Writes a GetStatusResponse. */
export function encodeStatus(decision: Required<Decision>): Buffer {
  writer.begin();
  writer.reserve(sizeAtMost(decision));
  writeDecision(decision);
  for (const { name, limit, remaining, resetAfterMs } of decision.limits) {
    writer.reserve(FIXED_BYTES + 3 * name.length);
    const start = writer.startMessage(LIMITS);
    writer.string(STATUS_NAME, name);
    writer.int64(STATUS_LIMIT, limit);
    writer.int64(STATUS_REMAINING, remaining);
    writer.int64(STATUS_RESET_AFTER_MS, resetAfterMs);
    writer.endMessage(start);
  }
  return writer.finish();
}

/** Writes a CheckLimitsResponse. */
export function encodeDecisions(decisions: readonly Decision[]): Buffer {
  writer.begin();
  for (const decision of decisions) writeDecisionField(decision, 0);
  return writer.finish();
}

/** Writes a CheckEveryResponse or RefundResponse. */
export function encodeOnlyDecision(decision: Decision): Buffer {
  writer.begin();
  writeDecisionField(decision, 0);
  return writer.finish();
}

/** Writes a SettleResponse. */
export function encodeSettlement(settlement: Settlement): Buffer {
  writer.begin();
  writeDecisionField(settlement, 0);
  writer.bool(SETTLED, settlement.settled);
  return writer.finish();
}

/** Writes a ReleaseResponse or ExtendResponse. */
export function encodeDone(done: boolean): Buffer {
  writer.begin();
  writer.bool(DONE, done);
  return writer.finish();
}

/** Writes a ReserveResponse or AcquireResponse. A denied one has only its decision, because nothing is held. */
export function encodeHold(held: Permit | Reservation): Buffer {
  writer.begin();
  writeDecisionField(held, held.id.length);
  if (held.allowed) {
    writer.string(ID, held.id);
    writer.int64(COST, held.cost);
    writer.int64(TTL_MS, held.ttlMs);
  }
  return writer.finish();
}

/** @param moreUnits length of the strings that follow the decision, in UTF-16 code units. */
function writeDecisionField(decision: Decision, moreUnits: number): void {
  writer.reserve(sizeAtMost(decision) + 3 * moreUnits);
  const start = writer.startMessage(DECISION);
  writeDecision(decision);
  writer.endMessage(start);
}

function sizeAtMost(decision: Decision): number {
  const units = decision.policy.length + decision.key.length + decision.limitName.length;
  return FIXED_BYTES + 3 * (units + decision.source.length);
}

function writeDecision(decision: Decision): void {
  writer.bool(ALLOWED, decision.allowed);
  writer.string(POLICY, decision.policy);
  writer.string(KEY, decision.key);
  writer.string(LIMIT_NAME, decision.limitName);
  writer.int64(LIMIT, decision.limit);
  writer.int64(REMAINING, decision.remaining);
  if (decision.retryAfterMs !== null) writer.presentInt64(RETRY_AFTER_MS, decision.retryAfterMs);
  writer.int64(RESET_AFTER_MS, decision.resetAfterMs);
  writer.string(SOURCE, decision.source);
  writer.int64(DELAY_MS, decision.delayMs);
  writer.bool(SOFT, decision.soft);
  writer.bool(NEAR_LIMIT, decision.nearLimit);
  writer.bool(SHADOW, decision.shadow);
}
