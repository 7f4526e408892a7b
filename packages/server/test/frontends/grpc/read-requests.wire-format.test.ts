// The decoders of gRPC requests at the corners of protobuf's wire format, and at their bounds on size. A message is a
// sequence of fields, each of which begins with a tag. encode() writes a message with protobufjs.

import assert from "node:assert/strict";
import { fc } from "tidegate-test-support/fast-check";
import { describe, test } from "vitest";
import { readRequest } from "../../../src/frontends/envoy/read-request.ts";
import {
  decodeBatchRequest,
  decodeCheckRequest,
  decodeHeldRequest,
  decodeReserveRequest,
  decodeStatusRequest,
} from "../../../src/frontends/grpc/read-requests.ts";
import { MAX_FIELDS } from "../../../src/net/protobuf/decoders.ts";
import { decode as decodeWithProtobufjs, encode } from "./proto-oracle.ts";
import { LIMITS_JSON } from "./request-model.ts";
import { tryDecode } from "./try-decode.ts";

const WIRE_TYPES = { varint: 0, fixed64: 1, bytes: 2, startGroup: 3, endGroup: 4, fixed32: 5 };
/** The numbers of fields in CheckLimitRequest. Only ReserveRequest has `ttl_ms`. */
const FIELD = {
  policy: 1,
  key: 2,
  cost: 3,
  id: 4,
  ttl_ms: 5,
  cost_by_unit: 6,
  plan: 7,
  limits_json: 8,
};
const UNKNOWN_FIELD = 10;
const BATCH_REQUESTS_FIELD = 1;
const ENVOY_DESCRIPTORS_FIELD = 2;

const tag = (field: number, type: keyof typeof WIRE_TYPES) => field * 8 + WIRE_TYPES[type];

function encodeVarint(number: bigint): number[] {
  const bytes: number[] = [];
  let rest = BigInt.asUintN(64, number);
  while (rest > 0x7fn) {
    bytes.push(Number(rest & 0x7fn) | 0x80);
    rest >>= 7n;
  }
  return [...bytes, Number(rest)];
}

describe("the fields of a request", () => {
  test("an empty policy equals a missing one", () => {
    for (const message of [{ key: "a" }, { policy: "", key: "a" }]) {
      const check = encode("CheckLimitRequest", message);
      const reserve = encode("ReserveRequest", { ...message, ttl_ms: 5 });

      assert.deepEqual(tryDecode(decodeCheckRequest, check), { value: { key: "a" } });
      assert.deepEqual(tryDecode(decodeReserveRequest, reserve), { value: { key: "a", ttl: 5 } });
    }
  });

  test("a batch keeps a missing policy, a cost of 0 and an empty id", () => {
    const requests = [
      { policy: "api", key: "a" },
      { key: "b", cost: 0 },
      { key: "c", id: "" },
    ];
    const bytes = encode("CheckLimitsRequest", { requests });

    assert.deepEqual(tryDecode(decodeBatchRequest, bytes), { value: { requests } });
  });

  test("GetStatus ignores the id", () => {
    const value = { policy: "api", key: "a", cost: 2 };
    const bytes = encode("CheckLimitRequest", { ...value, id: "i" });

    assert.deepEqual(tryDecode(decodeStatusRequest, bytes), { value });
  });

  test("if a field appears twice, the last value counts, as in protobuf", () => {
    const earlier = encode("CheckLimitRequest", { policy: "api", key: "a", cost: 1, id: "first" });
    const later = encode("CheckLimitRequest", { key: "b", cost: 2, id: "second" });

    const value = { policy: "api", key: "b", cost: 2, id: "second" };
    assert.deepEqual(tryDecode(decodeCheckRequest, Buffer.concat([earlier, later])), { value });
  });

  test("a key that is not UTF-8 is rejected, because two such keys could become one", () => {
    const notUtf8 = [0xc3, 0x28];
    const bytes = Buffer.of(tag(FIELD.key, "bytes"), notUtf8.length, ...notUtf8);

    assert.throws(() => decodeCheckRequest(bytes), /utf-8/);
  });

  test("ttl_ms is read like protobufjs, also if negative or huge", async () => {
    await fc.assert(
      fc.property(fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n }), (number) => {
        const bytes = Buffer.of(tag(FIELD.ttl_ms, "varint"), ...encodeVarint(number));

        const { ttl } = decodeReserveRequest(bytes);

        assert.equal(ttl, decodeWithProtobufjs("ReserveRequest", bytes).ttl_ms);
        assert.equal(ttl, Number(number));
      }),
    );
  });
});

