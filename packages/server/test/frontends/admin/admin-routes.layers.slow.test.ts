// The plans, limits and blocks of a key are layers, which do not erase each other. The policy "api" of start() has a
// limit of 1, and the plans "pro" with 5 and "team" with 9. `limitOf(key)` is 0 for a blocked key.

import assert from "node:assert/strict";
import { eventually } from "tidegate-test-support/eventually";
import { describe, type TestContext, test } from "vitest";
import { createConfiguration } from "../../../src/configuration.ts";
import { api, onPlan, start } from "./many-support.ts";
import { bucket } from "./support.ts";

/** Its `set` changes the key "a" and confirms no revision, so it fails if it would replace a change. */
async function startWithKey(context: TestContext, ...options: [policy?: object]) {
  const node = await start(context, ...options);
  return {
    ...node,
    set: (fields: object) => node.override({ key: "a", ...fields }),
    remove: (fields = {}) =>
      node.call("DELETE", "/policies/api/overrides", { key: "a", ...fields }),
    unblock: (key = "a") => node.call("POST", "/policies/api/unblock", { key }),
    async expectAfter(ms: number, limit: number) {
      node.timers.advance(ms);
      await eventually(async () => assert.equal(await node.limitOf("a"), limit));
    },
  };
}

describe("a temporary change", () => {
  for (const [name, standing, temporary, limits] of [
    ["a raise over a raise", { limits: bucket(20) }, { limits: bucket(50) }, [50, 20]],
    ["a raise over a plan", { plan: "pro" }, { limits: bucket(50) }, [50, 5]],
    ["a plan over a plan", { plan: "pro" }, { plan: "team" }, [9, 5]],
    ["a block over a raise", { limits: bucket(20) }, { blocked: true }, [0, 20]],
  ] as const) {
    test(`ends, and the standing one returns: ${name}`, async (context) => {
      const node = await startWithKey(context);
      await node.set(standing);

      await node.set({ ...temporary, for: "1m" });

      assert.equal(await node.limitOf("a"), limits[0]);
      await node.expectAfter(61_000, limits[1]);
    });
  }

  test("replaces a longer one after a confirmation, and says what returns", async (context) => {
    const node = await startWithKey(context);
    await node.set({ limits: bucket(20) });
    const { revision } = await node.set({ limits: bucket(500), for: "1h" });

    await assert.rejects(node.set({ limits: bucket(50), for: "1m" }), /409/);
    const change = await node.set({ limits: bucket(50), for: "1m", revision });

    assert.equal(change.kind, "override");
    assert.match(change.summary, /then the key returns to #1: burst of 20/);
    assert.equal(await node.limitOf("a"), 50);
    assert.match(await node.call<string>("GET", "/policies?format=yaml"), /capacity: 20/);
    await node.expectAfter(61_000, 20);
  });

  test("stays if the key gets a standing one", async (context) => {
    const node = await startWithKey(context);
    await node.set({ limits: bucket(50), for: "1m" });

    assert.match((await node.set({ limits: bucket(20) })).summary, /only after the end of #1/);

    assert.equal(await node.limitOf("a"), 50);
    await node.expectAfter(61_000, 20);
  });

  test("keeps the other limits of the standing one meanwhile", async (context) => {
    const named = (name: string, capacity: number) => ({ ...bucket(capacity)[0], name });
    const node = await startWithKey(context, { limits: [named("x", 1), named("y", 2)], plans: {} });
    await node.set({ limits: [named("x", 10), named("y", 20)] });

    await node.set({ limits: [named("x", 50)], for: "2h" });

    const { limits } = await node.explain({ policy: "api", key: "a" });
    assert.deepEqual(
      limits.map(({ limit }) => limit),
      [50, 20],
    );
  });

  test("with the same limits gives the standing one an end, after a confirmation", async (context) => {
    const node = await startWithKey(context);
    const { revision } = await node.set({ limits: bucket(20) });

    await assert.rejects(node.set({ limits: bucket(20), for: "1m" }), /409/);
    await node.set({ limits: bucket(20), for: "1m", revision });

    await node.expectAfter(61_000, 1);
  });

  test("is removed and undone without the standing one", async (context) => {
    const node = await startWithKey(context);
    await node.set({ limits: bucket(20) });
    await node.undo(await node.set({ limits: bucket(50), for: "2h" }));
    assert.equal(await node.limitOf("a"), 20);
    const { id } = await node.set({ limits: bucket(60), for: "2h" });

    await assert.rejects(
      node.remove(),
      /409 .* several changes:\n.*#4: burst of 60.*\n.*#1: burst of 20/,
    );
    const removal = await node.remove({ change: id });
    assert.match(removal.summary, /^removed; the key keeps #1: burst of 20/);
    assert.equal(await node.limitOf("a"), 20);

    await node.undo(removal);
    assert.equal(await node.limitOf("a"), 60);
  });

  for (const fate of ["has ended", "was removed", "was replaced"]) {
    test(`fails an edit or a removal that names it, and says why, if it ${fate}`, async (context) => {
      const node = await startWithKey(context);
      await node.set({ limits: bucket(20) });
      const { id, revision } = await node.set({ limits: bucket(50), for: "1m" });
      const remove = (change: string) =>
        node.call("DELETE", "/policies/api/overrides", { key: "a", change });

      if (fate === "has ended") await node.expectAfter(61_000, 20);
      else if (fate === "was removed") await remove(`${revision}`);
      else await node.set({ limits: bucket(60), for: "1m", revision });

      const cause =
        fate === "has ended" ? /404 .* not in force/ : /404 .* changed by local .* in #3: /;
      await assert.rejects(remove(id), cause);
      await assert.rejects(node.set({ limits: bucket(70), change: id }), cause);
      assert.equal(await node.limitOf("a"), fate === "was replaced" ? 60 : 20);
    });
  }
});

describe("an edit that names its layer", () => {
  test("replaces it without a revision, also with another end", async (context) => {
    const node = await startWithKey(context);
    const { revision } = await node.set({ limits: bucket(20) });

    await assert.rejects(node.set({ plan: "pro", change: `${revision}` }), /400 .* other settings/);
    await node.set({ limits: bucket(30), for: "1m", change: `${revision}` });

    assert.equal(await node.limitOf("a"), 30);
    await node.expectAfter(61_000, 1);
  });

  test("needs a confirmation to replace a second one", async (context) => {
    const node = await startWithKey(context);
    await node.set({ limits: bucket(20) });
    const { id, revision } = await node.set({ limits: bucket(50), for: "1m" });

    await assert.rejects(node.set({ limits: bucket(30), change: id }), /409 .* in #1/);
    await node.set({ limits: bucket(30), change: id, revision });

    const { layers } = await node.explain({ policy: "api", key: "a" });
    assert.deepEqual([layers?.length, await node.limitOf("a")], [1, 30]);
  });
});

describe("a plan together with limits", () => {
  for (const way of ["set", "batch"]) {
    const send = (node: Awaited<ReturnType<typeof startWithKey>>, fields: object) =>
      way === "set" ? node.set(fields) : node.batch({ set: [{ key: "a", ...fields }] });

    test(`stays if the limits are removed: ${way}`, async (context) => {
      const node = await startWithKey(context);
      await send(node, { plan: "pro", limits: bucket(20) });

      await node.remove();

      assert.equal(await node.limitOf("a"), 5);
    });

    test(`does not give the standing plan their end: ${way}`, async (context) => {
      const node = await startWithKey(context);
      await send(node, { plan: "pro" });

      const until = new Date(Date.parse(node.timers.timestamp()) + 60_000).toISOString();
      await send(node, { plan: "pro", limits: bucket(20), until });

      await assert.rejects(node.remove({ plan: true }), /409 .* several changes/);
      await node.expectAfter(61_000, 5);
    });

    /** Sends the plan "pro" with a limit of 20, which ends after this time. */
    async function sendRaise(node: Awaited<ReturnType<typeof startWithKey>>, ms: number) {
      const until = new Date(Date.parse(node.timers.timestamp()) + ms).toISOString();
      const confirmation = way === "set" && { revision: (await node.overrides()).revision };
      await send(node, { plan: "pro", limits: bucket(20), until, ...confirmation });
    }

    test(`leaves the standing plan if a raise is extended: ${way}`, async (context) => {
      const node = await startWithKey(context);
      await node.batch({ set: onPlan("pro", ["a"]), author: "billing" });
      await node.set({ limits: bucket(20), for: "1m" });

      await sendRaise(node, 120_000);

      await node.expectAfter(61_000, 20);
      await node.expectAfter(61_000, 5);
    });

    test(`gets an end as a whole, if it was set as one: ${way}`, async (context) => {
      const node = await startWithKey(context);
      await send(node, { plan: "pro", limits: bucket(20) });

      await sendRaise(node, 60_000);

      await node.expectAfter(61_000, 1);
    });
  }

  test("can be synced again, and ends as a whole", async (context) => {
    const node = await startWithKey(context);
    const item = { key: "a", plan: "pro", limits: bucket(20) };

    assert.equal((await node.batch({ set: [item] })).changed, 1);
    assert.equal((await node.batch({ set: [item] })).changed, 0);
    await node.batch({ set: [{ ...item, until: "2020-01-01T00:00:00Z" }] });

    assert.equal(await node.limitOf("a"), 1);
  });
});

test("explain lists every layer with its source, and a removal can name a covered one", async (context) => {
  const node = await startWithKey(context, { overrides: onPlan("team", ["a*"]) });
  await node.set({ plan: "pro", billingDay: 15 });
  const standing = await node.set({ limits: bucket(20) });
  await node.set({ limits: bucket(50), for: "1m" });
  await node.set({ blocked: true });

  const { layers } = await node.explain({ policy: "api", key: "a" });
  assert.deepEqual(
    layers!.map(({ key, origin }) => `${key} ${origin?.revision ?? "file"}`),
    ["a 4", "a 3", "a 2", "a 1", "a 1", "a* file"],
  );

  await node.call("DELETE", "/policies/api/overrides", { key: "a", change: standing.id });
  await node.unblock();
  assert.equal(await node.limitOf("a"), 50);
  await node.expectAfter(61_000, 5);
});

describe("two named limits", () => {
  const named = (name: string, capacity: number) => ({ ...bucket(capacity)[0], name });
  const limits = [named("x", 1), named("y", 2)];
  const limitsOfA = async (node: Awaited<ReturnType<typeof start>>) =>
    (await node.explain({ policy: "api", key: "a" })).limits.map(({ limit }) => limit);

  test("a raise under a pattern with only changes just that number", async (context) => {
    const overrides = [{ key: "a*", only: true, limits: [named("x", 10), named("z", 30)] }];
    const node = await startWithKey(context, { limits, plans: {}, overrides });

    await node.set({ limits: [named("x", 50)] });
    assert.deepEqual(await limitsOfA(node), [50, 30]);

    await node.set({ limits: [named("z", 60)], for: "1m" });
    assert.deepEqual(await limitsOfA(node), [50, 60]);
  });

  test("a raise under a pattern with only copies nothing, so a later plan applies", async (context) => {
    const plans = { pro: [named("x", 10), named("y", 20)] };
    const node = await startWithKey(context, { limits, plans });
    const pattern = { key: "a*", only: true, limits: [named("x", 10), named("z", 30)] };
    const { revision } = await node.override({ ...pattern, for: "1m" });

    const { after } = await node.set({ limits: [named("x", 50)] });
    assert.deepEqual(after, { limits: [named("x", 50)] });

    await node.override({
      ...pattern,
      limits: [named("z", 40)],
      for: "1m",
      revision: revision + 1,
    });
    assert.deepEqual(await limitsOfA(node), [40, 50]);

    const plan = await node.set({ plan: "pro" });
    assert.deepEqual(await limitsOfA(node), [50, 20]);

    await node.undo(plan);
    node.timers.advance(61_000);
    await eventually(async () => assert.deepEqual(await limitsOfA(node), [50, 2]));
  });

  for (const [name, overrides] of [
    ["the plan of a pattern", [{ key: "a*", plan: "pro" }]],
    ["the limits of a pattern", [{ key: "a*", limits: [named("y", 20)] }]],
    ["its limits in the file", [{ key: "a", limits: [named("y", 20)] }]],
  ] as const) {
    test(`a raise leaves a key ${name}, also below a block`, async (context) => {
      const plans = { pro: [named("x", 10), named("y", 20)] };
      const node = await startWithKey(context, { limits, plans, overrides });

      await node.set({ limits: [named("x", 50)] });
      assert.deepEqual(await limitsOfA(node), [50, 20]);

      await node.set({ blocked: true });
      const { definitions } = await node.explain({ policy: "api", key: "a" });
      assert.partialDeepStrictEqual(definitions, [{ capacity: 50 }, { capacity: 20 }]);
    });
  }

  test("a plan with limits applies over the file's only", async (context) => {
    const plans = { pro: [named("x", 5), named("y", 50)] };
    const overrides = [{ key: "a", only: true, limits: [named("x", 7)] }];
    const node = await startWithKey(context, { limits, plans, overrides });

    await node.set({ plan: "pro", limits: [named("x", 20)] });

    assert.deepEqual(await limitsOfA(node), [20, 50]);
  });

  test("a plan that was synced with limits is removed without them", async (context) => {
    const plans = { pro: [named("x", 10), named("y", 20)] };
    const node = await startWithKey(context, { limits, plans });
    await node.batch({ set: [{ key: "a", plan: "pro", limits: [named("x", 50)] }] });
    assert.deepEqual(await limitsOfA(node), [50, 20]);

    await node.call("DELETE", "/policies/api/overrides", { key: "a", plan: true });

    assert.deepEqual(await limitsOfA(node), [50, 2]);
  });
});

test("a batch replaces another author's temporary plan only with a revision", async (context) => {
  const node = await startWithKey(context);
  const { revision } = await node.set({ plan: "team", for: "1h" });
  const set = [{ key: "a", plan: "pro", until: "2099-01-01T00:00:00Z" }];

  const result = await node.batch({ set, author: "billing" });
  assert.partialDeepStrictEqual(result, { changed: 0, conflicts: [{ key: "a" }] });
  assert.equal(await node.limitOf("a"), 9);

  const withLimits = [{ ...set[0]!, limits: bucket(20) }];
  const unchanged = await node.batch({ set: withLimits, author: "billing" });
  assert.partialDeepStrictEqual(unchanged, { changed: 0, conflicts: [{ key: "a" }] });

  await node.batch({ set, author: "billing", revision });
  assert.equal(await node.limitOf("a"), 5);
});

describe("a block", () => {
  for (const [pattern, keys, outside] of [
    ["org7:*", ["org7:file", "org7:plan", "org7:raised", "org7:free"], "org8:plan"],
    ["10.0.0.0/8", ["10.0.0.1", "10.0.0.2", "10.0.0.3", "10.0.0.4"], "11.0.0.1"],
  ] as const) {
    test(`of ${pattern} reaches the keys with overrides of their own, until it ends`, async (context) => {
      const [inFile, withPlan, raised] = keys;
      const node = await startWithKey(context, { overrides: onPlan("team", [inFile]) });
      const limits = () => Promise.all([...keys, outside].map(node.limitOf));
      await node.batch({ set: onPlan("pro", [withPlan, outside]) });

      const block = await node.override({ key: pattern, blocked: true, for: "1m" });
      const raise = await node.override({ key: raised, limits: bucket(20) });

      assert.doesNotMatch(block.summary, /but/);
      assert.match(raise.summary, /but the key stays blocked as/);
      assert.deepEqual(await limits(), [0, 0, 0, 0, 5]);
      const { override } = await node.explain({ policy: "api", key: withPlan });
      assert.partialDeepStrictEqual(override, { key: pattern, origin: { id: block.id } });
      await assert.rejects(node.unblock(withPlan), /409 This key is blocked as/);

      node.timers.advance(61_000);
      await eventually(async () => assert.deepEqual(await limits(), [9, 5, 20, 1, 5]));
    });
  }

  test("of a pattern keeps its reach if the file gets the same block", async (context) => {
    const node = await startWithKey(context);
    const block = { key: "org7:*", blocked: true };
    await node.override({ key: "org7:a", plan: "pro" });
    await node.override(block);

    const policies = { api: { ...api, overrides: [block, ...onPlan("team", ["a"])] } };
    await node.service.reload({ configuration: await createConfiguration({ policies }) });

    assert.deepEqual(await Promise.all(["a", "org7:a", "org7:b"].map(node.limitOf)), [9, 0, 0]);
  });

  test("stays if the key gets limits, which apply after the unblock", async (context) => {
    const node = await startWithKey(context);
    const { revision } = await node.set({ blocked: true });

    const raise = await node.set({ limits: bucket(20), revision });
    assert.match(raise.summary, /only after the end of #1: blocked/);
    assert.equal(await node.limitOf("a"), 0);

    await node.unblock();
    assert.equal(await node.limitOf("a"), 20);
  });

  test("of blockFor stays if the key gets limits, and the result says so", async (context) => {
    const node = await startWithKey(context, { blockFor: "1h" });
    await node.check("a");
    await node.check("a");

    assert.match((await node.set({ limits: bucket(20) })).summary, /the key stays blocked/);
  });

  test("stays through a batch, even one with a revision", async (context) => {
    const node = await startWithKey(context);
    const sync = (capacity: number, revision?: number) =>
      node.batch({ set: [{ key: "a", limits: bucket(capacity) }], author: "billing", revision });
    await sync(20);
    const { revision } = await node.set({ blocked: true });

    assert.partialDeepStrictEqual(await sync(30, revision), { changed: 1, conflicts: [] });
    assert.equal(await node.limitOf("a"), 0);

    await node.unblock();
    assert.equal(await node.limitOf("a"), 30);
  });
});

test("a batch updates its own limits and plan below another author's temporary ones", async (context) => {
  const node = await startWithKey(context);
  const sync = (set: object[]) => node.batch({ set, author: "billing" });
  await sync([{ key: "a", limits: bucket(20) }, ...onPlan("pro", ["b"])]);
  await node.set({ limits: bucket(50), for: "1m" });
  await node.override({ key: "b", plan: "team", for: "1m" });

  await sync([{ key: "a", limits: bucket(30) }, ...onPlan("pro", ["b"])]);

  assert.deepEqual([await node.limitOf("a"), await node.limitOf("b")], [50, 9]);
  await node.expectAfter(61_000, 30);
  assert.equal(await node.limitOf("b"), 5);
});

test("a batch adds no second temporary raise, and replaces another author's only with a revision", async (context) => {
  const node = await startWithKey(context);
  const sync = (fields: object, revision?: number) =>
    node.batch({ set: [{ key: "a", ...fields }], author: "billing", revision });
  await sync({ limits: bucket(20) });
  const { revision } = await node.set({ limits: bucket(500), for: "1h" });
  const until = new Date(Date.parse(node.timers.timestamp()) + 60_000).toISOString();

  assert.partialDeepStrictEqual(await sync({ limits: bucket(50), until }), {
    changed: 0,
    conflicts: [{ key: "a" }],
  });
  await sync({ limits: bucket(50), until }, revision);

  assert.equal(await node.limitOf("a"), 50);
  await node.expectAfter(61_000, 20);
});

describe("an item of a batch with an end", () => {
  const inMs = ({ timers }: Awaited<ReturnType<typeof start>>, ms: number) =>
    new Date(Date.parse(timers.timestamp()) + ms).toISOString();

  for (const [name, standing, temporary, limits] of [
    ["a raise over a raise", { limits: bucket(20) }, { limits: bucket(50) }, [50, 20]],
    ["a plan over a plan", { plan: "pro" }, { plan: "team" }, [9, 5]],
    ["a plan below a raise", { limits: bucket(20) }, { plan: "team" }, [20, 20]],
  ] as const) {
    test(`keeps the standing layer, and can be repeated: ${name}`, async (context) => {
      const node = await startWithKey(context);
      await node.batch({ set: [{ key: "a", ...standing }] });
      const set = [{ key: "a", ...temporary, until: inMs(node, 60_000) }];

      assert.partialDeepStrictEqual(await node.batch({ set }), { changed: 1, conflicts: [] });
      assert.equal((await node.batch({ set })).changed, 0);

      assert.equal(await node.limitOf("a"), limits[0]);
      await node.expectAfter(61_000, limits[1]);
    });
  }

  for (const [name, fields] of [
    ["limits", { limits: bucket(20) }],
    ["plan", { plan: "pro" }],
  ] as const) {
    test(`gives the standing layer that end if it has the same ${name}`, async (context) => {
      const node = await startWithKey(context);
      await node.batch({ set: [{ key: "a", ...fields }] });

      await node.batch({ set: [{ key: "a", ...fields, until: inMs(node, 60_000) }] });

      await node.expectAfter(61_000, 1);
    });
  }
});
