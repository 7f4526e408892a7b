// Decodes the requests of tidegate.v1.RateLimiter by hand, in a fraction of a microsecond each. A library that uses the
// schema at run time takes several times as long, and loads more slowly than the rest of the service. The proto file is
// the contract; a property test compares this decoder with it. Each decoder throws WireError for an invalid message.

import type { CheckRequest, Held, ReserveRequest } from "tidegate";
import { MAX_EVERY } from "tidegate/validation";
import { type ListRequest, MAX_BATCH, type SettleRequest } from "../../calls/requests.ts";
import { tag, WIRE, WireError, WireReader } from "../../net/protobuf/wire-reader.ts";

// All requests for a single key use the same number for the same field.
const POLICY = tag(1, WIRE.bytes);
const KEY = tag(2, WIRE.bytes);
const COST = tag(3, WIRE.varint);
const ID = tag(4, WIRE.bytes);
const TTL_MS = tag(5, WIRE.varint);
const ACTUAL = tag(6, WIRE.varint);
// CheckLimitsRequest and CheckEveryRequest
const ELEMENT = tag(1, WIRE.bytes);
const EVERY_ID = tag(2, WIRE.bytes);

/** All fields of all requests. An absent field is undefined, except `policy` and `key`, which are empty. */
interface RequestFields {
  policy: string;
  key: string;
  cost: number | undefined;
  id: string | undefined;
  ttlMs: number | undefined;
  actual: number | undefined;
}

/** Reads a CheckLimitRequest, RefundRequest or AcquireRequest. */
export function decodeCheckRequest(bytes: Buffer): CheckRequest {
  return checkOf(readFields(new WireReader(bytes)));
}

/** Reads a GetStatusRequest. It has no id, because repeating it takes nothing. */
export function decodeStatusRequest(bytes: Buffer): CheckRequest {
  return checkOf({ ...readFields(new WireReader(bytes)), id: undefined });
}

/** Reads a ReserveRequest. */
export function decodeReserveRequest(bytes: Buffer): ReserveRequest {
  const fields = readFields(new WireReader(bytes));
  return { ...checkOf(fields), ttl: fields.ttlMs };
}

/** Reads a SettleRequest. `actual` is required: a default of 0 would give the whole estimate back. */
export function decodeSettleRequest(bytes: Buffer): SettleRequest {
  const fields = readFields(new WireReader(bytes));
  const { actual } = fields;
  if (actual === undefined) {
    throw new WireError("actual must be the units actually used, got nothing");
  }
  return { ...heldOf(fields), actual };
}

/** Reads a ReleaseRequest or ExtendRequest. */
export function decodeHeldRequest(bytes: Buffer): Held {
  return heldOf(readFields(new WireReader(bytes)));
}

/** Reads a CheckLimitsRequest. It is rejected at the 1,001st request, without reading the rest. */
export function decodeBatchRequest(bytes: Buffer): ListRequest {
  return { requests: readElements(new WireReader(bytes), MAX_BATCH) };
}

/**
 * Reads a CheckEveryRequest. It is rejected at the 257th request, without reading the rest, and if a request has its
 * own id: all requests are charged together or not at all.
 */
export function decodeEveryRequest(bytes: Buffer): ListRequest {
  const reader = new WireReader(bytes);
  let id: string | undefined;
  const requests = readElements(reader, MAX_EVERY, (field) => {
    if (field === EVERY_ID) id = reader.string("id", "");
  });
  const named = requests.findIndex((request) => request.id !== undefined);
  if (named === -1) return { requests, id };
  throw new WireError(`requests[${named}].id must be left out: the whole call has one id`);
}

/** Reads a message with a list of requests. `readOther` reads all other fields. */
function readElements(
  reader: WireReader,
  most: number,
  readOther?: (field: number) => void,
): CheckRequest[] {
  const requests: CheckRequest[] = [];
  let policy = "";
  reader.readFields((field) => {
    if (field !== ELEMENT) return readOther?.(field);
    if (requests.length === most) throw new WireError(`requests must be at most ${most}, got more`);
    const fields = readElement(reader, policy, requests.length);
    policy = fields.policy;
    requests.push(checkOf(fields));
  });
  return requests;
}

function readElement(reader: WireReader, policy: string, index: number): RequestFields {
  const outerEnd = reader.end;
  reader.end = reader.lengthDelimitedEnd();
  const fields = readFields(reader, `requests[${index}].`, policy);
  reader.end = outerEnd;
  return fields;
}

/**
 * Reads all fields up to the reader's end. If a field occurs twice, the last one counts.
 * @param path of the message, for errors.
 * @param likelyPolicy saves the creation of a string if the policy has this name.
 */
function readFields(reader: WireReader, path = "", likelyPolicy = ""): RequestFields {
  const fields: RequestFields = {
    policy: "",
    key: "",
    cost: undefined,
    id: undefined,
    ttlMs: undefined,
    actual: undefined,
  };
  for (let field = reader.nextField(); field !== 0; field = reader.nextField()) {
    if (field === POLICY) fields.policy = reader.string(`${path}policy`, likelyPolicy);
    else if (field === KEY) fields.key = reader.string(`${path}key`, "");
    else if (field === COST) fields.cost = reader.int64();
    else if (field === ID) fields.id = reader.string(`${path}id`, "");
    else if (field === TTL_MS) fields.ttlMs = reader.int64();
    else if (field === ACTUAL) fields.actual = reader.int64();
  }
  return fields;
}

/** Creates the request for the limiter. An empty policy counts as absent. */
function checkOf({ policy, key, cost, id }: RequestFields): CheckRequest {
  return { policy: policy || undefined, key, cost, id };
}

/** Creates the reference to a reservation or permit. An absent id becomes empty, which the limiter rejects. */
function heldOf({ policy, key, id = "" }: RequestFields): Held {
  return { policy: policy || undefined, key, id };
}
