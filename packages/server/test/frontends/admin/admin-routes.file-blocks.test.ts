// Only an unblock lifts a block in the configuration file. A blocked key has the limit 0.

import assert from "node:assert/strict";
import { eventually } from "tidegate-test-support/eventually";
import { describe, type TestContext, test } from "vitest";
import { createConfiguration } from "../../../src/configuration.ts";
import { PATIENT_POLICIES, TEST_CONFIGURATION } from "../../service-support.ts";
import { start, api as withPlans } from "./many-support.ts";
import { bucket, startNode } from "./support.ts";

test("neither a batch, an undo nor new limits lift a block of the file", async (context) => {
  // Ann gets limits of 200 and 500 by batches, and is then blocked in the file.
  const { api } = PATIENT_POLICIES;
  const node = await startNode(context, { policies: { api: api! } });
  const raise = (capacity: number) =>
    node.batch({ set: [{ key: "ann", limits: bucket(capacity) }], author: "billing" });
  const limitOfAnn = async () => (await node.check("ann")).limit;
  const undoLast = async () =>
    node.undo((await node.changes()).find(({ kind }) => kind !== "reload")!);
  const reloadWithOverrides = async (overrides: object[]) => {
    const settings = { ports: TEST_CONFIGURATION.ports, policies: { api: { ...api, overrides } } };
    await node.service.reload({ configuration: await createConfiguration(settings) });
  };

  await raise(200);
  await raise(500);

  await reloadWithOverrides([{ key: "ann", blocked: true }]);
  await raise(600);
  assert.equal(await limitOfAnn(), 0);
  await undoLast();
  assert.equal(await limitOfAnn(), 0, "the undo of an earlier change");

  const { revision } = await node.overrides();
  const change = await node.override({ key: "ann", limits: bucket(9), revision });
  assert.match(change.summary, /but the key stays blocked by the file/);
  assert.equal(await limitOfAnn(), 0);

  // Without the block, the last change applies.
  await reloadWithOverrides([]);
  assert.equal(await limitOfAnn(), 9);
});

describe("an unblock of a key that the file blocks", () => {
  const BLOCKED = { key: "a", plan: "pro", blocked: true };

  /** The policy has a limit of 1, and the plans "pro" with 5 and "team" with 9. */
  async function startAndUnblock(context: TestContext, overrides: object[] = [BLOCKED]) {
    const node = await start(context, { overrides });
    const unblock = (key = "a") => node.call("POST", "/policies/api/unblock", { key });
    async function deploy(...next: object[]) {
      const policies = { api: { ...withPlans, overrides: next } };
      const settings = { ports: TEST_CONFIGURATION.ports, policies };
      await node.service.reload({ configuration: await createConfiguration(settings) });
    }
    return { ...node, unblock, deploy, lift: await unblock() };
  }

  test("is listed, and can be undone or removed", async (context) => {
    const node = await startAndUnblock(context, [{ key: "a", blocked: true }]);
    assert.equal(await node.limitOf("a"), 1);
    assert.equal(node.lift.undoSummary, "blocked");
    const { layers } = await node.explain({ policy: "api", key: "a" });
    assert.partialDeepStrictEqual(layers, [{ blocked: false, origin: { id: node.lift.id } }]);
    assert.match(
      await node.call<string>("GET", "/policies?format=yaml"),
      /keep change #1: . key: a, until: .*, blocked: false.*- . key: a, blocked: true }/s,
    );

    await node.undo(node.lift);
    assert.equal(await node.limitOf("a"), 0);

    const { id } = await node.unblock();
    await node.call("DELETE", "/policies/api/overrides", { key: "a", change: id });
    assert.equal(await node.limitOf("a"), 0);
  });

  test("leaves the block of a pattern, and says so", async (context) => {
    const node = await startAndUnblock(context, [BLOCKED, { key: "a*", blocked: true }]);
    assert.match(node.lift.summary, /the key stays blocked as "a\*", so unblock that too/);
    await assert.rejects(node.unblock("ab"), /409 This key is blocked as "a\*"/);
    assert.equal(await node.limitOf("a"), 0);

    await node.unblock("a*");
    assert.deepEqual([await node.limitOf("a"), await node.limitOf("ab")], [5, 1]);
  });

  test("outlasts other edits of the file and the policy, and yields to a new block", async (context) => {
    const node = await startAndUnblock(context);
    await node.deploy({ ...BLOCKED, plan: "team" }, { key: "b", blocked: true });
    await node.call("PUT", "/policies/api", { definition: { ...withPlans, limits: bucket(2) } });
    assert.deepEqual([await node.limitOf("a"), await node.limitOf("b")], [9, 0]);

    await node.override({ key: "a", blocked: true, for: "1h" });
    assert.equal(await node.limitOf("a"), 0);
    assert.match((await node.unblock()).summary, /^unblocked until/);
    assert.equal(await node.limitOf("a"), 9);
    assert.deepEqual((await node.status()).nodes[0]!.problems, []);
  });

  test("lasts a day whatever the file says meanwhile, and names the entry to delete", async (context) => {
    const node = await startAndUnblock(context);
    assert.match(
      node.lift.summary,
      /delete blocked: true from the entry for "a" in policies.api.overrides/,
    );

    await node.deploy();
    await node.deploy(BLOCKED);
    node.timers.advance(86_399_000);
    assert.equal(await node.limitOf("a"), 5);

    node.timers.advance(2_000);
    await eventually(async () => assert.equal(await node.limitOf("a"), 0));
  });

  test("can get another end, which no other unblock accepts", async (context) => {
    const node = await startAndUnblock(context);
    const unblock = (key: string) => node.call("POST", "/policies/api/unblock", { key, for: "1m" });
    await node.override({ key: "b", blocked: true });

    await unblock("a");
    await assert.rejects(
      unblock("b"),
      /400 for must be left out unless the configuration file blocks/,
    );

    node.timers.advance(61_000);
    await eventually(async () => assert.equal(await node.limitOf("a"), 0));
  });

  test("ends with a new standing block, which an export would move into the file", async (context) => {
    const node = await startAndUnblock(context);
    await node.batch({ set: [{ key: "a", blocked: true }] });
    assert.equal(await node.limitOf("a"), 0);

    await node.call("DELETE", "/policies/api/overrides", { key: "a" });
    assert.equal(await node.limitOf("a"), 0);
  });
});
