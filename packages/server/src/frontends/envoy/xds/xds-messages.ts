// The messages of xDS (envoyproxy.io/docs/envoy/latest/api-docs/xds_protocol) with the fields that Tidegate uses, and
// its resource ratelimit.config.ratelimit.v3.RateLimitConfig.

import protobuf from "protobufjs";
import { STATUS } from "../../../net/http2/status.ts";
import { fromStruct, toStruct } from "../struct.ts";
import { UNITS } from "../units.ts";
import type { XdsSettings } from "./xds-settings.ts";

export const RESOURCE_TYPE = "type.googleapis.com/ratelimit.config.ratelimit.v3.RateLimitConfig";

/** The rules of a domain stay bytes, so that each is read in a step of its own. */
const PROTO = `syntax = "proto3";
  message Request { string version = 1; Node node = 2; string type = 4; string nonce = 5; Status error = 6; }
  message Node { string id = 1; google.protobuf.Struct metadata = 3; }
  message Status { int32 code = 1; string message = 2; }
  message Response { string version = 1; repeated Any resources = 2; string nonce = 5; }
  message Any { string type = 1; bytes value = 2; }
  message Domain { string domain = 2; repeated bytes descriptors = 3; }
  message Rule {
    string key = 1; string value = 2; Limit rate_limit = 3; repeated Rule descriptors = 4;
    bool shadow_mode = 5; bool detailed_metric = 6; bool quota_mode = 7; google.protobuf.Struct metadata = 8;
  }
  message Limit {
    Unit unit = 1; uint32 requests_per_unit = 2; bool unlimited = 3; string name = 4; repeated Replaced replaces = 5;
  }
  message Replaced { string name = 1; }
  enum Unit { unknown = 0; ${UNITS.map(({ name, code }) => `${name} = ${code};`).join(" ")} }`;

const root = protobuf.loadSync("google/protobuf/struct.proto");
protobuf.parse(PROTO, root, { keepCase: true });

export interface DiscoveryRequest {
  /** The last version that was accepted on this stream. */
  readonly version?: string | undefined;
  /** The nonce of the response that this request acknowledges or rejects. */
  readonly nonce?: string;
  /** The reason, if it rejects that response. */
  readonly error?: string | undefined;
}

export interface DiscoveryResponse {
  readonly version: string;
  readonly nonce: string;
  readonly resources: readonly { readonly type: string; readonly value: Uint8Array }[];
}

/** A descriptor as a file of envoyproxy/ratelimit has it, before it is validated. */
export interface RuleData {
  key?: string;
  descriptors?: RuleData[];
  rate_limit?: object;
  metadata?: object;
}

export function encodeRequest(xds: XdsSettings, { error, ...request }: DiscoveryRequest): Buffer {
  const message = {
    ...request,
    type: RESOURCE_TYPE,
    node: { id: xds.nodeId, metadata: toStruct(xds.nodeMetadata ?? {}) },
    error: error ? { code: STATUS.invalidArgument, message: error } : undefined,
  };
  return Buffer.from(root.lookupType("Request").encode(message).finish());
}

// Each decoder throws if the bytes are not a message of its type.

export function decodeResponse(bytes: Uint8Array): DiscoveryResponse {
  return decodeAs("Response", bytes);
}

export function decodeDomain(bytes: Uint8Array): { domain: string; descriptors: Uint8Array[] } {
  return decodeAs("Domain", bytes);
}

export function decodeRule(bytes: Uint8Array): RuleData {
  const type = root.lookupType("Rule");
  const rule: RuleData = type.toObject(type.decode(bytes), { enums: String });
  unwrapMetadata(rule);
  return rule;
}

/** protobufjs has no static types for a schema that is parsed at run time. */
function decodeAs<Message>(typeName: string, bytes: Uint8Array): Message {
  return root.lookupType(typeName).decode(bytes) as Message;
}

/** Replaces each google.protobuf.Struct in a tree of rules by plain data. */
function unwrapMetadata(rule: RuleData): void {
  if (rule.metadata) rule.metadata = fromStruct(rule.metadata);
  for (const child of rule.descriptors ?? []) unwrapMetadata(child);
}
