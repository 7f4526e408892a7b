// Encodes the responses of tidegate.v1.RateLimiter by hand; read-requests.ts explains why. The proto file is the
// contract; a property test compares this encoder with it.

import type { CheckRequest, Decision, KeyStatus, Reservation, Settlement } from "tidegate";
import { tag, WIRE } from "../../net/protobuf/wire-reader.ts";
import { WireWriter } from "../../net/protobuf/wire-writer.ts";
import { FIELD } from "./read-requests.ts";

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
const PARTS = tag(15, WIRE.bytes);
// GetStatusResponse
const LIMITS = tag(14, WIRE.bytes);
const PLAN = tag(16, WIRE.bytes);
const OVERRIDE = tag(17, WIRE.bytes);
const CANDIDATE = tag(18, WIRE.bytes);
// LimitStatus
const STATUS_NAME = tag(1, WIRE.bytes);
const STATUS_LIMIT = tag(2, WIRE.varint);
const STATUS_REMAINING = tag(3, WIRE.varint);
const STATUS_RESET_AFTER_MS = tag(4, WIRE.varint);
const STATUS_UNIT = tag(5, WIRE.bytes);
// All other responses with one or more decisions
const DECISION = tag(1, WIRE.bytes);
// ReserveResponse
const RESERVATION = tag(2, WIRE.bytes);
const PERMIT_TTL_MS = tag(3, WIRE.varint);
// The entries of cost_by_unit
const UNIT = tag(1, WIRE.bytes);
const AMOUNT = tag(2, WIRE.varint);
// SettleResponse
const SETTLED = tag(2, WIRE.varint);
const PENDING = tag(3, WIRE.varint);
// ExtendResponse
const DONE = tag(1, WIRE.varint);

/**
 * Maximum size of a response without its strings, in bytes. A decision has 13 tags, four bools, five numbers of up to
 * eight bytes, four string lengths, and its own length. The rest is for the fields that follow it.
 */
const FIXED_BYTES = 128;

const writer = new WireWriter();

/** Writes a CheckLimitResponse. */
export function encodeDecision(decision: Decision): Buffer {
  writer.begin();
  writeDecision(decision);
  return writer.finish();
}

/** Writes a GetStatusResponse. */
export function encodeStatus(status: KeyStatus): Buffer {
  writer.begin();
  writeStatus(status);
  return writer.finish();
}

function writeStatus(status: KeyStatus): void {
  const { limits, plan = "", override = "", candidate } = status;
  writeDecision(status);
  for (const { name, limit, remaining, resetAfterMs, unit = "" } of limits) {
    const start = startMessage(LIMITS, name.length + unit.length);
    writer.string(STATUS_NAME, name);
    writer.int64(STATUS_LIMIT, limit);
    writer.int64(STATUS_REMAINING, remaining);
    writer.int64(STATUS_RESET_AFTER_MS, resetAfterMs);
    writer.string(STATUS_UNIT, unit);
    writer.endMessage(start);
  }
  reserve(plan.length + override.length);
  writer.string(PLAN, plan);
  writer.string(OVERRIDE, override);
  if (candidate === undefined) return;
  const start = startMessage(CANDIDATE);
  writeStatus(candidate);
  writer.endMessage(start);
}

/** Writes a CheckLimitsResponse or, with one decision, a RefundResponse. */
export function encodeDecisions(decisions: readonly Decision[]): Buffer {
  writer.begin();
  for (const decision of decisions) writeDecisionField(DECISION, decision);
  return writer.finish();
}

/** Writes a SettleResponse. */
export function encodeSettlement(settlement: Settlement): Buffer {
  writer.begin();
  writeDecisionField(DECISION, settlement);
  writer.bool(SETTLED, settlement.settled);
  writer.bool(PENDING, settlement.pending);
  return writer.finish();
}

/** Writes an ExtendResponse. */
export function encodeDone(done: boolean): Buffer {
  writer.begin();
  writer.bool(DONE, done);
  return writer.finish();
}

/** Writes a ReserveResponse. */
export function encodeReservation(reservation: Reservation): Buffer {
  writer.begin();
  writeDecisionField(DECISION, reservation);
  writer.int64(PERMIT_TTL_MS, reservation.permitTtlMs);
  const start = startMessage(RESERVATION, reservation.id.length);
  writer.string(FIELD.id, reservation.id);
  writer.presentInt64(FIELD.milliseconds, reservation.ttlMs);
  for (const request of reservation.requests) writeRequest(request);
  writer.endMessage(start);
  return writer.finish();
}

function writeRequest({ policy = "", key, cost, plan = "", limits, priority }: CheckRequest): void {
  const json = limits === undefined ? "" : JSON.stringify(limits);
  const start = startMessage(
    FIELD.requests,
    policy.length + key.length + plan.length + json.length,
  );
  writer.string(FIELD.policy, policy);
  writer.string(FIELD.key, key);
  writer.string(FIELD.plan, plan);
  writer.string(FIELD.limits, json);
  writer.string(FIELD.priority, priority ?? "");
  if (typeof cost === "number") writer.presentInt64(FIELD.cost, cost);
  for (const [unit, amount] of typeof cost === "object" ? Object.entries(cost) : []) {
    const entry = startMessage(FIELD.costByUnit, unit.length);
    writer.string(UNIT, unit);
    writer.int64(AMOUNT, amount);
    writer.endMessage(entry);
  }
  writer.endMessage(start);
}

/** Without a decision, the message is empty. */
function writeDecisionField(field: number, decision: Decision | undefined): void {
  const start = startMessage(field);
  if (decision !== undefined) writeDecision(decision);
  writer.endMessage(start);
}

/** Makes room for fields whose strings have this many UTF-16 code units. */
function reserve(units: number): void {
  writer.reserve(FIXED_BYTES + 3 * units);
}

function startMessage(field: number, units = 0): number {
  reserve(units);
  return writer.startMessage(field);
}

function writeDecision(decision: Decision): void {
  reserve(
    decision.policy.length +
      decision.key.length +
      decision.limitName.length +
      decision.source.length,
  );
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
  if (decision.parts !== undefined)
    for (const part of decision.parts) writeDecisionField(PARTS, part);
}
