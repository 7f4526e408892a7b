// `CountedKeys` has a record for each key that is active, which means that it gets requests on this node, or that has a
// register, which is one node's running total for it.

import assert from "node:assert/strict";
import { test } from "vitest";
import { CountedKeys } from "../../../../src/coordination/gossip/counts/counted-keys.ts";
import { nodeStateOf } from "../messages.ts";

const MAX_BYTES = 10_000;

test("keys are found by policy and name", () => {
  const keys = new CountedKeys(MAX_BYTES);
  const apiKey = keys.findOrAdd("api", "k");

  assert.equal(keys.findOrAdd("api", "k"), apiKey);
  assert.equal(keys.find("login", "k"), undefined);
});

test("a key takes memory until it is idle and has no register", () => {
  const usage = { bytes: 0 };
  const keys = new CountedKeys(MAX_BYTES, usage);
  const apiKey = keys.findOrAdd("api", "k");
  const peer = nodeStateOf("00000000000000bb");
  const version = peer.version + 1;
  const limitCount = 2;
  peer.recordWrite(keys.addRegister(peer, version, apiKey, limitCount), version);

  for (const policy of [apiKey.policyName, "login"]) keys.activate(policy, "k");
  assert.equal(keys.size, 2);
  assert.equal(keys.budget.recordsFill, usage.bytes / MAX_BYTES);

  // Both keys become idle.
  keys.filterActive(() => false);
  assert.equal(keys.size, 1);
  assert.deepEqual(keys.find("api", "k"), apiKey);

  // Compaction removes the register.
  keys.compact(peer, version);
  assert.equal(keys.size, 0);
  assert.equal(usage.bytes, 0);
});
