// Puts a Redis store on a manual clock, for tests that compare it with the memory store. The clock of Redis cannot be
// set, so the text of the Lua script is patched: it reads the time from a key, and notes the expiries of its keys in a
// sorted set. Setting the clock then deletes the keys that are due.

import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { adaptClient } from "../../packages/tidegate/src/stores/redis/clients/choose-adapter.ts";
import { createKeyNames } from "../../packages/tidegate/src/stores/redis/protocol/key.ts";
import { RedisStore } from "../../packages/tidegate/src/stores/redis/redis-store.ts";
import { SCRIPT, type Script } from "../../packages/tidegate/src/stores/redis/script.ts";
import type { RedisServer } from "./redis-server.ts";

/** The script with the real names of its variables, by which a patch finds its place. Redis usually gets short ones. */
export const NAMED_SCRIPT = readFileSync(
  new URL("../../packages/tidegate/redis-script.lua", import.meta.url),
  "utf8",
)
  .split("\n")
  .map((line) => line.replace(/(^| )-- .*/, "").trimStart())
  .join("\n")
  .trimEnd();

const CLOCK_KEY = "test:clock";
/** A sorted set of keys, by the millisecond of the manual clock at which they expire. */
const EXPIRIES_KEY = "test:expiries";
/** The script lets each key live a second longer than its state. */
const EXPIRY_MARGIN_MS = 1_000;
const ROUNDING_MS = 2;
/** Keys are deleted this long before their expiry, which proves that no answer depends on the margin. */
const DELETE_EARLY_MS = EXPIRY_MARGIN_MS - ROUNDING_MS;

/** Takes the time in µs, and the latest expiry to delete in ms. A key that has no expiry any more stays. */
const SET_CLOCK = `redis.call('SET', '${CLOCK_KEY}', ARGV[1])
local deleted = {}
for _, key in ipairs(redis.call('ZRANGEBYSCORE', '${EXPIRIES_KEY}', '-inf', ARGV[2])) do
  redis.call('ZREM', '${EXPIRIES_KEY}', key)
  if redis.call('PTTL', key) > 0 then
    redis.call('DEL', key)
    table.insert(deleted, key)
  end
end
return deleted`;

/** Sets the clock of the scripts, in microseconds. Deletes and returns the keys that have expired by `expiredUs`. */
export function setRedisClock(server: RedisServer, us: number, expiredUs = us): Promise<string[]> {
  const latestExpiryMs = expiredUs / 1_000 + DELETE_EARLY_MS;
  return server.client.eval(SET_CLOCK, 0, us, latestExpiryMs) as Promise<string[]>;
}

/** Opens a store whose scripts use the clock of setRedisClock. */
export function openManualRedis(
  server: RedisServer,
  clock: { now(): number },
  prefix: string,
  script?: string,
  commands = adaptClient(server.client),
): RedisStore {
  return new RedisStore(commands, script ? onManualClock(script) : MANUAL_SCRIPT, {
    prefix,
    nameOf: createKeyNames(prefix, undefined),
    maxBatch: 128,
    scheduler: { afterTick: (work) => setImmediate(work) },
    timer: { after: () => () => {} },
    clock,
  });
}

/** Returns Lua that records an expiry. The real one is later than any test ends, and only shows that there is one. */
const expireAt = (key: string, ms: string) =>
  `call('PEXPIRE', ${key}, '3600000') call('ZADD', '${EXPIRIES_KEY}', ${ms}, ${key})`;

/** The edits that make a script read the time from CLOCK_KEY, and record its expiries in EXPIRIES_KEY. */
const CLOCK_EDITS = [
  // The reply of TIME, in microseconds.
  {
    pattern: /time\[1\] \* 1000000 \+ time\[2\]/g,
    replacement: `tonumber(redis.call('GET', '${CLOCK_KEY}'))`,
  },
  // An expiry at an instant.
  {
    pattern: /call\('PEXPIREAT', key, (?<atMs>\w+)\)/g,
    replacement: expireAt("key", "$<atMs>"),
  },
  // A SET with a ttl becomes a SET without one, and an expiry.
  {
    pattern: /call\('SET', (?<key>[^,]+), (?<value>.*), 'PX', (?<ttlMs>.*)\)/g,
    replacement: `call('SET', $<key>, $<value>) ${expireAt("$<key>", "now / 1000 + $<ttlMs>")}`,
  },
];
const MANUAL_SCRIPT = onManualClock(NAMED_SCRIPT);

/** Returns the script with the manual clock. Its keys expire by that clock too. */
export function onManualClock(script: string): Script {
  let text = script;
  for (const { pattern, replacement } of CLOCK_EDITS) {
    assert.notEqual(text.search(pattern), -1, `the script has ${pattern}`);
    text = text.replaceAll(pattern, replacement);
  }
  return { text, sha: createHash("sha1").update(text).digest("hex") };
}

const READS_TIME = /local (?<time>\w+) = (redis\.)?p?call\('TIME'\)/;

/** Right after the script has read TIME, its seconds become 0, and its microseconds the last argument. */
function withTimeFromArgument(script: string): string {
  return script.replace(READS_TIME, "$& $<time>[1], $<time>[2] = 0, table.remove(ARGV)");
}

/**
 * The alternative to setRedisClock for benchmarks, which count the commands of Redis. It patches a client to send the
 * time as a further argument of each script. Keys still expire by the real clock.
 */
export async function sendTimeAlong(
  client: RedisServer["client"],
  clock: { now(): number },
): Promise<void> {
  assert.match(SCRIPT.text, READS_TIME);
  const patchedSha = String(await client.script("LOAD", withTimeFromArgument(SCRIPT.text)));

  const send = client.sendCommand.bind(client);
  client.sendCommand = (command, stream) => {
    // The first argument of EVALSHA is the hash of a script, and that of EVAL is its text.
    const original = String(command.args[0]);
    const patched = original === SCRIPT.sha ? patchedSha : withTimeFromArgument(original);
    if (patched !== original) command.args = [patched, ...command.args.slice(1), `${clock.now()}`];
    return send(command, stream);
  };
}
