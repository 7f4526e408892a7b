// Users copy from docs/configuration.md and from tidegate.example.yaml, so both must match the code. These tests load
// each YAML block of the page, and the example file. The example also has sections that are commented out, which the
// tests load as if a user had removed the comment signs.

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
const exampleFile = readFileSync(new URL("../tidegate.example.yaml", import.meta.url), "utf8");
const yamlBlocks = [...documentation.matchAll(/^```yaml[^\n]*\n(.*?)^```$/gms)].map(
  ([, text]) => text!,
);

/** Returns a policy that is commented out in the example file, without the comment signs. */
function uncommentPolicy(name: string): string {
  const nameAndIndentedLines = new RegExp(`^  # ${name}:\\n(?:  #   .*\\n)+`, "m");
  return nameAndIndentedLines.exec(exampleFile)![0].replaceAll("  # ", "  ");
}

test("every example of docs/configuration.md is valid", async () => {
  assert.ok(yamlBlocks.length >= 5, `found ${yamlBlocks.length}`);
  // One example reads its overrides from the CSV block of the page.
  const csv = /^```csv.*?\n(.*?)^```$/ms.exec(documentation)![1]!;
  for (const block of yamlBlocks) {
    const files = { "tidegate.yaml": block, "customers.csv": csv };
    const loaded = await inDirectory(files, (directory) =>
      loadConfiguration({ environment: {}, directory }),
    );

    accepted(loaded);
    assert.deepEqual(loaded.warnings, []);
  }
});

test("tidegate.example.yaml and the last example equal the default configuration", async () => {
  const { coordination, ...configuration } = accepted(await load(exampleFile));
  assert.equal(coordination, "local");
  assert.deepEqual(configuration, accepted(await load(undefined)));
  assert.deepEqual(configuration.policies, EXAMPLE_POLICIES);
  assert.deepEqual(accepted(await load(yamlBlocks.at(-1))), { coordination, ...configuration });
});

test("the commented lines of tidegate.example.yaml are valid", async () => {
  const section = uncommentPolicy("calls");
  const configuration = accepted(await load(`policies:\n${section}defaultPolicy: calls\n`));

  assert.deepEqual(Object.keys(configuration.policies), ["calls"]);
  assert.match(exampleFile, /^# defaultPolicy: api$/m);
});

test("the commented credit options of tidegate.example.yaml are the defaults", async () => {
  const section = uncommentPolicy("search");
  const { policies } = accepted(await load(`store: redis://h\npolicies:\n${section}`));

  const { limits, coordination, ...settings } = policies.search!;
  assert.equal(coordination, "hybrid");
  assert.deepEqual(settings, {
    maxOvershoot: DEFAULT_OVERSHOOT,
    minCredit: 0,
  });

  // The table of the page has the same defaults, in rows such as: | `minCredit` | `0` | …
  for (const [setting, value] of Object.entries(settings)) {
    const row = documentation.split("\n").find((line) => line.startsWith(`| \`${setting}\` |`));
    assert.equal(row?.split(" | ")[1], `\`${value}\``, setting);
  }
});

test("the commented peers section of tidegate.example.yaml is enough for gossip", async () => {
  const section = /^# peers:\n(?:# {3}.*\n)+/m.exec(exampleFile)![0].replaceAll(/^# /gm, "");
  const { peers } = accepted(await load(`coordination: gossip\n${section}${POLICIES}`));
  assert.equal(peers?.members?.length, 3);
});

test("docs/configuration.md lists exactly the variables that exist", () => {
  const named = new Set(documentation.match(/TIDEGATE_[A-Z_]*[A-Z]/g));
  assert.deepEqual([...named].sort(), [...VARIABLES].sort());
});
