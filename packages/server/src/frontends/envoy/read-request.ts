// Decodes the RateLimitRequest of proto/envoy/service/ratelimit/v3/rls.proto. Strings are Latin-1: see
// descriptor-key.ts.

import { MAX_LIST_REQUESTS, MAX_UNITS } from "tidegate/internal/options";
import { bytesTag, varintTag, WireError, WireReader } from "../../net/protobuf/wire-reader.ts";

export interface RateLimitRequest {
  domain: string;
  readonly descriptors: Descriptor[];
  /** The cost of descriptors that have none, at least 1. */
  cost: number;
}

export interface Descriptor {
  readonly entries: DescriptorEntry[];
  limit: LimitOverride | undefined;
  cost: number | undefined;
  isRefund: boolean;
}

export interface DescriptorEntry {
  key: string;
  value: string;
}

interface LimitOverride {
  requests: number;
  /** A `code` of UNITS, if it is valid. */
  unit: number;
  multiplier: number;
}

/** Maximum of descriptors and entries in a request. */
const MAX_ITEMS = 32 * MAX_LIST_REQUESTS;
/** The limiter adds up the costs of equal descriptors. */
const MAX_COST = Math.floor(MAX_UNITS / MAX_LIST_REQUESTS);

/** @throws WireError */
export function readRequest(message: Buffer): RateLimitRequest {
  const reader = new WireReader(message);
  const request: RateLimitRequest = { domain: "", descriptors: [], cost: 1 };
  let room = MAX_ITEMS;
  for (let field = reader.nextField(); field !== 0; field = reader.nextField()) {
    if (field === bytesTag(1)) request.domain = reader.name();
    else if (field === varintTag(3)) request.cost = reader.uint32() || 1;
    else if (field === bytesTag(2)) {
      const descriptor = readDescriptor(reader, room);
      room -= 1 + descriptor.entries.length;
      request.descriptors.push(descriptor);
    }
  }
  return request;
}

/** @param room the number of items that the request may still have. */
function readDescriptor(reader: WireReader, room: number): Descriptor {
  const entries: DescriptorEntry[] = [];
  const descriptor: Descriptor = { entries, limit: undefined, cost: undefined, isRefund: false };
  const outerEnd = reader.enter();
  while (entries.length < room) {
    const field = reader.nextField();
    if (field === bytesTag(1)) entries.push(readEntry(reader));
    else if (field === bytesTag(2)) descriptor.limit = readOverride(reader);
    else if (field === bytesTag(3)) descriptor.cost = readNumber(reader);
    else if (field === varintTag(4)) descriptor.isRefund = reader.int64() !== 0;
    else if (field === 0) {
      reader.leave(outerEnd);
      return descriptor;
    }
  }
  throw new WireError(`a request must have at most ${MAX_ITEMS} descriptors and entries`);
}

function readEntry(reader: WireReader): DescriptorEntry {
  const entry = { key: "", value: "" };
  const outerEnd = reader.enter();
  for (let field = reader.nextField(); field !== 0; field = reader.nextField()) {
    if (field === bytesTag(1)) entry.key = reader.name();
    else if (field === bytesTag(2)) entry.value = reader.latin1();
  }
  reader.leave(outerEnd);
  return entry;
}

function readOverride(reader: WireReader): LimitOverride {
  const limit = { requests: 0, unit: 0, multiplier: 1 };
  reader.readNested((field) => {
    if (field === varintTag(1)) limit.requests = reader.uint32();
    else if (field === varintTag(2)) limit.unit = reader.uint32();
    else if (field === bytesTag(3)) limit.multiplier = readNumber(reader) || 1;
  });
  return limit;
}

/** Reads a wrapped uint64. Huge costs are lowered, so that they are denied instead of invalid. */
function readNumber(reader: WireReader): number {
  let value = 0;
  reader.readNested((field) => {
    if (field === varintTag(1)) value = reader.int64();
  });
  return value < 0 ? MAX_COST : Math.min(value, MAX_COST);
}
