// Decodes the requests of tidegate.v1.RateLimiter by hand, in a fraction of a microsecond each. A library that uses the
// schema at run time takes several times as long, and loads more slowly than the rest of the service. The proto file is
// the contract; a property test compares this decoder with it. Each decoder throws WireError for an invalid message.

import type { CheckRequest, Cost, Limit } from "tidegate";
import { MAX_LIST_REQUESTS, type WaiterHint } from "tidegate/internal/options";
import {
  type CallInput,
  limits,
  MAX_BATCH,
  MAX_CALL_BYTES,
  MAX_MEMBERS,
  singleOf,
  ttlMs,
} from "../../calls/requests.ts";
import { jsonOrText, readJson } from "../../net/http/read-json.ts";
import {
  bytesTag,
  readString,
  varintTag,
  WireError,
  WireReader,
} from "../../net/protobuf/wire-reader.ts";

// All requests use the same number for the same field.
const POLICY = bytesTag(1);
const KEY = bytesTag(2);
const COST = varintTag(3);
const ID = bytesTag(4);
const MILLISECONDS = varintTag(5);
const COST_BY_UNIT = bytesTag(6);
const PLAN = bytesTag(7);
const LIMITS = bytesTag(8);
const REQUESTS = bytesTag(9);
const RETRY_AFTER = bytesTag(14);
const WAITER = bytesTag(15);
const LIMIT = bytesTag(16);
const PREVIOUS = varintTag(17);
// CheckLimitsRequest, SettleRequest and ExtendRequest, and the entries of a map
const FIRST = bytesTag(1);
const USED = bytesTag(2);
const AMOUNT = varintTag(2);
// Waiter
const KEEP_MS = varintTag(3);
const REQUEST_INDEX = varintTag(4);
const DENIED_MS = varintTag(5);
const LEFT_MS = varintTag(6);
const DENIED_BY = bytesTag(7);
const TURN_MS = varintTag(8);
const WAITS_FOR = bytesTag(9);

/** All fields of all requests. An absent field is undefined, except `key`, which is empty. */
interface RequestFields {
  policy: string | undefined;
  key: string;
  cost: Cost | undefined;
  plan: string | undefined;
  limits: readonly Limit[] | undefined;
  id: string | undefined;
  milliseconds: number | undefined;
  requests: CheckRequest[] | undefined;
}

/** Reads a CheckLimitRequest. */
export function decodeCheckRequest(bytes: Buffer): CallInput {
  const fields = readFields(new WireReader(bytes));
  // A plain check needs no copy.
  return (fields.requests ?? fields.milliseconds) === undefined ? fields : inputOf(fields);
}

/** Reads a GetStatusRequest or UnblockRequest. */
export function decodeStatusRequest(bytes: Buffer): CheckRequest {
  return singleOf(readFields(new WireReader(bytes)));
}

export function decodeReserveRequest(bytes: Buffer) {
  const fields = readFields(new WireReader(bytes));
  const reader = new WireReader(bytes);
  let waiter: WaiterHint | undefined;
  reader.readFields((field) => {
    if (field === WAITER) waiter = readWaiter(reader, fields.requests?.length ?? 1);
  });
  return { ...inputOf(fields), ttl: fields.milliseconds, waiter };
}

function readWaiter(reader: WireReader, requests: number): WaiterHint {
  let id = "";
  let waitedMs = 0;
  let keepMs = 0;
  let index = 0;
  let deniedBy: string | undefined;
  let waitsFor: string | undefined;
  let turnMs: number | undefined;
  let leftMs: number | undefined;
  let deniedMs: number | undefined;
  reader.readNested((field) => {
    if (field === FIRST) id = reader.string("waiter.id");
    else if (field === AMOUNT) waitedMs = reader.int64();
    else if (field === KEEP_MS) keepMs = reader.int64();
    else if (field === REQUEST_INDEX) index = reader.int64();
    else if (field === DENIED_MS) deniedMs = reader.int64();
    else if (field === LEFT_MS) leftMs = reader.int64();
    else if (field === DENIED_BY) deniedBy = reader.string("waiter.denied_by");
    else if (field === TURN_MS) turnMs = reader.int64();
    else if (field === WAITS_FOR) waitsFor = reader.string("waiter.waits_for");
  });
  const byRequest = Array.from({ length: requests }, (_, at) => (at === index ? keepMs : 0));
  return { id, waitedMs, keepMs: byRequest, deniedMs, leftMs, deniedBy, turnMs, waitsFor };
}

export function decodeRefundRequest(bytes: Buffer) {
  const fields = readFields(new WireReader(bytes));
  return { ...singleOf(fields), id: fields.id };
}

export function decodeResetRequest(bytes: Buffer) {
  const reader = new WireReader(bytes);
  let limit: string | undefined;
  let previous: boolean | undefined;
  reader.readFields((field) => {
    if (field === LIMIT) limit = reader.string("limit");
    else if (field === PREVIOUS) previous = reader.int64() !== 0;
  });
  return { ...decodeStatusRequest(bytes), limit, previous };
}

