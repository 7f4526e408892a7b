// A save of several settings. The policy has the limits "x", "y" and "z", with 1, 2 and 3 units. The plan "pro" has ten
// times as much.

import assert from "node:assert/strict";
import { fc } from "tidegate-test-support/fast-check";
import { sized } from "tidegate-test-support/size";
import { type TestContext, test } from "vitest";
import { createConfiguration } from "../../../src/configuration.ts";
import type { Setting, SettingList } from "../../../src/node/reports/explanation-resources.ts";
import { TEST_CONFIGURATION } from "../../service-support.ts";
import { start } from "./many-support.ts";

const limit = (name: string, size: number) => ({
  algorithm: "calendar-window",
  name,
  limit: size,
  per: "month",
});
const times = (factor: number) =>
  ["x", "y", "z"].map((name, index) => limit(name, factor * (index + 1)));

async function startWithRows(context: TestContext, blockedKeys: readonly string[] = []) {
  const overrides = [
    ...blockedKeys.map((key) => ({ key, blocked: true })),
    { key: "under-pattern:*", limits: [limit("x", 500)] },
    { key: "in-file:*", plan: "pro" },
  ];
  const node = await start(context, {
    limits: times(1),
    plans: { pro: times(10), team: times(100) },
    overrides,
  });
  return {
    ...node,
    async save(request: object) {
      const { revision } = await node.overrides({ limit: "1" });
      return node.call("PUT", "/policies/api/settings", { ...request, revision });
    },
    preview: (request: object) =>
      node.call<SettingList>("POST", "/policies/api/settings/preview", {
        ...request,
        reason: undefined,
      }),
    rowsOf: async (key: string) => (await node.explain({ policy: "api", key })).settings,
    limitsOf: async (key: string) =>
      (await node.explain({ policy: "api", key })).limits.map((state) => state.limit),
  };
}

/** By setting. "z" is never switched off, so that some limit remains unless the key has `only`. */
const VALUES: Record<string, object[]> = {
  block: [{ blocked: true }],
  plan: [{ plan: "pro" }, { plan: "team" }],
  billingDay: [{ billingDay: 5 }, { billingDay: 15 }],
  unlimited: [{ unlimited: true }],
  "limit x": [{ limits: [limit("x", 7)] }, { limits: [limit("x", 8)] }, { off: "x" }],
  "limit y": [{ limits: [limit("y", 70)] }, { off: "y" }],
  "limit z": [{ limits: [limit("z", 700)] }],
};

const anyStep = fc.constantFrom(...Object.keys(VALUES)).chain((setting) =>
  fc.record({
    setting: fc.constant(setting),
    /** Undefined removes the change, if there is one. */
    value: fc.constantFrom(...VALUES[setting]!, undefined),
    lasts: fc.constantFrom(undefined, "2s", "1h"),
  }),
);
const cellOf = (setting: string, end: unknown) => `${end ? "temporary" : "standing"} ${setting}`;
const anySave = fc.uniqueArray(anyStep, {
  minLength: 1,
  maxLength: 4,
  selector: ({ setting, lasts }) => cellOf(setting, lasts),
});

/** Returns the key's own changes in words, by their cell. */
function cellsIn(rows: readonly Setting[]): Map<string, string> {
  return new Map(
    rows.flatMap(({ setting, changes }) =>
      changes.map(({ until, summary }) => [cellOf(setting, until), summary] as const),
    ),
  );
}

/** An undo has another author and number, but must give the same table. */
const withoutOrigins = (rows: readonly Setting[]) =>
  JSON.parse(JSON.stringify(rows, (name, value) => (name === "origin" ? undefined : value)));

type NodeWithRows = Awaited<ReturnType<typeof startWithRows>>;
type Save = typeof anySave extends fc.Arbitrary<infer Steps> ? Steps : never;

