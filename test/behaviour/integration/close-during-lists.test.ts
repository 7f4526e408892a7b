// A list charges several keys, all or nothing. On a Cluster its keys lie in different slots, so a denied list needs a
// second round trip to give its units back, and close() must wait for that. Here a sender with 10 units writes to 200
// recipients with one unit each, and its limiter closes while all lists are in flight.

import assert from "node:assert/strict";
import { createLimiter, tokenBucket } from "tidegate";
import { redisStore } from "tidegate/redis";
import {
  type RedisCluster,
  startRedisCluster,
  withoutRedis,
} from "tidegate-test-support/redis-server";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import { afterAll, beforeAll, describe, test } from "vitest";

beforeAll(extendTimeouts);

const SENDER_LIMIT = 10;
const RECIPIENT_COUNT = 200;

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
          policies: { sender: upTo(SENDER_LIMIT), recipient: upTo(1) },
        });
      const [limiter, reader] = [open(), open()];
      t.onTestFinished(() => reader.close());
      const recipients = Array.from({ length: RECIPIENT_COUNT }, (_, at) => ({
        policy: "recipient",
        key: `${at}`,
      }));
      const sender = { policy: "sender", key: "shop" };
      // Connect first, so that the lists are sent at once.
      await limiter.peek(sender);

      const answers = recipients.map((recipient) => limiter[call]([sender, recipient]));
      await limiter.close();

      const decisions = await Promise.all(answers);
      const statuses = await Promise.all(recipients.map((recipient) => reader.peek(recipient)));
      const allowed = decisions.filter(({ allowed }) => allowed);
      // A recipient whose only unit is gone was charged.
      const charged = statuses.filter(({ allowed }) => !allowed);
      assert.deepEqual(
        { allowed: allowed.length, charged: charged.length },
        { allowed: SENDER_LIMIT, charged: SENDER_LIMIT },
      );
    });
  }
});
