import assert from "node:assert/strict";
import { test } from "node:test";
import fc from "fast-check";
import type { Decision, LimitStatus } from "tidegate";
import { sized } from "../../../../../test/support/size.ts";
import {
  encodeDecision,
  encodeDecisions,
  encodeDone,
  encodeHold,
  encodeOnlyDecision,
  encodeSettlement,
  encodeStatus,
} from "../../../src/doors/grpc/write-responses.ts";
import { decisionWith } from "../../service-support.ts";
import { decode, text } from "./proto-oracle.ts";

const count = fc.oneof(
  fc.nat({ max: 300 }),
  fc.maxSafeNat(),
  fc.constantFrom(0, 127, 128, 2 ** 31 - 1, 2 ** 31, 2 ** 32, 2 ** 35, 2 ** 53 - 1),
);
const decision: fc.Arbitrary<Decision> = fc.record(
  {
    allowed: fc.boolean(),
    policy: text(70),
    key: text(1_100),
    limitName: text(70),
    limit: count,
    remaining: count,
    retryAfterMs: fc.option(count),
    resetAfterMs: count,
    delayMs: count,
    soft: fc.boolean(),
    nearLimit: fc.boolean(),
    shadow: fc.boolean(),
    source: fc.constantFrom("local" as const, "store" as const),
  },
  { noNullPrototype: true },
);
const held = fc.record({ id: text(130), cost: fc.maxSafeNat(), ms: count });

/** Returns a decision as the proto file defines it. */
function onTheWire(given: Decision): object {
  const { limitName, retryAfterMs, resetAfterMs, delayMs, nearLimit, ...same } = given;
  const message = {
    ...same,
    limit_name: limitName,
    reset_after_ms: resetAfterMs,
    delay_ms: delayMs,
    near_limit: nearLimit,
  };
  return retryAfterMs === null ? message : { ...message, retry_after_ms: retryAfterMs };
}

/** Reads a response, its decision as a plain object. */
function read(name: string, bytes: Buffer): object {
  const message = decode(name, bytes);
  return { ...message, decision: { ...(message.decision as object) } };
}

test("protobufjs reads a written decision", () => {
  fc.assert(
    fc.property(decision, (given) => {
      const bytes = encodeDecision(given);
      assert.deepEqual({ ...decode("CheckLimitResponse", bytes) }, onTheWire(given));
      for (const name of ["CheckEveryResponse", "RefundResponse"]) {
        const expected = { decision: onTheWire(given) };
        assert.deepEqual(read(name, encodeOnlyDecision(given)), expected);
      }
    }),
    { numRuns: sized(500) },
  );
});

const limitStatus: fc.Arbitrary<LimitStatus> = fc.record(
  { name: text(70), limit: count, remaining: count, resetAfterMs: count },
  { noNullPrototype: true },
);

test("protobufjs reads a written status with all its limits", () => {
  fc.assert(
    fc.property(decision, fc.array(limitStatus, { maxLength: 8 }), (given, limits) => {
      const { limits: read, ...rest } = decode(
        "GetStatusResponse",
        encodeStatus({ ...given, limits }),
      );
      assert.deepEqual(rest, onTheWire(given));
      assert.deepEqual(
        (read as object[]).map((one) => ({ ...one })),
        limits.map(({ resetAfterMs, ...same }) => ({ ...same, reset_after_ms: resetAfterMs })),
      );
    }),
    { numRuns: 200 },
  );
});

test("protobufjs reads written decisions, and messages share no bytes", () => {
  fc.assert(
    fc.property(fc.array(decision, { maxLength: 20 }), decision, (given, next) => {
      const bytes = encodeDecisions(given);
      const before = Buffer.from(bytes);
      encodeDecision(next);
      assert.deepEqual(bytes, before);
      const { decisions } = decode("CheckLimitsResponse", bytes) as { decisions: object[] };
      assert.deepEqual(
        decisions.map((one) => ({ ...one })),
        given.map(onTheWire),
      );
    }),
    { numRuns: 200 },
  );
});

test("protobufjs reads written reservations and permits; denied ones have no id", () => {
  fc.assert(
    fc.property(decision, held, (given, { id, cost, ms }) => {
      const named = given.allowed ? { id, cost } : { id: "", cost: 0 };
      const heldMs = given.allowed ? ms : 0;
      const expected = { decision: onTheWire(given), ...named };
      const reservation = encodeHold({ ...given, id, cost, ttlMs: ms });
      assert.deepEqual(read("ReserveResponse", reservation), { ...expected, ttl_ms: heldMs });
      const permit = encodeHold({ ...given, id, cost, ttlMs: ms });
      assert.deepEqual(read("AcquireResponse", permit), { ...expected, ttl_ms: heldMs });
    }),
    { numRuns: sized(500) },
  );
});

test("protobufjs reads written settlements, releases and extensions", () => {
  fc.assert(
    fc.property(decision, fc.boolean(), (given, done) => {
      const expected = { decision: onTheWire(given), settled: done };
      assert.deepEqual(
        read("SettleResponse", encodeSettlement({ ...given, settled: done })),
        expected,
      );
      assert.deepEqual({ ...decode("ReleaseResponse", encodeDone(done)) }, { released: done });
      assert.deepEqual({ ...decode("ExtendResponse", encodeDone(done)) }, { extended: done });
    }),
  );
});

const MOST = 2 ** 53 - 1;
const LARGEST = decisionWith({
  policy: "p".repeat(64),
  key: "\u{ffff}".repeat(1_024),
  limitName: "l".repeat(64),
  limit: MOST,
  remaining: MOST,
  retryAfterMs: MOST,
  resetAfterMs: MOST,
  delayMs: MOST,
  soft: true,
  nearLimit: true,
  shadow: true,
});

test("a batch of 1,000 decisions with the longest keys is complete", () => {
  const bytes = encodeDecisions(Array.from({ length: 1_000 }, () => LARGEST));
  const { decisions } = decode("CheckLimitsResponse", bytes) as { decisions: object[] };
  assert.equal(decisions.length, 1_000);
  assert.deepEqual({ ...decisions[999] }, onTheWire(LARGEST));
});

test("the buffer has room for the longest decision after any message", () => {
  const id = "\u{ffff}".repeat(128);
  const expected = { decision: onTheWire(LARGEST), id, cost: 999_999_999_999_999, ttl_ms: MOST };
  for (let times = 0; times < 20; times += 1) {
    const bytes = encodeHold({ ...LARGEST, id, cost: 999_999_999_999_999, ttlMs: MOST });
    assert.deepEqual(read("ReserveResponse", bytes), expected);
  }
});
