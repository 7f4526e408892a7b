// Calculates how many requests a limit allows during an outage. Runs the real limiters in virtual time, with the
// simulator that Tidegate uses for its own tests. That package is not published, so this runs only in the repository.
// Run: npm run example -- simulation

import { tokenBucket } from "tidegate";
import { type ConfigurationOptions, simulate } from "tidegate-simulator";

const limits = [tokenBucket({ capacity: 20, refill: "5/s" })];
const central: ConfigurationOptions = { limits, coordination: "central" };

const { configurations } = await simulate({
  name: "a Redis that is down for three seconds, and comes back without its last second",
  duration: "30s",
  nodes: { count: 4 },
  // Ten users at 100/s each. They use up their bursts before Redis fails.
  traffic: [{ rate: 1_000, keys: { count: 10 } }],
  configurations: {
    allow: { ...central, onStoreFailure: "allow" },
    deny: { ...central, onStoreFailure: "deny" },
    local: { ...central, onStoreFailure: "local" },
    share: { ...central, onStoreFailure: "share" },
    hybrid: { limits, coordination: "hybrid", onStoreFailure: "share" },
  },
  faults: [{ fault: "store-hangs", at: "12s", for: "3s", loses: "1s" }],
});

process.stdout.write(
  "Ten users flood four nodes for 30 s. Redis hangs for 3 s, and loses the counts of its last second.\n" +
    "Four rows show central with each onStoreFailure. The last shows hybrid.\n\n",
);
for (const { name, allowedOverIdeal, storeCalls, requests, latencyMs } of configurations) {
  const calls = (storeCalls / requests).toFixed(2);
  process.stdout.write(
    `${name.padEnd(8)} allows ${allowedOverIdeal!.toFixed(3)} times the limit, ` +
      `calls Redis ${calls} times per request, decides 99 % within ${latencyMs.p99} ms\n`,
  );
}

// Each coordination makes promises that must hold even with faults. Print the broken ones.
for (const { name, verdicts } of configurations) {
  for (const { check, held, detail } of verdicts) {
    if (held) continue;
    process.stdout.write(`${name}, ${check}: ${detail}\n`);
    process.exitCode = 1;
  }
}
