// A service without Redis saves its counts and blocks in the directory tidegate.data. These tests restart real
// processes after an accident: a wrong date, or a directory that was deleted or overwritten. The right date is 15 June
// 2027. Ann has two monthly quotas, a local one and one under gossip, and the tests treat both alike.
// @module-tag release

import assert from "node:assert/strict";
import { cpSync, rmSync } from "node:fs";
import { join } from "node:path";
import { eventually } from "tidegate-test-support/eventually";
import { freePort } from "tidegate-test-support/free-port";
import { type TestContext, test } from "vitest";
import { DATABASE, LIMIT, newDirectory, serve } from "./service-process.ts";

const POLICIES = ["quota", "shared"];
const SAVED_LEFT = 500;
const COST = 10;

type Service = Awaited<ReturnType<typeof serve>>;

const waitForLog = (service: Service, text: RegExp) =>
  eventually(() => assert.match(service.log(), text));

/** In each quota, waits until `expectedLeft` units are left, and then takes `cost` of them. */
async function expectAndTake(
  service: Service,
  { expectedLeft, cost = 0 }: { expectedLeft: number; cost?: number },
) {
  for (const policy of POLICIES) {
    await eventually(async () =>
      assert.equal(await service.take(0, { policy }), expectedLeft, policy),
    );
    await service.take(cost, { policy });
  }
}

/** Runs a service once. It saves quotas with SAVED_LEFT units left, and a block of "a" until July. */
async function saveQuotasAndBlock(context: TestContext) {
  const directory = newDirectory();
  const port = await freePort();
  const limits = `limits: [{ algorithm: calendar-window, limit: ${LIMIT}, per: month }]`;
  const yaml = `policies: { quota: { ${limits} }, shared: { coordination: gossip, ${limits} } }
peers: { port: ${port}, members: ["127.0.0.1:${port}"], secret: the secret of these peers }`;
  const restart = ({ daysAhead = 0 } = {}) => serve(context, { directory, yaml, daysAhead });

  const service = await restart();
  await expectAndTake(service, { expectedLeft: LIMIT, cost: LIMIT - SAVED_LEFT });
  await service.block("a", "2027-07-01T00:00:00Z");
  await service.stop("SIGTERM");
  return { restart, data: join(directory, "tidegate.data") };
}

async function stopAfterReportOfEarlyDate(service: Service) {
  await waitForLog(service, /the clock showed 2027-04-16.* saved at 2027-06-15/);
  await service.stop("SIGTERM");
}

for (const { when, correctsRunningService } of [
  { when: "while the service runs", correctsRunningService: true },
  { when: "between two runs", correctsRunningService: false },
]) {
  test(`a date that is too early, and is corrected ${when}, frees no units`, async (t) => {
    const { restart } = await saveQuotasAndBlock(t);

    const early = await restart({ daysAhead: -60 });
    await expectAndTake(early, { expectedLeft: SAVED_LEFT, cost: COST });
    await stopAfterReportOfEarlyDate(early);

    const stillEarly = await restart({ daysAhead: -60 });
    await expectAndTake(stillEarly, { expectedLeft: SAVED_LEFT - COST, cost: COST });
    if (correctsRunningService) {
      stillEarly.correctDate();
      await waitForLog(stillEarly, /the problem is resolved/);
      await expectAndTake(stillEarly, { expectedLeft: SAVED_LEFT - 2 * COST });
    }
    await stopAfterReportOfEarlyDate(stillEarly);

    const corrected = await restart();
    await expectAndTake(corrected, { expectedLeft: SAVED_LEFT - 2 * COST });
    assert.deepEqual(await corrected.blockedKeys(), ["a"]);
    assert.doesNotMatch(corrected.log(), /the clock/);
  });
}

test("a date that is too late is reported, and the counts before it can be restored", async (t) => {
  const { restart, data } = await saveQuotasAndBlock(t);

  // In August, the quota begins anew.
  const late = await restart({ daysAhead: 60 });
  await expectAndTake(late, { expectedLeft: LIMIT, cost: COST });
  await waitForLog(late, /saved at 2027-06-15.* the clock shows 2027-08-14.*db\.backup/);
  await late.stop("SIGTERM");

  cpSync(join(data, `${DATABASE}.backup`), join(data, DATABASE));
  const restored = await restart();
  await expectAndTake(restored, { expectedLeft: SAVED_LEFT });
  assert.deepEqual(await restored.blockedKeys(), ["a"]);
});

test("a directory that is deleted under a service is written again", async (t) => {
  const { restart, data } = await saveQuotasAndBlock(t);
  const running = await restart();

  rmSync(data, { recursive: true, maxRetries: 10 });
  await running.stop("SIGTERM");

  const next = await restart();
  await expectAndTake(next, { expectedLeft: SAVED_LEFT });
  assert.deepEqual(await next.blockedKeys(), ["a"]);
  assert.match(running.log(), /the database was deleted/);
});

test("a backup that is copied over the directory restores counts and changes", async (t) => {
  const { restart, data } = await saveQuotasAndBlock(t);
  const backup = newDirectory();
  cpSync(data, backup, { recursive: true });

  const later = await restart();
  await expectAndTake(later, { expectedLeft: SAVED_LEFT, cost: 100 });
  await later.take(1, { key: "bob" });
  await later.block("b");
  await later.stop("SIGTERM");

  cpSync(backup, data, { recursive: true });
  const restored = await restart();
  await expectAndTake(restored, { expectedLeft: SAVED_LEFT });
  assert.equal(await restored.take(0, { key: "bob" }), LIMIT);
  assert.deepEqual(await restored.blockedKeys(), ["a"]);
});
