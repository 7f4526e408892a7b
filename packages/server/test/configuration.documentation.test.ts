// The documentation and the example file match the code.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "vitest";
import { DEFAULT_OVERSHOOT } from "../../tidegate/src/policy/policy-options.ts";
import { EXAMPLE_POLICIES } from "../src/config/read-data.ts";
import { loadConfiguration, VARIABLES } from "../src/configuration.ts";
import { accepted, inDirectory, load, POLICIES } from "./config/support.ts";

const documentation = readFileSync(
  new URL("../../../docs/configuration.md", import.meta.url),
  "utf8",
);
const example = readFileSync(new URL("../tidegate.example.yaml", import.meta.url), "utf8");
const blocks = [...documentation.matchAll(/^```yaml[^\n]*\n(.*?)^```$/gms)].map(
  ([, text]) => text!,
);

/** Returns the lines of the example file that `pattern` matches, without their indented comment signs. */
const uncommented = (pattern: RegExp) => pattern.exec(example)![0].replaceAll("  # ", "  ");

test("every example of docs/configuration.md is valid", async () => {
  assert.ok(blocks.length >= 5, `found ${blocks.length}`);
  const csv = /^```csv.*?\n(.*?)^```$/ms.exec(documentation)![1]!;
  for (const block of blocks) {
    const files = { "tidegate.yaml": block, "customers.csv": csv };
    const loaded = await inDirectory(files, (directory) =>
      loadConfiguration({ environment: {}, directory }),
    );

    accepted(loaded);
    assert.deepEqual(loaded.warnings, []);
  }
});

test("tidegate.example.yaml and the last example equal the default configuration", async () => {
  const { coordination, ...configuration } = accepted(await load(example));
  assert.equal(coordination, "local");
  assert.deepEqual(configuration, accepted(await load(undefined)));
  assert.deepEqual(configuration.policies, EXAMPLE_POLICIES);
  assert.deepEqual(accepted(await load(blocks.at(-1))), { coordination, ...configuration });
});

test("the commented lines of tidegate.example.yaml are valid", async () => {
  const commented = uncommented(/^ {2}# calls:\n(?: {2}# {3}.*\n)+/m);
  const configuration = accepted(await load(`policies:\n${commented}defaultPolicy: calls\n`));

  assert.deepEqual(Object.keys(configuration.policies), ["calls"]);
  assert.match(example, /^# defaultPolicy: api$/m);
});

test("the commented credit options of tidegate.example.yaml are the defaults", async () => {
  const commented = uncommented(/^ {2}# search:\n(?: {2}# {3}.*\n)+/m);
  const { policies } = accepted(await load(`store: redis://h\npolicies:\n${commented}`));

  const { limits, coordination, ...settings } = policies.search!;
  assert.equal(coordination, "hybrid");
  assert.deepEqual(settings, {
    maxOvershoot: DEFAULT_OVERSHOOT,
    minCredit: 0,
  });

  for (const [setting, value] of Object.entries(settings)) {
    const row = documentation.split("\n").find((line) => line.startsWith(`| \`${setting}\` |`));
    assert.equal(row?.split(" | ")[1], `\`${value}\``, setting);
  }
});

test("the commented peers section of tidegate.example.yaml is enough for gossip", async () => {
  const commented = /^# peers:\n(?:# {3}.*\n)+/m.exec(example)![0].replaceAll(/^# /gm, "");
  const { peers } = accepted(await load(`coordination: gossip\n${commented}${POLICIES}`));
  assert.equal(peers?.members?.length, 3);
});

test("docs/configuration.md lists exactly the variables that exist", () => {
  const named = new Set(documentation.match(/TIDEGATE_[A-Z_]*[A-Z]/g));
  assert.deepEqual([...named].sort(), [...VARIABLES].sort());
});
