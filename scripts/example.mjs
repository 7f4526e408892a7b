// `npm run example -- NAME`: runs a program from the tables of examples/README.md. Without a name, it lists them.

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { ensureRedisServer } from "./programs/redis-server.mjs";
import { ensurePackages, ensureServicePackages, root } from "./setup/packages.mjs";
import { runSource } from "./setup/run-source.mjs";

const WITH_OWN_REDIS = ["notifications", "distant-regions", "noisy-neighbour", "demo"];

const index = readFileSync(join(root, "examples/README.md"), "utf8");
const rows = index.matchAll(/^\| \[(?<name>.+)\]\((?<file>.+)\) \| (?<summary>.+) \|/gm);
const examples = Array.from(rows, ({ groups }) => groups);

// The other arguments are those of the example.
const [wanted] = process.argv.splice(2, 1);
const example = examples.find(({ name }) => name === wanted);
if (example === undefined) {
  const isUnknown = ![undefined, "--help", "-h"].includes(wanted);
  if (isUnknown) console.error(`"${wanted}" is not one of these examples:\n`);
  for (const { name, summary } of examples) console.log(`  ${name.padEnd(18)}${summary}`);
  console.log(`\nRun one with \`npm run example -- ${examples[0].name}\`.`);
  console.log(
    "examples/README.md also lists projects that run with their own tools, such as Next.js.",
  );
  process.exit(isUnknown ? 2 : 0);
}

// docs/failures.md names the demo, so it must start soon. The packages of the service include all that it needs.
if (wanted === "demo") ensureServicePackages();
else ensurePackages();

const hasRedisUrl = process.argv.some((argument) => /rediss?:\/\//.test(argument));
const variables = {};
if (WITH_OWN_REDIS.includes(wanted) && !hasRedisUrl) {
  variables.TIDEGATE_REDIS_SERVER = ensureRedisServer("Examples such as this one");
}
runSource(`examples/${example.file}`, variables);
