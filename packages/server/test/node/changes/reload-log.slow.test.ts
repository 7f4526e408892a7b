// Reloads in the log of changes.

import assert from "node:assert/strict";
import { eventually } from "tidegate-test-support/eventually";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import { beforeAll, test } from "vitest";
import { createConfiguration } from "../../../src/configuration.ts";
import { runHere } from "../../cli/support.ts";
import { bucket, startNode } from "../../frontends/admin/support.ts";

beforeAll(extendTimeouts);

type Node = Awaited<ReturnType<typeof startNode>>;

/** The policies of a file in which this many customers have a plan. */
function withCustomers(count: number) {
  const overrides = Array.from({ length: count }, (_, index) => ({
    key: `org:${index}`,
    plan: "pro",
  }));
  return { api: { limits: bucket(10), plans: { pro: bucket(100) }, overrides } };
}

const load = (policies: object, more = {}) => createConfiguration({ policies, ...more });

async function reload(node: Node, policies: object, more = {}): Promise<void> {
  await node.service.reload({ file: "tidegate.yaml", configuration: await load(policies, more) });
}

/** Oldest first. */
const listSummaries = async (node: Node) =>
  (await node.changes()).map(({ summary }) => summary).reverse();

test("a truncated file shows in `tidegate changes` and in the log, with its count", async (t) => {
  const node = await startNode(t, { policies: (await load(withCustomers(500))).policies });
  await reload(node, withCustomers(500));
  await reload(node, withCustomers(2));
  await reload(node, withCustomers(500));

  await eventually(async () =>
    assert.deepEqual(await listSummaries(node), [
      "498 keys lose their plan",
      "498 keys gain a plan",
    ]),
  );
  const url = `http://127.0.0.1:${node.service.addresses.admin.port}`;
  const { stdout } = await runHere(["changes", "--url", url]);
  assert.match(
    stdout,
    /#1 +reload api: 498 keys lose their plan\n +by .*: reloaded tidegate.yaml\n$/,
  );
  assert.partialDeepStrictEqual(node.log.lines, [
    { level: "warn", fields: { policy: "api", reason: "498 keys lose their plan" } },
  ]);

  const [, change] = await node.changes();
  assert.partialDeepStrictEqual(change, {
    canUndo: false,
    conflict: false,
    keys: { losePlan: 498 },
  });
  await assert.rejects(node.undo(change!), /409 A reload cannot be undone/);
});

test("many policies and the other settings share one entry", async (t) => {
  const manyWith = (customers: number) =>
    Object.fromEntries(
      Array.from({ length: 30 }, (_, index) => [`p${index + 10}`, withCustomers(customers).api]),
    );
  const node = await startNode(t, { policies: (await load(manyWith(3))).policies });
  await reload(node, manyWith(1), { forwardAuth: { gate: { policy: "p10", key: "ip" } } });

  await eventually(async () => assert.equal((await node.changes()).length, 21));
  assert.partialDeepStrictEqual((await node.changes())[0], {
    policy: "*",
    summary:
      "20 keys lose their plan; further policies differ (10): p30, p31, p32, p33, p34 and 5 more; " +
      "forwardAuth was edited",
  });
});

test("nodes record each reload once, at the same moment or one after the other", {
  skip: withoutRedis,
}, async (t) => {
  const redis = await startRedis();
  t.onTestFinished(() => redis.stop());
  const settings = { store: redis.url, policies: (await load(withCustomers(5))).policies };
  const [first, second, late] = await Promise.all([1, 2, 3].map(() => startNode(t, settings)));

  const expected: string[] = [];
  for (const customers of [2, 5, 2]) {
    await Promise.all([first!, second!].map((node) => reload(node, withCustomers(customers))));
    expected.push(customers === 2 ? "3 keys lose their plan" : "3 keys gain a plan");
    await eventually(async () => assert.deepEqual(await listSummaries(first!), expected));
  }
  for (const customers of [2, 5, 2]) await reload(late!, withCustomers(customers));

  // A node stores its entries before it stops.
  await Promise.all([first!, second!, late!].map(({ service }) => service.drain()));
  const restarted = await startNode(t, settings);
  assert.deepEqual(await listSummaries(restarted), expected);

  await reload(restarted, withCustomers(2));
  await eventually(async () => assert.equal((await restarted.changes()).length, 4));
});

test("a reload applies while Redis is down, and is recorded afterwards", {
  skip: withoutRedis,
}, async (t) => {
  const redis = await startRedis();
  const { policies } = await load(withCustomers(5));
  const node = await startNode(t, { store: redis.url, policies });
  await redis.stop();

  await reload(node, withCustomers(2));
  assert.equal((await node.policies())[0]!.overrideCount, 2);

  const next = await startRedis({ port: redis.port });
  t.onTestFinished(() => next.stop());
  await eventually(async () =>
    assert.deepEqual(await listSummaries(node), ["3 keys lose their plan"]),
  );
});
