// A Redis store on a manual clock, beside a memory store on the same clock, for tests that compare the two.

import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { adaptClient } from "../../packages/tidegate/src/stores/redis/client.ts";
import { InRedis } from "../../packages/tidegate/src/stores/redis/in-redis.ts";
import { createKeyNames } from "../../packages/tidegate/src/stores/redis/key.ts";
import { SCRIPT, type Script } from "../../packages/tidegate/src/stores/redis/script.ts";
import type { RedisServer } from "./redis-server.ts";

const CLOCK_KEY = "test:clock";

/** Sets the clock of the scripts, in microseconds. */
export function setRedisClock(server: RedisServer, us: number): Promise<unknown> {
  return server.client.set(CLOCK_KEY, String(us));
}

/** Opens a store whose scripts use the clock of setRedisClock. */
export function openManualRedis(
  server: RedisServer,
  clock: { now(): number },
  prefix: string,
  script?: string,
): InRedis {
  return new InRedis(adaptClient(server.client), script ? onManualClock(script) : MANUAL_SCRIPT, {
    prefix,
    nameOf: createKeyNames(prefix, undefined),
    maxBatch: 128,
    scheduler: { afterTick: (work) => setImmediate(work) },
    timer: { after: () => () => {} },
    clock,
  });
}

const MANUAL_CLOCK = [
  [/time\[1\] \* 1000000 \+ time\[2\]/g, `tonumber(redis.call('GET', '${CLOCK_KEY}'))`],
  [/call\('PEXPIREAT', key, \w+\)/g, "call('PEXPIRE', key, '3600000')"],
  [/'PX', string\.format.*/g, "'PX', '3600000')"],
] as const;
const MANUAL_SCRIPT = onManualClock(SCRIPT.text);

/** Returns the script with the manual clock. Its keys expire by the real clock, but later than any test ends. */
export function onManualClock(script: string): Script {
  let text = script;
  for (const [pattern, replacement] of MANUAL_CLOCK) {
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
  const withTime = (script: string) =>
    script.replace(readsTime, "$& time[1], time[2] = 0, table.remove(ARGV)");
  assert.match(SCRIPT.text, readsTime);
  const sha = String(await client.script("LOAD", withTime(SCRIPT.text)));
  const send = client.sendCommand.bind(client);
  client.sendCommand = (command, stream) => {
    const first = String(command.args[0]);
    const replaced = first === SCRIPT.sha ? sha : withTime(first);
    if (replaced !== first) command.args = [replaced, ...command.args.slice(1), `${clock.now()}`];
    return send(command, stream);
  };
}
