// The validation of the options of `gossip()`. An error names the wrong option, and never shows a secret.
//
// `interval` ranges from 10 ms to a minute, `fanout` from 1 to 16, and `maxMessageBytes` from 1,024 to 4,000,000. An
// address has at most 512 characters.

import assert from "node:assert/strict";
import { test } from "vitest";
import {
  type GossipOptions,
  validateGossip,
} from "../../../src/coordination/gossip/gossip-options.ts";

const transport = { address: "a:1", open() {}, send() {}, members: () => [], close() {} };

/** Asserts that valid options are rejected once these are added. */
function assertRejected(options: object, message: RegExp): void {
  assert.throws(() => validateGossip({ transport, secret: false, ...options } as GossipOptions), {
    code: "INVALID_OPTION",
    message,
  });
}

test("options at the ends of their ranges are accepted", () => {
  const options = { interval: 10, fanout: 16, maxMessageBytes: 4_000_000 };
  assert.doesNotThrow(() => validateGossip({ transport, secret: false, ...options }));
});

test("an invalid transport is rejected by name", () => {
  assertRejected({ transport: {} }, /^gossip\.transport must/);
  assertRejected({ transport: { ...transport, address: 5 } }, /^gossip\.transport\.address must/);
  assertRejected(
    { transport: { ...transport, address: "a".repeat(513) } },
    /^gossip\.transport\.address/,
  );
  assertRejected({ transport: { ...transport, open: undefined } }, /^gossip\.transport must/);
  assertRejected({ transport: { ...transport, close: 1 } }, /^gossip\.transport must/);
});

test("options out of their ranges are rejected by name", () => {
  assertRejected({ interval: "9ms" }, /^gossip\.interval must/);
  assertRejected({ interval: "2m" }, /^gossip\.interval must/);
  assertRejected({ interval: "5s", regionInterval: "1s" }, /^gossip\.regionInterval must/);
  assertRejected({ fanout: 17 }, /^gossip\.fanout must/);
  assertRejected({ fanout: 0 }, /^gossip\.fanout must/);
  assertRejected({ maxMessageBytes: 1_023 }, /^gossip\.maxMessageBytes must/);
  assertRejected({ maxMessageBytes: 4_000_001 }, /^gossip\.maxMessageBytes must/);
});

test("unknown options are rejected by name", () => {
  assertRejected({ interval_ms: 5 }, /interval_ms/);
  assertRejected({ region: "eu" }, /region/);
});

test("an invalid secret is rejected, and never shown", () => {
  assertRejected(
    { secret: "short" },
    /^gossip\.secret must be a string of at least 16 characters, got 5 characters/,
  );
  for (const secret of [undefined, null, "", [], true, 0])
    assertRejected({ secret }, /^gossip\.secret must .*openssl rand.*secret: false/);

  // The lookahead at the end of the pattern forbids the secret in the rest of the message.
  for (const nextSecret of [undefined, "", false, "hunter2", ["hunter2"]])
    assertRejected(
      { secret: ["a secret of all nodes", nextSecret] },
      /^gossip\.secret\[1\] must (?!.*hunter2)/,
    );
  assert.throws(
    () => validateGossip({ transport, secret: "hunter2" }),
    ({ message }: Error) => !message.includes("hunter2"),
    "the error does not contain the secret",
  );
});
