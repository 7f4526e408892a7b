// Reads the work and processor time of Redis during a measurement, from INFO.

import type { Redis } from "ioredis";

/** Commands that clients send. All other counted commands run inside scripts. */
const CALLS = /^(evalsha|eval)$/;
/** Commands inside scripts that write a value. */
const WRITES =
  /^(set|setrange|setex|psetex|getset|incr|incrby|hset|hincrby|hdel|del|unlink|zadd|zrem)$/;

/** Work of Redis during a measurement. */
export interface RedisUse {
  /** Script calls, which are the commands that clients sent. */
  readonly calls: number;
  /** Values written by scripts. */
  readonly updates: number;
  /** All commands inside scripts. */
  readonly inside: number;
  /** Processor time of the whole server, in microseconds. */
  readonly cpuUs: number;
}

/** Starts a measurement. The returned function returns the work since then. */
export async function beginAccount(client: Redis): Promise<() => Promise<RedisUse>> {
  const cpuBefore = await cpuUsOf(client);
  await client.config("RESETSTAT");
  return async () => {
    const counts = countsOf(await client.info("commandstats"));
    const sum = (wanted: (name: string) => boolean) => {
      return [...counts].reduce((total, [name, count]) => total + (wanted(name) ? count : 0), 0);
    };
    return {
      calls: sum((name) => CALLS.test(name)),
      updates: sum((name) => WRITES.test(name)),
      inside: sum((name) => !CALLS.test(name) && !/^(info|config)/.test(name)),
      cpuUs: (await cpuUsOf(client)) - cpuBefore,
    };
  };
}

/** Returns the number of calls by command. */
function countsOf(info: string): Map<string, number> {
  const lines = info.matchAll(/^cmdstat_([^:]+):calls=(\d+)/gm);
  return new Map([...lines].map(([, name, calls]) => [name!, Number(calls)]));
}

/** Returns the processor time of Redis since its start, in microseconds. */
export async function cpuUsOf(client: Redis): Promise<number> {
  const info = await client.info("cpu");
  const seconds = (name: string) => Number(new RegExp(`^${name}:([\\d.]+)`, "m").exec(info)?.[1]);
  return 1e6 * (seconds("used_cpu_user") + seconds("used_cpu_sys"));
}

/** Returns the time of Redis, in seconds. */
export async function secondsOf(client: Redis): Promise<number> {
  const [seconds, microseconds] = await client.time();
  return Number(seconds) + Number(microseconds) / 1e6;
}
