import assert from "node:assert/strict";
import { describe, test } from "vitest";
import { countLines, weighYaml } from "../../src/config/file-room.ts";
import { loadConfiguration } from "../../src/configuration.ts";
import { inDirectory, rejected } from "./support.ts";

const MIB = 2 ** 20;
const LIMITS = "[{ algorithm: fixed-window, limit: 1, window: 1s }]";

const repeat = (count: number, write: (index: number) => string) =>
  Array.from({ length: count }, (_, index) => write(index)).join("");
const csv = (rows: number) => `key,plan\n${repeat(rows, (index) => `c${index},pro\n`)}`;
const withFile = (name: string) =>
  `  ${name}: { limits: ${LIMITS}, plans: { pro: ${LIMITS} }, overridesFile: a.csv }\n`;

function load(policies: string, rows: number, heap: { heapBytes: number; heldBytes?: number }) {
  const files = { "tidegate.yaml": `policies:\n${policies}`, "a.csv": csv(rows) };
  return inDirectory(files, (directory) =>
    loadConfiguration({ environment: {}, directory, ...heap }),
  );
}

describe("2,000 customers", () => {
  test("load without a warning if there is room to reload them", async () => {
    const loaded = await load(withFile("api"), 2_000, { heapBytes: 46 * MIB, heldBytes: 0 });
    assert.deepEqual([rejected(loaded), loaded.warnings], [[], []]);
  });

  test("start with a warning if they fit only once", async () => {
    const loaded = await load(withFile("api"), 2_000, { heapBytes: 44 * MIB });
    assert.deepEqual(rejected(loaded), []);
    assert.match(
      loaded.warnings.join(),
      /too many to reload the file: the heap has 44 MiB; .*size=128$/,
    );
  });

  test.for([
    { heapBytes: 44 * MIB, heldBytes: 0 },
    { heapBytes: 46 * MIB, heldBytes: 15.5 * MIB },
  ])("are rejected in a reload with %o", async (heap) => {
    const loaded = await load(withFile("api"), 2_000, heap);
    assert.match(
      rejected(loaded).join(),
      /its 2,001 lines are too many to hold beside the policies in force/,
    );
  });

  test("count for each policy that reads them", async () => {
    const heap = { heapBytes: 31 * MIB };
    assert.deepEqual(rejected(await load(withFile("a"), 2_000, heap)), []);
    const loaded = await load(withFile("a") + withFile("b"), 2_000, heap);
    assert.match(rejected(loaded).join(), /policies\.b\.overridesFile .* too many for the memory/);
  });
});

test("too many policies are rejected", async () => {
  const policies = repeat(200, (index) => `  p${index}: { limits: ${LIMITS} }\n`);
  const loaded = await load(policies, 0, { heapBytes: 31 * MIB });
  assert.match(
    rejected(loaded).join(),
    /^the policies, plans and overrides are too many for the memory/,
  );
});

test("YAML with too many values is rejected before it is parsed", async () => {
  const loaded = await load(`  [${"1,".repeat(10_000)}`, 0, { heapBytes: 31 * MIB });
  assert.match(
    rejected(loaded).join(),
    /^the file "tidegate.yaml" cannot be read: it is too large to parse/,
  );
});

test("each style of YAML has the same number of values", () => {
  const styles = [
    "- { key: a:1, plan: b-1 }\n",
    "- key: a:1\n  plan: b-1\n",
    '{"key":"a:1","plan":"b-1"},',
  ];
  const weights = styles.map((text) => weighYaml(Buffer.from(text)) - text.length);
  assert.equal(new Set(weights).size, 1);
});

test("lines count under any line end and encoding, unless they are empty", () => {
  const text = 'key;plan\r\na;pro\rb;pro\n\n;;\r\n"",""\nc;pro';
  assert.equal(countLines(Buffer.from(text)), 4);
  assert.equal(countLines(Buffer.from(text, "utf16le")), 4);
});
