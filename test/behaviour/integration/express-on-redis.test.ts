// The Express middleware on a real Redis, in real time. Each test starts two servers with a limiter each, and all
// requests have one key. The servers share a queue and permits, a disconnected client releases its permit, and a failed
// request is refunded.

import assert from "node:assert/strict";
import { once } from "node:events";
import type { Server } from "node:http";
import type { AddressInfo } from "node:net";
import express, { type RequestHandler } from "express";
import { concurrency, createLimiter, fixedWindow, type Limiter, leakyBucket } from "tidegate";
import { type RateLimitOptions, rateLimit } from "tidegate/express";
import { redisStore } from "tidegate/redis";
import { eventually } from "tidegate-test-support/eventually";
import { patient } from "tidegate-test-support/patient-policies";
import { type RedisServer, startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import { afterAll, beforeAll, describe, test } from "vitest";

beforeAll(extendTimeouts);

/** The time between two turns of the queue. */
const PACE_MS = 60;
/** A permit is renewed after a third of this, so it outlasts a stall of 2 s. */
const TTL_MS = 3_300;
const policies = {
  mail: { limits: [leakyBucket({ rate: `1/${PACE_MS}ms`, queue: 9 })] },
  exports: { limits: [concurrency({ limit: 2, ttl: `${TTL_MS}ms` })] },
  orders: { limits: [fixedWindow({ limit: 5, window: "36500d" })] },
};

describe("Express on Redis", { skip: withoutRedis }, () => {
  let redis: RedisServer;
  const limiters: Limiter[] = [];
  const servers: Server[] = [];
  beforeAll(async () => {
    redis = await startRedis();
  });
  afterAll(async () => {
    for (const server of servers) {
      server.closeAllConnections();
      server.close();
    }
    await Promise.all(limiters.map((limiter) => limiter.close()));
    await redis.stop();
  });

  /** Starts two servers, each with its own limiter, like two nodes. */
  async function serveTwice(
    options: Omit<RateLimitOptions, "limiter" | "key">,
    handler: RequestHandler,
  ): Promise<{ urls: string[]; peek: Limiter["peek"] }> {
    const urls: string[] = [];
    for (let node = 0; node < 2; node += 1) {
      const limiter = createLimiter({
        store: redisStore({ url: redis.url }),
        policies: patient(policies),
      });
      limiters.push(limiter);
      const application = express();
      application.use(rateLimit<string>({ ...options, limiter, key: () => "k" }), handler);
      const server = application.listen(0, "127.0.0.1");
      servers.push(server);
      await once(server, "listening");
      urls.push(`http://127.0.0.1:${(server.address() as AddressInfo).port}/`);
    }
    return { urls, peek: (request) => limiters.at(-1)!.peek(request) };
  }

  test("requests of one key queue across servers", async () => {
    const handledAtMs: number[] = [];
    const { urls } = await serveTwice({ policy: "mail" }, (_req, res) => {
      handledAtMs.push(performance.now());
      res.send("sent");
    });

    const startMs = performance.now();
    const responses = await Promise.all(
      Array.from({ length: 14 }, (_, at) => fetch(urls[at % 2]!)),
    );

    const statuses = responses.map(({ status }) => status);
    assert.equal(statuses.filter((status) => status === 200).length, handledAtMs.length);
    // Ten fit in the queue at once; more follow if their turn comes while others are still being sent.
    assert.ok(handledAtMs.length >= 10, `${handledAtMs.length} were allowed`);
    // A busy machine delays requests, but cannot bring one before its turn. Half a turn is for the rounding of timers.
    for (const [turn, atMs] of handledAtMs.entries())
      assert.ok(
        atMs - startMs >= (turn - 0.5) * PACE_MS,
        `turn ${turn} after ${atMs - startMs} ms`,
      );
  });

  test("permits are shared and extended, and released when the client disconnects", {
    tags: "long",
  }, async () => {
    let handled = 0;
    const { urls, peek } = await serveTwice({ policy: "exports" }, (_req, res) => {
      handled += 1;
      // The response never ends, so its permit stays held.
      res.write("and so on");
    });

    const abort = new AbortController();
    const downloads = await Promise.all(urls.map((url) => fetch(url, { signal: abort.signal })));
    assert.deepEqual(
      downloads.map(({ status }) => status),
      [200, 200],
    );

    // The permits stay held for longer than their ttl.
    const heldSinceMs = performance.now();
    await eventually(async () => {
      const denied = await fetch(urls[0]!);
      assert.equal(denied.status, 429);
      assert.equal(denied.headers.get("retry-after"), "1");
      assert.ok(performance.now() - heldSinceMs > 1.5 * TTL_MS);
    });
    assert.equal(handled, 2);

    abort.abort();
    await Promise.allSettled(downloads.map((response) => response.text()));
    await eventually(async () => {
      assert.equal((await peek({ policy: "exports", key: "k" })).remaining, 2);
    });
  });

  test("a failed request is refunded", async () => {
    const refundWhen: RateLimitOptions["refundWhen"] = (_req, res) => res.statusCode >= 500;
    const { urls, peek } = await serveTwice(
      { policy: "orders", cost: 2, refundWhen },
      (req, res) => {
        res.sendStatus(req.method === "POST" ? 503 : 200);
      },
    );

    for (let times = 0; times < 3; times += 1) {
      const failed = await fetch(urls[times % 2]!, { method: "POST" });
      assert.equal(failed.status, 503);
      // The header is written before the refund, and shows 5 - 2 units.
      assert.match(failed.headers.get("ratelimit") ?? "", /^"orders";r=3/);
      await eventually(async () => {
        assert.equal((await peek({ policy: "orders", key: "k" })).remaining, 5);
      });
    }

    await fetch(urls[0]!);
    await fetch(urls[1]!);
    assert.equal((await peek({ policy: "orders", key: "k" })).remaining, 5 - 2 * 2);
  });
});