describe("a field that is unknown, or has another wire type, is skipped", () => {
  const group = (field: number, content: number[]) => [
    tag(field, "startGroup"),
    ...content,
    tag(field, "endGroup"),
  ];
  const skippedFields = {
    "the longest varint": [tag(UNKNOWN_FIELD, "varint"), ...encodeVarint(-1n)],
    "64 bits": [tag(UNKNOWN_FIELD, "fixed64"), 1, 2, 3, 4, 5, 6, 7, 8],
    "two bytes": [tag(UNKNOWN_FIELD + 1, "bytes"), 2, 0xff, 0xfe],
    "a group in a group": group(
      FIELD.plan,
      group(FIELD.limits_json, [tag(FIELD.policy, "varint"), 1]),
    ),
    "32 bits": [tag(FIELD.limits_json, "fixed32"), 1, 2, 3, 4],
    "a cost of another type": [tag(FIELD.cost, "fixed32"), 1, 2, 3, 4],
    "an id of another type": [tag(FIELD.id, "varint"), 7],
    "what only other requests have": [
      tag(FIELD.ttl_ms, "varint"),
      7,
      tag(FIELD.cost_by_unit, "varint"),
      7,
    ],
  };

  for (const [title, skipped] of Object.entries(skippedFields)) {
    test(title, () => {
      const value = { policy: "api", key: "a", cost: 3 };
      const known = encode("CheckLimitRequest", value);

      assert.deepEqual(tryDecode(decodeCheckRequest, Buffer.of(...skipped, ...known)), { value });
      assert.deepEqual(tryDecode(decodeCheckRequest, Buffer.of(...known, ...skipped)), { value });
    });
  }
});

describe("the bounds on size", () => {
  const MAX_BATCH = 1_000;
  const MAX_LIST = 256;

  /** Repeats an empty field once too often. An invalid tag follows, which the decoder must never reach. */
  function tooManyOf(field: number): Buffer {
    const emptyField = Buffer.of(tag(field, "bytes"), 0);
    const invalidTag = Buffer.of(7);
    return Buffer.concat([
      Buffer.alloc(emptyField.length * (MAX_FIELDS + 1), emptyField),
      invalidTag,
    ]);
  }

  test("decoding stops at the bound on fields, before a message expands into many objects", () => {
    const tooMany = /more than 65536 fields/;
    const nested = encode("SettleRequest", {
      reservation: { requests: Array(MAX_FIELDS).fill({}) },
    });

    assert.throws(() => decodeBatchRequest(tooManyOf(BATCH_REQUESTS_FIELD)), tooMany);
    assert.throws(() => decodeCheckRequest(tooManyOf(FIELD.cost_by_unit)), tooMany);
    assert.throws(() => readRequest(tooManyOf(ENVOY_DESCRIPTORS_FIELD)), tooMany);
    assert.throws(() => decodeHeldRequest(nested), tooMany);
  });

  test("a full batch with every field and eight units is within the bound on fields", () => {
    const cost_by_unit = Object.fromEntries([..."abcdefgh"].map((unit) => [unit, 1]));
    const request = {
      policy: "a",
      key: "k",
      id: "i",
      plan: "p",
      limits_json: LIMITS_JSON,
      cost_by_unit,
    };

    const bytes = encode("CheckLimitsRequest", { requests: Array(MAX_BATCH).fill(request) });

    assert.equal(decodeBatchRequest(bytes).requests.length, MAX_BATCH);
  });

  for (const { name, decoder, max } of [
    { name: "CheckLimitsRequest", decoder: decodeBatchRequest, max: MAX_BATCH },
    { name: "CheckLimitRequest", decoder: decodeCheckRequest, max: MAX_LIST },
  ]) {
    test(`${name} may have ${max} requests, and no more`, () => {
      const requests = Array.from({ length: max }, (_, index) => ({
        policy: "a",
        key: `${index}`,
      }));
      const largest = encode(name, { requests });
      const tooLarge = Buffer.concat([largest, encode(name, { requests: [{}] })]);

      assert.deepEqual(tryDecode(decoder, largest), { value: { requests } });
      assert.deepEqual(tryDecode(decoder, tooLarge), {
        rejection: `requests must be at most ${max}, got ${max + 1}`,
      });
    });
  }
});