/** Reads a BlockRequest. The limiter rejects an empty duration. */
export function decodeBlockRequest(bytes: Buffer) {
  const { policy, key, plan, limits, milliseconds } = readFields(new WireReader(bytes));
  const text = readString(bytes, RETRY_AFTER, "retry_after");
  if (text !== "" && milliseconds !== undefined)
    throw new WireError("duration_ms must be left out when retry_after is set");
  return { policy, key, plan, limits, duration: milliseconds ?? text };
}

/** Reads a SettleRequest or ExtendRequest. The limiter rejects an empty id or list. */
export function decodeHeldRequest(bytes: Buffer) {
  const reader = new WireReader(bytes);
  let held: Partial<RequestFields> = {};
  const used: (Cost | null)[] = [];
  reader.readFields((field) => {
    if (field === FIRST) held = readNested(reader, []);
    if (field !== USED) return;
    requireRoom("used", used, MAX_LIST_REQUESTS);
    used.push(readNested(reader, ["used", used.length]).cost ?? null);
  });
  const { id = "", requests = [], milliseconds } = held;
  return {
    id,
    requests,
    ttlMs: milliseconds && readJson(ttlMs, milliseconds, ["ttl_ms"]),
    used: used.length > 1 ? used : (used[0] ?? undefined),
  };
}

/** Reads a CheckLimitsRequest. It is rejected at the 1,001st request, without reading the rest. */
export function decodeBatchRequest(bytes: Buffer) {
  const reader = new WireReader(bytes);
  const requests: (CheckRequest & Pick<CallInput, "id">)[] = [];
  reader.readFields((field) => {
    if (field !== FIRST) return;
    requireRoom("requests", requests, MAX_BATCH);
    const fields = readNested(reader, ["requests", requests.length]);
    const { policy, key, cost, plan, limits, id } = fields;
    requests.push({ policy, key, cost, plan, limits, id });
  });
  return { requests };
}

/** The position of a nested message, for errors. */
type ListPosition = readonly [] | readonly [list: string, index: number];

const TOP: ListPosition = [];

function readNested(reader: WireReader, position: ListPosition): RequestFields {
  const outerEnd = reader.enter();
  const fields = readFields(reader, position);
  reader.leave(outerEnd);
  return fields;
}

/** Reads all fields up to the reader's end. If a field occurs twice, the last one counts. */
function readFields(reader: WireReader, position = TOP): RequestFields {
  const path = position.length === 0 ? "" : `${position[0]}[${position[1]}].`;
  const fields: RequestFields = {
    policy: undefined,
    key: "",
    cost: undefined,
    plan: undefined,
    limits: undefined,
    id: undefined,
    milliseconds: undefined,
    requests: undefined,
  };
  let units: [string, number][] | undefined;
  let json = "";
  for (let field = reader.nextField(); field !== 0; field = reader.nextField()) {
    if (field === POLICY) fields.policy = reader.string(`${path}policy`) || undefined;
    else if (field === KEY) fields.key = reader.string(`${path}key`);
    else if (field === COST) fields.cost = reader.int64();
    else if (field === ID) fields.id = reader.string(`${path}id`);
    else if (field === MILLISECONDS) fields.milliseconds = reader.int64();
    else if (field === PLAN) fields.plan = reader.string(`${path}plan`) || undefined;
    else if (field === LIMITS) json = reader.string(`${path}limits_json`);
    else if (field === COST_BY_UNIT) units = withUnit(reader, path, units);
    else if (field === REQUESTS) fields.requests = withRequest(reader, path, fields.requests);
  }
  if (json !== "") fields.limits = parseLimits(json, reader, position);
  if (units === undefined) return fields;
  if (fields.cost !== undefined)
    throw new WireError(`${path}cost must be left out when cost_by_unit is set`);
  fields.cost = Object.fromEntries(units);
  return fields;
}

function withUnit(reader: WireReader, path: string, units: [string, number][] = []) {
  requireRoom(`${path}cost_by_unit`, units, MAX_MEMBERS);
  const entry: [string, number] = ["", 0];
  reader.readNested((field) => {
    if (field === FIRST) entry[0] = reader.string(`${path}cost_by_unit`);
    else if (field === AMOUNT) entry[1] = reader.int64();
  });
  units.push(entry);
  return units;
}

function withRequest(reader: WireReader, path: string, requests: CheckRequest[] = []) {
  if (path !== "") throw new WireError(`${path}requests must be left out: lists cannot be nested`);
  requireRoom("requests", requests, MAX_LIST_REQUESTS);
  const fields = readNested(reader, ["requests", requests.length]);
  requests.push(singleOf(fields));
  return requests;
}

function requireRoom(field: string, list: readonly unknown[], max: number): void {
  if (list.length === max) throw new WireError(`${field} must be at most ${max}, got more`);
}

/** @throws TidegateError INVALID_REQUEST if the JSON is no list of limits. */
function parseLimits(json: string, { size }: WireReader, position: ListPosition): readonly Limit[] {
  if (size > MAX_CALL_BYTES)
    throw new WireError(`a message with limits_json may have ${MAX_CALL_BYTES} bytes at most`);
  return readJson(limits, jsonOrText(json), [...position, "limits"]);
}

/** Beside a list, an empty key counts as absent. */
function inputOf(fields: RequestFields): CallInput {
  const { key, id, requests } = fields;
  return { ...singleOf(fields), key: requests && key === "" ? undefined : key, id, requests };
}