/** Returns the id of the change, or undefined if there is nothing to save, or the key would be left without a limit. */
async function saveAndCompare(node: NodeWithRows, key: string, steps: Save) {
  const before = cellsIn(await node.rowsOf(key));
  const named = steps.filter(
    ({ setting, value, lasts }) => value ?? before.has(cellOf(setting, lasts)),
  );
  if (named.length === 0) return undefined;
  const request = {
    key,
    set: named.flatMap(({ value, lasts }) => (value ? { ...value, for: lasts } : [])),
    remove: named.flatMap(({ setting, value, lasts }) =>
      value ? [] : { setting, temporary: Boolean(lasts) },
    ),
  };

  const preview = await node
    .preview(request)
    .catch(({ message }) => assert.match(message, /^400 .* at least one limit/));
  if (!preview) return undefined;
  const { id, revision } = await node.save(request);

  const saved = await node.rowsOf(key);
  const after = cellsIn(saved);
  assert.equal(revision, preview.revision + 1, "one entry");
  assert.deepEqual(withoutOrigins(saved), withoutOrigins(preview.settings));
  assertOnlyHasLimits(saved);

  // Besides the named cells, `only` follows its limits, and a standing block ends an unblock.
  const implied = named.some(({ setting }) => setting.startsWith("limit"))
    ? ["standing only", "temporary only"]
    : [];
  const setsBlock = named.some(
    ({ setting, value, lasts }) => setting === "block" && value && !lasts,
  );
  if (setsBlock && before.get("temporary block")?.startsWith("unblocked"))
    implied.push("temporary block");
  for (const { setting, value, lasts } of named) {
    assert.equal(after.has(cellOf(setting, lasts)), value !== undefined, setting);
  }
  for (const cell of [...implied, ...named.map(({ setting, lasts }) => cellOf(setting, lasts))]) {
    for (const cells of [before, after]) cells.delete(cell);
  }
  assert.deepEqual(after, before);

  // The table has the numbers by which the limiter decides. Under `only`, the limiter has them in another order.
  const inForce = saved.flatMap(({ now: { value } }) => (value?.off ? [] : (value?.limits ?? [])));
  const sizes = inForce.map((options) => (options as { limit: number }).limit);
  assert.deepEqual(sizes.toSorted(), (await node.limitsOf(key)).toSorted());
  return id;
}

function assertOnlyHasLimits(rows: readonly Setting[]): void {
  const ranks = rows.flatMap(({ changes }) =>
    changes.filter(({ limits }) => limits).map(({ until }) => typeof until),
  );
  for (const { until } of rows.find(({ setting }) => setting === "only")?.changes ?? []) {
    assert.ok(ranks.includes(typeof until), "only has a limit of its rank");
  }
}

/** Lets the short changes end. Each row must then have the value that the table has announced. */
async function expireAndCompare(node: NodeWithRows, key: string): Promise<void> {
  const rows = await node.rowsOf(key);
  node.timers.advance(2_000);
  const now = node.timers.timestamp();

  const later = await node.rowsOf(key);
  for (const row of rows) {
    const expected = row.until !== undefined && row.until <= now ? row.afterwards : row.now;
    const actual = later.find(({ setting }) => setting === row.setting)?.now;
    // The row of `only` is listed only while the key has it.
    if (actual || row.setting !== "only")
      assert.equal(actual?.summary, expected?.summary, row.setting);
  }
}

test("a save changes only the rows that it names, as its preview says, and Undo restores all", async (context) => {
  const numRuns = sized(400, 30);
  // Each run has a key of its own. The further ones are for shrinking.
  const node = await startWithRows(
    context,
    Array.from({ length: numRuns + 500 }, (_, index) => `lifted:${index}`),
  );
  let keys = 0;

  const anyPrefix = fc.constantFrom("plain", "under-pattern", "in-file", "lifted");
  const property = fc.asyncProperty(
    anyPrefix,
    fc.constantFrom(
      undefined,
      { only: true },
      { only: true, for: "2s" },
      { only: true, for: "1h" },
    ),
    fc.array(anySave, { maxLength: 5 }),
    fc.constantFrom("undo", "expiry"),
    async (prefix, only, saves, ending) => {
      keys += 1;
      const key = `${prefix}:${keys}`;
      const past: { id: string; rows: readonly Setting[] }[] = [];

      if (prefix === "lifted") {
        const rows = await node.rowsOf(key);
        const { id } = await node.call("POST", "/policies/api/unblock", { key, for: "2s" });
        past.push({ id, rows });
      }
      if (only !== undefined) {
        const rows = await node.rowsOf(key);
        const { id } = await node.override({ key, limits: [limit("x", 9)], ...only });
        past.push({ id, rows });
      }
      for (const steps of saves) {
        const rows = await node.rowsOf(key);
        const id = await saveAndCompare(node, key, steps);
        if (id !== undefined) past.push({ id, rows });
      }

      if (ending === "expiry") return expireAndCompare(node, key);
      for (const { id, rows } of past.toReversed()) {
        await node.undo({ id });
        assert.deepEqual(withoutOrigins(await node.rowsOf(key)), withoutOrigins(rows));
      }
    },
  );
  await fc.assert(property, { numRuns });
});

test("a row has its value, its source, its end and the value afterwards", async (context) => {
  const node = await startWithRows(context);
  const key = "under-pattern:a";
  const { id } = await node.save({
    key,
    set: [{ limits: [limit("x", 7)], for: "1h" }, { off: "y" }],
  });

  const [x, y, z] = (await node.rowsOf(key)).filter(({ setting }) => setting.startsWith("limit"));

  assert.partialDeepStrictEqual(x, {
    now: { summary: "7 per month in UTC", source: "change", origin: { id } },
    until: "2027-01-31T13:00:00.000Z",
    afterwards: { summary: "500 per month in UTC", source: "file", key: "under-pattern:*" },
  });
  assert.partialDeepStrictEqual(
    [y!.now, z!.now],
    [{ summary: "off", source: "change" }, { source: "policy" }],
  );
  assert.equal((await node.check(key, 3)).allowed, true, "more than y has");
  assert.match(
    await node.call<string>("GET", "/policies?format=yaml"),
    /keep change #1: . key: .*"off": . "y"/,
  );
});

