// An application that limits with Redis, to be bundled into one file.

import { createLimiter, fixedWindow } from "tidegate";
import { redisStore } from "tidegate/redis";

async function main() {
  const limiter = createLimiter({
    store: redisStore({ url: process.env.REDIS_URL }),
    // Other tests may keep the machine busy, so the timeout is generous.
    policies: { api: { timeout: "1s", limits: [fixedWindow({ limit: 1, window: "36500d" })] } },
  });
  const key = String(process.pid);
  const decisions = [];
  for (let turn = 0; turn < 2; turn += 1) {
    const { allowed, source } = await limiter.check({ policy: "api", key });
    decisions.push(`${source} ${allowed ? "allows" : "denies"}`);
  }
  console.log(decisions.join(", "));
  await limiter.close();
}

main();
