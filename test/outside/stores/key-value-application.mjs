// An application on the packed library and an adapter of docs/key-value.md. key-value.test.ts copies it beside that
// adapter. Each line of its input is an order as JSON, which it answers with a line of decisions.

import { writeSync } from "node:fs";
import { createInterface } from "node:readline";
import { createLimiter, tokenBucket } from "tidegate";
import { keyValueStore } from "tidegate/key-value";

const { database } = await import(new URL("database.mjs", import.meta.url));

// The bucket gains no whole token during a test. The timeout is the longest, because the machine may be busy.
const limits = [tokenBucket({ capacity: 1_000, refill: "1/d" })];
const limiter = createLimiter({
  store: keyValueStore(database),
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
