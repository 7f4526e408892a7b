// docs/simulation.md and docs/scenarios.md must match the simulator. Their examples are read from the pages and run.
// The pages must also list every shipped scenario, and name every key and fault that a scenario can have.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { simulate } from "tidegate-simulator";
import { test } from "vitest";
import { readScenario } from "../src/files/read-scenario.ts";
import { listScenarios } from "../src/files/shipped-scenarios.ts";
import { formatReport } from "../src/reports/report-text.ts";

const documentation = ["simulation.md", "scenarios.md"]
  .map((page) => readFileSync(new URL(`../../../docs/${page}`, import.meta.url), "utf8"))
  .join("");

/** Returns the first code block in a language that is marked as tested by the simulator. */
function blockOf(language: string): string {
  // From a fence such as "```yaml test=packages/simulator" to the next fence.
  const block = new RegExp(`^\`\`\`${language} test=packages/simulator[^\n]*\n(.*?)^\`\`\`$`, "ms");
  return block.exec(documentation)![1]!;
}

test("the example of the docs prints the table below it", async () => {
  const read = readScenario("example.yaml", new TextEncoder().encode(blockOf("yaml")));
  assert.ok("scenario" in read, JSON.stringify(read));

  const printed = formatReport(await simulate(read.scenario));

  assert.equal(
    printed.trim(),
    blockOf("text").trim(),
    "run the example, and copy its output into the page",
  );
});

test("the example that opens scenarios.md is valid", () => {
  const page = documentation.split("# Scenario files\n")[1]!;
  const yaml = /^```yaml.*?\n(.*?)^```$/ms.exec(page)![1]!;

  const read = readScenario("example.yaml", Buffer.from(yaml));
  assert.ok("scenario" in read, JSON.stringify(read));
});

test("the example with access logs is valid", () => {
  // The example has only the key `traffic`, up to the end of its block. Put it into the complete scenario.
  const traffic = /^traffic:\n {2}- \{ log:[^`]*/m.exec(documentation)![0];
  const yaml = blockOf("yaml").replace(/^traffic:\n.*\n/m, traffic);
  const log = Buffer.from('{"ts":1700000000,"ip":"192.0.2.1","user":{"id":"a"},"tokens":2}\n');

  const read = readScenario("example.yaml", Buffer.from(yaml), () => log);
  assert.ok("scenario" in read, JSON.stringify(read));
});

test("the docs list exactly the scenarios of the package", () => {
  const section = documentation.split("## Included scenarios")[1]!.split("\n## ")[0]!;

  // Each row of the table begins with a name in backticks.
  const listed = [...section.matchAll(/^\| `([\w-]+)` \|/gm)].map(([, name]) => name!);
  assert.deepEqual(listed.sort(), listScenarios());
});

/** Returns the keys and faults that a scenario can have, as the messages of the reader list them. */
function listKnownNames(): string[] {
  // An unknown key `x` at every level makes the reader list the names that it knows there.
  const configuration = { limits: [], x: 1 };
  const probe = JSON.stringify({
    x: 1,
    nodes: { x: 1 },
    network: { x: 1, betweenRegions: { x: 1 } },
    traffic: [
      { x: 1, keys: { x: 1 }, burst: { x: 1 } },
      { log: "a", fields: { x: "b" } },
    ],
    configurations: {
      a: configuration,
      b: { ...configuration, coordination: "gossip", gossip: { x: 1 } },
    },
    faults: [
      { fault: "x" },
      { fault: "partition", x: 1 },
      { fault: "partition", sides: 1, x: 1 },
      { fault: "clock-step", x: 1 },
    ],
  });

  const read = readScenario("probe.yaml", new TextEncoder().encode(probe));

  assert.ok("problems" in read);
  return read.problems.flatMap(({ message }) => {
    const names =
      /; expected one of (.*)$/.exec(message)?.[1] ??
      /\.fault must be (.*), got/.exec(message)?.[1];
    return names?.split(/, | or /) ?? [];
  });
}

test("the docs explain every key and every fault", () => {
  const known = listKnownNames();

  assert.ok(known.length > 40, known.join());
  for (const name of known) assert.ok(documentation.includes(name), `${name} is not explained`);
});
