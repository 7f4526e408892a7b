// The status has the last minute of all processes, also of those that have stopped since.

import assert from "node:assert/strict";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { type TestContext, test } from "vitest";
import { at, createClock, startRecording } from "../../../../control/test/history/support.ts";
import { createConfiguration } from "../../../src/configuration.ts";
import { POLICIES } from "../../service-support.ts";

/** The node has allowed "ann" once and denied her once, before its restart. */
async function restartAfterDenial(t: TestContext, historyOptions: object = {}) {
  const { timers, jump } = createClock(at("03:00"));
  const { history } = await createConfiguration({ policies: POLICIES, history: historyOptions });
  const settings = { history, data: { directory: temporaryFolder("restart"), counts: true } };
  const first = await startRecording(t, settings, timers);
  await first.check("ann", 70);
  const { problem } = await first.check("ann", 70);
  await first.service.drain();
  return { node: await startRecording(t, settings, timers), jump, denialId: problem.instance };
}

test("a restart keeps the figures of the last minute, and counts each request once", async (t) => {
  const { node, jump } = await restartAfterDenial(t);
  const readTraffic = async () => (await node.status()).traffic[0]!;

  const mostDenied = [{ key: "ann", count: 1 }];
  assert.partialDeepStrictEqual(await readTraffic(), { allowed: 1, denied: 1, mostDenied });

  await node.check("bob");
  jump(60_000);
  assert.partialDeepStrictEqual(await readTraffic(), { allowed: 2, denied: 1, distinctKeys: 2 });

  jump(10_000);
  assert.partialDeepStrictEqual(await readTraffic(), { denied: 0 });
});

test("a history with hashed keys adds its totals, but no hash", async (t) => {
  const { node } = await restartAfterDenial(t, { keys: "hashed", secret: "sixteen characters" });

  const { denied, mostDenied } = (await node.status()).traffic[0]!;

  assert.deepEqual({ denied, mostDenied }, { denied: 1, mostDenied: [] });
});

test("a service without Redis or changes finds a denial from before its restart", async (t) => {
  const { node, denialId } = await restartAfterDenial(t);

  const explanation = await node.explain({ id: denialId });

  assert.partialDeepStrictEqual(explanation, { key: "ann", denial: { remaining: 30 } });
});
