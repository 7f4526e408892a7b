// Files and commands, up to and beyond the limits of a real heap of 128 MiB.

import assert from "node:assert/strict";
import { appendFileSync, truncateSync, writeFileSync } from "node:fs";
import { eventually } from "tidegate-test-support/eventually";
import { test } from "vitest";
import {
  configure,
  customers,
  hour,
  keyOf,
  repeat,
  run,
  SLOW,
  serve,
  writeTemporary,
} from "./support.ts";

const HEAP_MIB = 128;
const RELOAD_MS = 240_000;

test("40,000 rules of Envoy get a message that names a larger heap", SLOW, async () => {
  const rules = repeat(
    40_000,
    (index) =>
      `  - key: u\n    value: v${index}\n    rate_limit:\n      unit: hour\n      requests_per_unit: 5\n`,
  );
  const files = writeTemporary("edge.yaml", `domain: edge\ndescriptors:\n${rules.join("")}`);
  const configuration = writeTemporary("tidegate.yaml", JSON.stringify({ envoy: { files } }));

  for (const args of [
    ["check", configuration],
    ["import", files],
  ]) {
    const { code, stderr } = await run(HEAP_MIB, ["config", ...args]);
    assert.equal(code, 2);
    assert.match(stderr, /too many for the memory: .*--max-old-space-size/);
  }
});

test("a rule of Envoy that extends itself gets a message", SLOW, async () => {
  const rule = "&a { key: a, rate_limit: *a, rate_limit: *a }";
  const file = writeTemporary("edge.yaml", `domain: edge\ndescriptors: [${rule}]\n`);

  const { code, stderr } = await run(HEAP_MIB, ["config", "import", file]);
  assert.equal(code, 2);
  assert.match(stderr, /check its aliases/);
});

test("300,000 customers start, and one more leaves the service as it was", SLOW, async (t) => {
  const overridesFile = writeTemporary("customers.csv", customers(300_000));
  const service = await serve(t, HEAP_MIB, configure({ overridesFile }));
  assert.match(service.log(), /too many to reload the file/);

  appendFileSync(overridesFile, "ada,pro\n");
  await eventually(
    () => assert.match(service.log(), /not applied: .*300,002 lines are too many/),
    RELOAD_MS,
  );
  assert.deepEqual(
    [await service.limitOf(keyOf(299_999)), await service.limitOf("ada")],
    [100, 10],
  );
  const block = await service.admin("PUT", "api/overrides", { key: "eve", blocked: true });
  assert.equal(block.detail, undefined);
});

test("76,000 customers can be compared, reloaded with a record, and billed", SLOW, async (t) => {
  const overridesFile = writeTemporary("customers.csv", customers(76_000));
  const month = (limit: number) => [{ algorithm: "calendar-window", limit, per: "month" }];
  const quotas = { limits: month(10), plans: { pro: month(100), team: month(200) } };
  const service = await serve(t, HEAP_MIB, configure({ ...quotas, overridesFile }));
  const ask = (...args: string[]) => run(HEAP_MIB, [...args, "--url", service.url]);

  const next = writeTemporary("next.csv", customers(76_000, "team"));
  const diff = await ask(
    "config",
    "diff",
    writeTemporary("next.yaml", configure({ ...quotas, overridesFile: next })),
  );
  assert.match(diff.stdout + diff.stderr, /76,000 keys change their plan/);

  for (const [plan, limit] of [
    ["team", 200],
    ["pro", 100],
    ["team", 200],
  ] as const) {
    writeFileSync(overridesFile, customers(76_000, plan));
    await eventually(
      async () => assert.equal(await service.limitOf(keyOf(75_999)), limit),
      RELOAD_MS,
      500,
    );
  }
  await eventually(
    () => assert.equal(service.log().match(/76,000 keys change their plan/g)?.length, 3),
    RELOAD_MS,
  );

  await service.chargeCustomers(76_000);
  const usage = await ask("usage", "api", "--json");
  assert.equal(JSON.parse(usage.stdout).rows.length, 76_000);

  const keys = writeTemporary("keys.txt", repeat(1_000_000, keyOf).join("\n"));
  const tooMany = await ask("usage", "api", "--keys", keys);
  assert.match(tooMany.stderr, /the 1,000,000 lines of .* are too many/);

  writeFileSync(keys, repeat(280_000, keyOf).join("\n"));
  const ofKeys = await ask("usage", "api", "--keys", keys, "--json");
  assert.equal(JSON.parse(ofKeys.stdout).rows.length, 280_000);
});

const YAML_FILES = {
  plans: (count: number) =>
    configure({ overrides: repeat(count, (index) => ({ key: keyOf(index), plan: "pro" })) }),
  limits: (count: number) =>
    configure({
      overrides: repeat(count, (index) => ({ key: keyOf(index), limits: [hour(100 + index)] })),
    }),
  policies: (count: number) =>
    JSON.stringify({
      policies: Object.fromEntries(repeat(count, (index) => [`p${index}`, { limits: [hour(1)] }])),
    }),
};

test.for([
  { kind: "plans", valid: 100_000, tooMany: 110_000 },
  { kind: "limits", valid: 25_000, tooMany: 35_000 },
  { kind: "policies", valid: 13_000, tooMany: 14_000 },
] as const)(
  "YAML with $valid $kind is valid, and with $tooMany it is rejected",
  SLOW,
  async ({ kind, valid, tooMany }) => {
    const check = (count: number) =>
      run(HEAP_MIB, ["config", "check", writeTemporary("a.yaml", YAML_FILES[kind](count))]);
    const accepted = await check(valid);
    assert.equal(accepted.code, 0, accepted.stderr);
    assert.match((await check(tooMany)).stderr, /the heap has 128 MiB; for a larger one/);
  },
);

test("a file of 600 MiB is rejected", SLOW, async () => {
  const file = writeTemporary("tidegate.yaml", "");
  truncateSync(file, 600 * 2 ** 20);
  assert.match((await run(HEAP_MIB, ["config", "check", file])).stderr, /it has more than 256 MiB/);
});

test(
  "a log may have 140,000 callers, but not a million, nor a million requests at once",
  SLOW,
  async () => {
    const request = (ms: number, key: string) =>
      `${JSON.stringify({ time: new Date(1.8e12 + ms), key })}\n`;
    const simulate = (lines: string[]) =>
      run(HEAP_MIB, [
        "simulate",
        writeTemporary("a.log", lines.join("")),
        "--key",
        "key",
        "--limit",
        "fixed-window limit=1 window=1d",
        "--json",
      ]);

    const fitting = await simulate(
      repeat(280_000, (index) => request(index, keyOf(index % 140_000))),
    );
    assert.equal(JSON.parse(fitting.stdout).denied.callers, 140_000);

    const many = await simulate(repeat(1_000_000, (index) => request(index, keyOf(index))));
    assert.match(many.stderr, /has more than [\d,]+ callers; replay a part of it/);

    for (const lateMs of [0, 1]) {
      const atOnce = await simulate([
        request(lateMs, "ada"),
        ...repeat(1_000_000, () => request(0, "ada")),
      ]);
      assert.match(atOnce.stderr, /the log .* has more than [\d,]+ requests with the same time/);
    }
  },
);
