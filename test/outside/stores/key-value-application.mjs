// An application on the packed library. key-value.test.ts copies it into a project. Its arguments are an entry point
// and the options of its store, or none for the adapter in database.mjs. Each line of its input is an order as JSON,
// which it answers with a line of decisions.

import { writeSync } from "node:fs";
import { createInterface } from "node:readline";
import { createLimiter, tokenBucket } from "tidegate";
import { keyValueStore } from "tidegate/key-value";

const [entryPoint, options] = process.argv.slice(2);
const store = entryPoint
  ? (await import(`tidegate/${entryPoint}`))[`${entryPoint}Store`](JSON.parse(options))
  : keyValueStore((await import(new URL("database.mjs", import.meta.url))).database);

// The bucket gains no whole token during a test. The timeout is the longest, because the machine may be busy.
const limits = [tokenBucket({ capacity: 1_000, refill: "1/d" })];
const limiter = createLimiter({
  store,
  policies: { api: { limits, timeout: "1s" } },
});

for await (const line of createInterface({ input: process.stdin })) {
  const { key, id, callers = 1, checksEach = 1, thenFreeze = false } = JSON.parse(line);
  const decisions = [];

  const call = async () => {
    for (let count = 0; count < checksEach; count += 1) {
      const { allowed, source, remaining } = await limiter.check({ policy: "api", key }, { id });
      decisions.push({ allowed, source, remaining });
    }
  };
  await Promise.all(Array.from({ length: callers }, call));

  // Nothing else runs between the answer and the freeze, as in a serverless function.
  writeSync(1, `${JSON.stringify(decisions)}\n`);
  if (thenFreeze) process.kill(process.pid, "SIGSTOP");
}
