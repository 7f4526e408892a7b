// Puts a Redis store on a manual clock, for tests that compare it with the memory store. The clock of Redis cannot be
// set, so the text of the Lua script is patched: it reads the time from a key, and notes the expiries of its keys in a
// sorted set. Setting the clock then deletes the keys that are due.

import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { adaptClient } from "../../packages/tidegate/src/stores/redis/clients/choose-adapter.ts";
import { createKeyNames } from "../../packages/tidegate/src/stores/redis/protocol/key.ts";
import { RedisStore } from "../../packages/tidegate/src/stores/redis/redis-store.ts";
import { SCRIPT, type Script } from "../../packages/tidegate/src/stores/redis/script.ts";
import type { RedisServer } from "./redis-server.ts";

const CLOCK_KEY = "test:clock";
/** A sorted set of keys, by the millisecond of the manual clock at which they expire. */
const EXPIRIES_KEY = "test:expiries";
/** The script adds a second to each expiry. No answer may depend on it, so tests leave only enough for rounding. */
const SLACK_MS = 998;

/** Takes the time in µs, and the latest expiry to delete in ms. A key that has no expiry any more stays. */
const SET_CLOCK = `redis.call('SET', '${CLOCK_KEY}', ARGV[1])
for _, key in ipairs(redis.call('ZRANGEBYSCORE', '${EXPIRIES_KEY}', '-inf', ARGV[2])) do
  redis.call('ZREM', '${EXPIRIES_KEY}', key)
  if redis.call('PTTL', key) > 0 then redis.call('DEL', key) end
end`;

/** Sets the clock of the scripts, in microseconds, and deletes the keys that have expired by `expiredUs`. */
export function setRedisClock(server: RedisServer, us: number, expiredUs = us): Promise<unknown> {
  return server.client.eval(SET_CLOCK, 0, us, expiredUs / 1_000 + SLACK_MS);
}

/** Opens a store whose scripts use the clock of setRedisClock. */
export function openManualRedis(
  server: RedisServer,
  clock: { now(): number },
  prefix: string,
  script?: string,
): RedisStore {
  return new RedisStore(
    adaptClient(server.client),
    script ? onManualClock(script) : MANUAL_SCRIPT,
    {
      prefix,
      nameOf: createKeyNames(prefix, undefined),
      maxBatch: 128,
      scheduler: { afterTick: (work) => setImmediate(work) },
      timer: { after: () => () => {} },
      clock,
    },
  );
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
  { pattern: /call\('PEXPIREAT', key, (\w+)\)/g, replacement: expireAt("key", "$1") },
  // A SET with a ttl. The groups are the call without its ttl, the key, and the ttl.
  {
    pattern: /(call\('SET', ([^,]+), .*), 'PX', (.*)\)/g,
    replacement: `$1) ${expireAt("$2", "now / 1000 + $3")}`,
  },
];
const MANUAL_SCRIPT = onManualClock(SCRIPT.text);

/** Returns the script with the manual clock. Its keys expire by that clock too. */
export function onManualClock(script: string): Script {
  let text = script;
  for (const { pattern, replacement } of CLOCK_EDITS) {
    assert.notEqual(text.search(pattern), -1, `the script has ${pattern}`);
    text = text.replaceAll(pattern, replacement);
  }
  return { text, sha: createHash("sha1").update(text).digest("hex") };
}

/**
 * Puts all scripts of a client on a clock, by a further argument. Unlike setRedisClock, that costs Redis no command,
 * so its work can be measured.
 */
export async function sendTimeAlong(
  client: RedisServer["client"],
  clock: { now(): number },
): Promise<void> {
  const readsTime = /local time = (redis\.)?p?call\('TIME'\)/;
  // Right after the script has read TIME, its seconds become 0, and its microseconds the last argument.
  const withTime = (script: string) =>
    script.replace(readsTime, "$& time[1], time[2] = 0, table.remove(ARGV)");
  assert.match(SCRIPT.text, readsTime);
  const sha = String(await client.script("LOAD", withTime(SCRIPT.text)));

  const send = client.sendCommand.bind(client);
  client.sendCommand = (command, stream) => {
    // The first argument of EVALSHA is the hash of a script, and that of EVAL is its text.
    const hashOrText = String(command.args[0]);
    const replaced = hashOrText === SCRIPT.sha ? sha : withTime(hashOrText);
    if (replaced !== hashOrText)
      command.args = [replaced, ...command.args.slice(1), `${clock.now()}`];
    return send(command, stream);
  };
}
