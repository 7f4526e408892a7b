// Gossip messages may come from anyone, so the reader must reject those that are too large, cut short or unknown.
// `messageOf([[node, from]])` writes a message with the registers, the totals for each key, that a node has written
// after the version `from`.

import assert from "node:assert/strict";
import { test } from "vitest";
import { MalformedMessage } from "../../../../src/coordination/gossip/wire/bytes.ts";
import { MAX_VERSION } from "../../../../src/coordination/gossip/wire/layout.ts";
import { readMessage, versionOf } from "../../../../src/coordination/gossip/wire/read-message.ts";
import { headerOf, messageOf, nodeStateOf, writeRegister } from "../messages.ts";

const INSTANCE_A = "0000000000000001";

const assertRejected = (message: Uint8Array) =>
  assert.throws(() => readMessage(message), MalformedMessage);

function messageWithNames(policy: string, key: string): Uint8Array {
  const node = nodeStateOf(INSTANCE_A);
  writeRegister(node, { policy, name: key });
  return messageOf([[node, 0]]);
}

test("the name of a policy with its unit may have 64 + 1 + 64 characters, and a key 200", () => {
  readMessage(messageWithNames("p".repeat(64), "k".repeat(200)));
  readMessage(messageWithNames(`${"p".repeat(64)}/${"u".repeat(64)}`, "k"));

  assertRejected(messageWithNames(`${"p".repeat(65)}/${"u".repeat(64)}`, "k"));
  assertRejected(messageWithNames("api", "k".repeat(201)));
});

test("an address of over 512 characters and a region of over 64 are rejected", () => {
  const longAddress = "a".repeat(513);
  const longRegion = "r".repeat(65);

  assertRejected(messageOf([[nodeStateOf(INSTANCE_A, longAddress), 0]]));
  assertRejected(messageOf([[nodeStateOf(INSTANCE_A, "a", longRegion), 0]]));
  assertRejected(messageOf([], 0, headerOf({ to: longAddress })));
});

test("a node or a register with a version far above the maximum is rejected", () => {
  const node = nodeStateOf(INSTANCE_A);
  node.version = 2 * MAX_VERSION + 1;
  assertRejected(messageOf([[node, 0]]));

  const nodeWithRegister = nodeStateOf(INSTANCE_A);
  nodeWithRegister.version = 2 * MAX_VERSION;
  writeRegister(nodeWithRegister, { policy: "api", name: "k" });
  assertRejected(messageOf([[nodeWithRegister, 1]]));
});

test("other versions, unknown kinds and data after the end are rejected", () => {
  const message = messageOf([]);

  // A message begins with "TG" and the version of the format.
  assert.equal(versionOf(message), 5);
  assert.equal(versionOf(new Uint8Array(4)), undefined);
  assert.equal(versionOf(new TextEncoder().encode("TH....")), undefined);

  const offsets = { version: 2, kind: 3, endMarker: message.length - 1 };
  const readWithByte = (offset: number, value: number) => {
    const bytes = message.slice();
    bytes[offset] = value;
    return readMessage(bytes);
  };
  assert.throws(() => readWithByte(offsets.version, 1), /unsupported version/);
  assert.throws(() => readWithByte(offsets.kind, 3), /unknown kind/);
  assert.throws(() => readWithByte(offsets.endMarker, 3), /no end/);

  // A page of a state transfer may follow the end marker, but nothing may follow the page.
  const emptyPage = Object.values({
    wallUs: 0,
    forgottenAgeMs: 0,
    listing: 0,
    from: 0,
    extension: 0,
    endMark: 0,
    next: 0,
  });
  assert.throws(
    () => readMessage(new Uint8Array([...message, ...emptyPage, 0])),
    /data after the end marker/,
  );
});

test("a truncated message is rejected at every length", () => {
  const node = nodeStateOf(INSTANCE_A);
  const windows = [{ startedAt: 0, present: 1, before: 2 }];
  writeRegister(node, { policy: "api", name: "key" }, { units: 300, windows });
  const message = messageOf([[node, 0]]);

  for (let length = 0; length < message.length; length += 1) {
    assert.throws(() => readMessage(message.subarray(0, length)), MalformedMessage, `${length}`);
  }
});
