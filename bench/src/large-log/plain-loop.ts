// The least that a replay can do: streams a sorted log of nginx into one limiter.

import { createReadStream } from "node:fs";
import { createLimiter, manualClock, tokenBucket } from "tidegate";

const clock = manualClock(0);
const limits = [tokenBucket({ capacity: 30, refill: "30/m" })];
const limiter = createLimiter({ clock, policies: { log: { limits } } });
let denied = 0;
let rest = "";
let lastTime: string | undefined;
for await (const chunk of createReadStream(process.argv[2]!, "utf8")) {
  const lines = (rest + chunk).split("\n");
  rest = lines.pop()!;
  for (const line of lines) {
    const [, key, time] = /^(\S+) \S+ \S+ \[([^\]]+)\] "[^"]*" \d+/.exec(line)!;
    if (time !== lastTime) clock.setUs(1_000 * Date.parse(time!.replace(":", " ")));
    lastTime = time;
    if (!limiter.checkNow({ policy: "log", key: key! })!.allowed) denied += 1;
  }
}
console.log(`Denied: ${denied}`);
