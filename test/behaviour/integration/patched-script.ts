// Helpers for tests that compare the Redis script with a patched copy of itself.

import assert from "node:assert/strict";
import type { RedisServer } from "tidegate-test-support/redis-server";
import type { Policy } from "../../../packages/tidegate/src/policy/policy.ts";
import { createKeyNames } from "../../../packages/tidegate/src/stores/redis/protocol/key.ts";

export function patch(script: string, original: string, replacement: string): string {
  assert.ok(script.includes(original), `the script has ${original}`);
  return script.replaceAll(original, replacement);
}

/** The manual clock replaces the real expiries. So this copies each to the key "NAME:ends", where it can be read. */
export function withVisibleExpiries(script: string): string {
  const expire = "call('PEXPIREAT', key, lastExpiryText)";
  return patch(script, expire, `call('SET', key .. ':ends', lastExpiryText) ${expire}`);
}

/** Returns the bytes of a key, and the expiry that a script with visible expiries has given it. */
export async function readStored(server: RedisServer, prefix: string, policy: Policy, key: string) {
  const name = createKeyNames(prefix, undefined)(policy.name, key);
  const [value, expiry] = await server.client.mgetBuffer(name, `${name}:ends`);
  return { value, expiry };
}
