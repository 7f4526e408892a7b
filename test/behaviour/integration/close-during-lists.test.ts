// On a Cluster, a denied list needs a second round trip to give its units back. close() must wait for that.

import assert from "node:assert/strict";
import { createLimiter, tokenBucket } from "tidegate";
import { redisStore } from "tidegate/redis";
import { extendTimeouts } from "tidegate-test-support/patient";
import {
  type RedisCluster,
  startRedisCluster,
  withoutRedis,
} from "tidegate-test-support/redis-server";
import { afterAll, beforeAll, describe, test } from "vitest";

beforeAll(extendTimeouts);

const upTo = (capacity: number) => ({
  limits: [tokenBucket({ capacity, refill: "1/1d" })],
  timeout: "1s",
});

describe("close() during lists on a Cluster", { skip: withoutRedis }, () => {
  let cluster: RedisCluster;
  beforeAll(async () => {
    cluster = await startRedisCluster();
  });
  afterAll(() => cluster.stop());

  for (const call of ["check", "reserve"] as const) {
    test(`charges only the allowed recipients: ${call}`, async (t) => {
      const open = () =>
        createLimiter<string>({
          store: redisStore({ url: cluster.url, prefix: call }),
          policies: { sender: upTo(10), recipient: upTo(1) },
        });
      const [limiter, reader] = [open(), open()];
      t.onTestFinished(() => reader.close());
      const recipients = Array.from({ length: 200 }, (_, at) => ({
        policy: "recipient",
        key: `${at}`,
      }));
      const sender = { policy: "sender", key: "shop" };
      await limiter.peek(sender);

      const answers = recipients.map((recipient) => limiter[call]([sender, recipient]));
      await limiter.close();

      const decisions = await Promise.all(answers);
      const statuses = await Promise.all(recipients.map((recipient) => reader.peek(recipient)));
      const allowed = decisions.filter(({ allowed }) => allowed);
      const charged = statuses.filter(({ allowed }) => !allowed);
      assert.deepEqual(
        { allowed: allowed.length, charged: charged.length },
        { allowed: 10, charged: 10 },
      );
    });
  }
});
