// The service has its own decoders for gRPC requests, which turn bytes straight into the limiter's arguments. Here
// protobufjs encodes random messages, and a model says which arguments they stand for. Then the bytes are corrupted.

import assert from "node:assert/strict";
import { fc } from "tidegate-test-support/fast-check";
import { sized } from "tidegate-test-support/size";
import { test } from "vitest";
import {
  decodeBatchRequest,
  decodeBlockRequest,
  decodeCheckRequest,
  decodeHeldRequest,
  decodeRefundRequest,
  decodeReserveRequest,
  decodeStatusRequest,
} from "../../../src/frontends/grpc/read-requests.ts";
import { decodeCanonical, encode, text } from "./proto-oracle.ts";
import {
  batchModel,
  blockModel,
  heldModel,
  LIMITS_JSON,
  MAX_TTL_MS,
  type Message,
  type Model,
  requestModel,
  reserveModel,
} from "./request-model.ts";
import { type Decoder, tryDecode } from "./try-decode.ts";

const int64 = fc.oneof(
  fc.maxSafeInteger(),
  fc.constantFrom(0, -1, 1, 2 ** 31, 2 ** 32, -(2 ** 32), 2 ** 62, -(2 ** 63)),
);

/** Messages with any subset of these fields. */
const record = (fields: Record<string, fc.Arbitrary<unknown>>) =>
  fc.record(fields, { requiredKeys: [], noNullPrototype: true });

/** Messages with the fields of both. */
const merged = (base: fc.Arbitrary<Message>, extra: fc.Arbitrary<Message>) =>
  fc.tuple(base, extra).map(([baseFields, extraFields]) => ({ ...baseFields, ...extraFields }));

const costsByUnit = fc.dictionary(fc.stringMatching(/^[a-z]{0,9}$/), int64, {
  minKeys: 1,
  maxKeys: 3,
  noNullPrototype: true,
});
const cost = fc.oneof(record({ cost: int64 }), record({ cost_by_unit: costsByUnit }));
const duration = fc.oneof(record({ duration_ms: int64 }), record({ retry_after: text(30) }));
const requestWithoutCost = record({
  policy: text(70),
  key: text(1_100),
  plan: text(9),
  limits_json: fc.constantFrom("", LIMITS_JSON),
});
const requestWithoutId = merged(requestWithoutCost, cost);
const requestWithId = merged(requestWithoutId, record({ id: text(130) }));
const requests = fc.array(requestWithoutId, { minLength: 1, maxLength: 9 });
const check = fc.oneof(requestWithId, record({ id: text(130), requests }));
const reservation = record({ id: text(130), ttl_ms: fc.nat(MAX_TTL_MS), requests });

interface MessageType {
  readonly name: string;
  readonly decoder: Decoder;
  readonly model: Model;
  readonly messages: fc.Arbitrary<Message>;
}

const MESSAGE_TYPES: readonly MessageType[] = [
  { name: "CheckLimitRequest", decoder: decodeCheckRequest, model: requestModel, messages: check },
  {
    name: "GetStatusRequest",
    decoder: decodeStatusRequest,
    model: requestModel,
    messages: requestWithoutId,
  },
  {
    name: "ResetRequest",
    decoder: decodeStatusRequest,
    model: requestModel,
    messages: requestWithoutCost,
  },
  {
    name: "RefundRequest",
    decoder: decodeRefundRequest,
    model: requestModel,
    messages: requestWithId,
  },
  {
    name: "BlockRequest",
    decoder: decodeBlockRequest,
    model: blockModel,
    messages: merged(requestWithoutCost, duration),
  },
  {
    name: "ReserveRequest",
    decoder: decodeReserveRequest,
    model: reserveModel,
    messages: merged(check, record({ ttl_ms: int64 })),
  },
  {
    name: "ExtendRequest",
    decoder: decodeHeldRequest,
    model: heldModel,
    messages: record({ reservation }),
  },
  {
    name: "SettleRequest",
    decoder: decodeHeldRequest,
    model: heldModel,
    messages: record({ reservation, used: fc.array(cost, { maxLength: 3 }) }),
  },
  {
    name: "CheckLimitsRequest",
    decoder: decodeBatchRequest,
    model: batchModel,
    messages: fc.record({ requests: fc.array(requestWithId, { maxLength: 20 }) }),
  },
];

type Corruption = readonly [position: number, byte: number, kind: string];

const corruptions = fc.array(
  fc.tuple(fc.nat(), fc.nat({ max: 255 }), fc.constantFrom("overwrite", "cut", "insert")),
  { minLength: 1, maxLength: 3 },
);

function corrupt(bytes: Buffer, [position, byte, kind]: Corruption): Buffer {
  const at = bytes.length === 0 ? 0 : position % bytes.length;
  if (kind === "cut") return bytes.subarray(0, at);
  if (kind === "insert") {
    return Buffer.concat([bytes.subarray(0, at), Buffer.of(byte), bytes.subarray(at)]);
  }

  const copy = Buffer.from(bytes);
  if (copy.length > 0) copy[at] = byte;
  return copy;
}

for (const { name, decoder, model, messages } of MESSAGE_TYPES) {
  test(`${name}: reads the output of protobufjs`, async () => {
    await fc.assert(
      fc.property(messages, (message) => {
        const decoded = tryDecode(decoder, encode(name, message));

        assert.deepEqual(decoded, { value: model.argumentOf(message) });
      }),
      { numRuns: sized(400) },
    );
  });

  test(`${name}: corrupted bytes are read like protobufjs, or rejected`, async () => {
    let validMessages = 0;

    await fc.assert(
      fc.property(messages, corruptions, (original, changes) => {
        const bytes = changes.reduce(corrupt, encode(name, original));

        const decoded = tryDecode(decoder, bytes);
        if ("rejection" in decoded) assert.ok(decoded.rejection.length > 0);

        const message = decodeCanonical(name, bytes);
        if (message === undefined || model.mayReject(message)) return;

        validMessages += 1;
        assert.deepEqual(decoded, { value: model.argumentOf(message) });
      }),
      { numRuns: sized(2_000) },
    );

    assert.ok(validMessages > sized(20), `only ${validMessages} were messages`);
  });
}

test("reading random bytes throws nothing but errors about the message", async () => {
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 60 }), (bytes) => {
      for (const { decoder } of MESSAGE_TYPES) {
        const decoded = tryDecode(decoder, Buffer.from(bytes));
        assert.ok("value" in decoded || decoded.rejection.length > 0);
      }
    }),
    { numRuns: sized(3_000) },
  );
});
