// `npm run explore -- races --calls N --seconds S`: runs the tests in test/behaviour/races. Each repeats rounds of N
// calls for S seconds, every round with another seed. `--seed X` starts with the seed of a failed round.

import { parseArgs } from "node:util";

/** Minimum values. Fewer calls would not reach every limit. */
const NUMBERS = { calls: 5_000, seconds: 0, seed: 0 };

const options = Object.fromEntries(Object.keys(NUMBERS).map((name) => [name, { type: "string" }]));
const { values } = parse();
const args = ["test/behaviour/races", "--full"];
for (const [name, min] of Object.entries(NUMBERS)) {
  const value = values[name];
  if (value === undefined) continue;
  if (!/^\d{1,10}$/.test(value) || Number(value) < min) {
    fail(`--${name} must be a whole number from ${min} on, got ${JSON.stringify(value)}`);
  }
  if (name === "seed") args.push(`--seed=${value}`);
  else process.env[`TIDEGATE_RACES_${name.toUpperCase()}`] = value;
}

// The rest is the same as `npm run test:release -- FILES`.
process.argv.splice(2, Number.POSITIVE_INFINITY, ...args);
await import("../test-release.mjs");

function parse() {
  try {
    return parseArgs({ options });
  } catch (error) {
    return fail(error.message);
  }
}

function fail(message) {
  console.error(`${message}\nUsage: npm run explore -- races [--calls N] [--seconds S] [--seed X]`);
  process.exit(2);
}
