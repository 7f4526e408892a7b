// A block in the configuration file wins over the limits that a key got earlier through the admin API. Only a change
// whose author has seen the block replaces it. A blocked key has the limit 0.

import assert from "node:assert/strict";
import { test } from "vitest";
import { createConfiguration } from "../../../src/configuration.ts";
import { PATIENT_POLICIES, TEST_CONFIGURATION } from "../../service-support.ts";
import { bucket, startNode } from "./support.ts";

test("neither a batch nor an undo lifts a later block of the file", async (context) => {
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
  assert.match((await raise(600)).conflicts[0]!.detail, /from the configuration file/);
  assert.equal(await limitOfAnn(), 0);
  await undoLast();
  assert.equal(await limitOfAnn(), 0, "the undo of an earlier change");

  const { revision } = await node.overrides();
  await node.override({ key: "ann", limits: bucket(900), revision });
  assert.equal(await limitOfAnn(), 900);
  await undoLast();
  assert.equal(await limitOfAnn(), 0, "the undo of the change that replaced the block");
  // Without the block, the only change that was not undone applies.
  await reloadWithOverrides([]);
  assert.equal(await limitOfAnn(), 200);
});
