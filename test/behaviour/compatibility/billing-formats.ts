// What version 0.3 has added to the data of a service: billing days in the log of changes, and closed periods in the
// saved counts. As with story.ts, change neither the calls nor the expectations.

import assert from "node:assert/strict";
import { eventually } from "tidegate-test-support/eventually";
import type { StoredFormat } from "./format.ts";
import { type RedisDump, redisWith } from "./library-formats.ts";
import { type DatabaseRows, type StartedNode, startWith } from "./sample-service.ts";
import { aloneWithGossip, dumpLog, withRedis } from "./service-formats.ts";

const ADA = { policy: "month", key: "ada" };
const BOB = { policy: "month", key: "bob" };

async function writeBillingDays(node: StartedNode): Promise<void> {
  await node.override({ key: ADA.key, billingDay: 15 }, ADA.policy);
  await node.override({ key: BOB.key, billingDay: "03-20" }, BOB.policy);
}

async function expectBillingDays({ client }: StartedNode): Promise<void> {
  // The policy's days begin at midnight in Berlin.
  assert.equal((await client.usage(ADA)).limits[0]!.periodEnd, "2027-02-14T23:00:00.000Z");
  assert.equal((await client.usage(BOB)).limits[0]!.periodEnd, "2027-02-19T23:00:00.000Z");
}

function billingInFolder(createSettings: () => Promise<object>): StoredFormat<DatabaseRows> {
  return {
    async record(context) {
      const node = await startWith(context, {}, await createSettings());
      await writeBillingDays(node);
      await node.client.check({ ...ADA, cost: 4 });
      await node.call("POST", "/policies/month/reset", { key: ADA.key });
      await node.client.check({ ...ADA, cost: 2 });
      return node.stopAndDump();
    },
    async read(context, rows) {
      const node = await startWith(context, rows, await createSettings());
      await expectBillingDays(node);
      assert.partialDeepStrictEqual(await node.client.usage(ADA), {
        limits: [{ used: 2 }],
        closedPeriods: [
          { limit: 10, used: 4, periodStart: "2027-01-14T23:00:00.000Z", closedBy: "reset" },
        ],
      });
    },
  };
}

export const billingInFiles = billingInFolder(async () => ({}));
export const billingInGossip = billingInFolder(aloneWithGossip);

/** period-formats.ts has the closed periods in Redis. */
export const billingInRedis: StoredFormat<RedisDump> = {
  async record(context) {
    const redis = await redisWith(context);
    const node = await startWith(context, {}, withRedis(redis.url));
    await eventually(node.service.storeAnswers);
    await writeBillingDays(node);
    return dumpLog(redis);
  },
  async read(context, dump) {
    const { url } = await redisWith(context, dump);
    const node = await startWith(context, {}, withRedis(url));
    await eventually(() => expectBillingDays(node));
  },
};