test("a save with one wrong value changes nothing", async (context) => {
  const node = await startWithRows(context);
  const fine = { limits: [limit("x", 7)] };

  for (const [set, problem] of [
    [[fine, { plan: "gold" }], /400 set\[1\].plan must be/],
    [[fine, { off: "w" }], /400 set\[1\].off must be the id of one of the key's limits/],
    [[fine, { off: "x" }], /400 The limit x would get two values/],
    [[{ off: "x" }, { off: "y" }, { off: "z" }], /400 .* at least one limit/],
    [[], /400 set must be/],
  ] as const) {
    await assert.rejects(node.save({ key: "a", set }), problem);
  }
  assert.deepEqual(await node.changes(), []);
});

test("a colleague's edit of the same row is named, and one of another row is no conflict", async (context) => {
  const node = await startWithRows(context);
  const { revision } = await node.save({
    key: "a",
    set: [{ plan: "pro" }, { limits: [limit("x", 7)] }],
  });
  await node.save({ key: "a", remove: [{ setting: "plan" }], author: "Grace" });
  const send = (request: object) =>
    node.call("PUT", "/policies/api/settings", { key: "a", revision, ...request });

  await assert.rejects(
    send({ remove: [{ setting: "plan" }] }),
    /404 The plan .* changed by Grace .* #2: removed/,
  );
  await assert.rejects(send({ set: [{ plan: "team", for: "1h" }] }), /409 .* changed by Grace/);
  await assert.rejects(
    node.undo({ id: `${revision}` }),
    /409 .* changed by Grace .* Undo that change first/,
  );
  await send({ set: [{ limits: [limit("x", 8)] }] });
  assert.deepEqual(await node.limitsOf("a"), [8, 2, 3]);
});

test("an override of one limit leaves the key's others, standing or temporary", async (context) => {
  const node = await startWithRows(context);
  await node.override({ key: "a", limits: [limit("x", 7)], for: "30d" });
  await node.override({ key: "a", limits: [limit("y", 8)] });
  await node.override({ key: "a", limits: [limit("z", 9)], for: "4s" });
  assert.deepEqual(await node.limitsOf("a"), [7, 8, 9]);

  node.timers.advance(5_000);
  assert.deepEqual(await node.limitsOf("a"), [7, 8, 3]);
});

test("`only` moves and ends with the last of its limits", async (context) => {
  const node = await startWithRows(context);
  const x = { limits: [limit("x", 7)] };
  await node.override({ key: "a", ...x, only: true, for: "1m" });

  await node.save({ key: "a", set: [x], remove: [{ setting: "limit x", temporary: true }] });
  assert.deepEqual(await node.limitsOf("a"), [7]);
  node.timers.advance(61_000);
  assert.deepEqual(await node.limitsOf("a"), [7]);

  const removal = await node.save({ key: "a", remove: [{ setting: "limit x" }] });
  assert.deepEqual(cellsIn(await node.rowsOf("a")), new Map());
  await node.undo(removal);
  assert.deepEqual(await node.limitsOf("a"), [7]);
});

test("a new limit does not revive an `only` that has outlasted its limits", async (context) => {
  const node = await startWithRows(context);
  await node.override({ key: "a", limits: [limit("x", 7)], only: true, for: "30d" });
  await node.override({ key: "a", limits: [limit("y", 70)] });
  await node.save({ key: "a", set: [{ limits: [limit("x", 7)], for: "1m" }] });

  node.timers.advance(61_000);
  assert.deepEqual(await node.limitsOf("a"), [1, 70, 3]);
  await node.save({ key: "a", set: [{ limits: [limit("x", 8)], for: "1h" }] });
  assert.deepEqual(await node.limitsOf("a"), [8, 70, 3]);
});

test("if a deployment leaves only a limit that is off, the key gets it back, and keeps its plan", async (context) => {
  const node = await startWithRows(context);
  await node.save({ key: "a", set: [{ plan: "pro" }, { off: "x" }] });

  const api = { limits: [limit("x", 1)], plans: { pro: [limit("x", 10)] } };
  const settings = { ports: TEST_CONFIGURATION.ports, policies: { api } };
  await node.service.reload({ configuration: await createConfiguration(settings) });

  assert.deepEqual(await node.limitsOf("a"), [10]);
});
