import { type FailingRedis, startOwnRedis } from "../demo/failing-redis.ts";

/** Starts a Redis that ends with this process, also after Ctrl-C or when the terminal closes. */
export async function startRedis(): Promise<FailingRedis> {
  // A signal alone would skip the handlers of "exit", which stop Redis.
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, () => process.exit(1));
  const redis = await startOwnRedis();
  console.log(`Started ${redis.name}.`);
  return redis;
}
