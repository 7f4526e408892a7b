// An application's own Redis client, through an outage. A client may queue commands while it is disconnected, and send
// them later. Checks that the failure policy has answered meanwhile must not be charged that way. This file has openers
// for each kind of client of ioredis and node-redis, in any version, and the test that each must pass.

import assert from "node:assert/strict";
import type * as Ioredis from "ioredis";
import type * as NodeRedis from "redis";
import { createLimiter, tokenBucket } from "tidegate";
import { type RedisClient, redisStore } from "tidegate/redis";
import { eventually } from "tidegate-test-support/eventually";
import { startFaultProxy } from "tidegate-test-support/fault-proxy";
import { startRedis, startRedisCluster } from "tidegate-test-support/redis-server";
import { startWatched } from "tidegate-test-support/sentinel";
import { test } from "vitest";
import { slotOf } from "../../../packages/tidegate/src/stores/redis/protocol/cluster-slot.ts";
import { redisKey } from "../../../packages/tidegate/test/support/redis-key.ts";

const host = "127.0.0.1";
const ignore = () => {};

/** Opens a client. `map` replaces the addresses that a Cluster or a Sentinel announces. */
export type OpenClient = (
  port: number,
  options?: object,
  map?: Record<string, { host: string; port: number }>,
) => Promise<{ client: RedisClient; close(): unknown }>;

/** Returns an opener for each kind of client of this version of ioredis. */
export function ioredisClients({ Redis, Cluster }: Pick<typeof Ioredis, "Redis" | "Cluster">) {
  const adopt = async (client: Ioredis.Redis | Ioredis.Cluster) => {
    client.on("error", ignore);
    return { client, close: () => client.disconnect() };
  };
  return {
    server: (port, options) => adopt(new Redis({ host, port, ...options })),
    cluster: (port, options, natMap = {}) =>
      adopt(new Cluster([{ host, port }], { ...options, natMap })),
    sentinel: (port, options, natMap = {}) =>
      adopt(new Redis({ sentinels: [{ host, port }], name: "main", ...options, natMap })),
  } satisfies Record<string, OpenClient>;
}

/** The same for node-redis, whose older versions have disconnect() in place of destroy(). */
export function nodeRedisClients(redis: typeof NodeRedis) {
  type Client = RedisClient &
    NodeJS.EventEmitter & { connect(): unknown; destroy?(): unknown; disconnect?(): unknown };
  const adopt = async (client: Client) => {
    (client as NodeJS.EventEmitter).on("error", ignore);
    await client.connect();
    return { client, close: () => (client.destroy ?? client.disconnect)!.call(client) };
  };
  return {
    server: (port, options) => adopt(redis.createClient({ socket: { host, port }, ...options })),
    pool: (port, options) => adopt(redis.createClientPool({ socket: { host, port }, ...options })),
    cluster: (port, options, nodeAddressMap = {}) =>
      adopt(
        redis.createCluster({
          rootNodes: [{ socket: { host, port } }],
          nodeAddressMap,
          ...options,
        }),
      ),
    sentinel: (port, options, nodeAddressMap = {}) =>
      adopt(
        redis.createSentinel({
          sentinelRootNodes: [{ host, port }],
          name: "main",
          nodeAddressMap,
          ...options,
        }),
      ),
  } satisfies Record<string, OpenClient>;
}

/** Starts servers, and returns the `owner` of a key. A client of a Cluster or of Sentinels begins at port `entry`. */
async function startServers(kind: string, name: string) {
  if (kind === "sentinel") {
    const { master, sentinel, stop } = await startWatched(60_000);
    return { owner: master, entry: sentinel.port, stop };
  }
  if (kind === "cluster") {
    const { nodes, stop } = await startRedisCluster();
    // Each of the three nodes has a third of the slots.
    const place = Math.floor((3 * slotOf(name)) / 16_384);
    return { owner: nodes[place]!, entry: nodes[(place + 1) % 3]!.port, stop };
  }
  const owner = await startRedis();
  return { owner, entry: undefined, stop: owner.stop };
}

/** Declares the test for one kind of client. A proxy before the server with the key causes the outage. */
export function outageContract(
  kind: string,
  open: OpenClient,
  options: Record<string, unknown> = {},
) {
  test(`${kind} with ${JSON.stringify(options)}: the checks of an outage are not charged after it`, async (t) => {
    const name = redisKey(`${options.keyPrefix ?? ""}tidegate`, "login", "ann");
    const { owner, entry, stop } = await startServers(kind, name);
    const proxy = await startFaultProxy({ target: owner.port });
    const map = { [`${host}:${owner.port}`]: { host, port: proxy.port } };
    const { client, close } = await open(entry ?? proxy.port, options, map);
    const limits = [tokenBucket({ capacity: 5, refill: "1/d" })];
    const limiter = createLimiter({
      store: redisStore({ client }),
      // Under "allow", the limiter hands nothing back, so only the client's own queue could deliver a check.
      policies: { login: { limits, timeout: 100, onStoreFailure: "allow" } },
      telemetry: { onWarning() {} },
    });
    t.onTestFinished(async () => {
      await limiter
        .close()
        .then(close)
        .finally(() => Promise.all([proxy.stop(), stop()]));
    });

    const request = { policy: "login", key: "ann" };
    const waitForRemaining = () =>
      eventually(async () => {
        const decision = await limiter.peek({ ...request, cost: 0 });
        assert.equal(decision.source, "store");
        return decision.remaining;
      });

    await waitForRemaining();
    await limiter.check(request);
    await eventually(async () => assert.equal(await owner.client.exists(name), 1));

    await proxy.turn({ kind: "refuse" });
    // A call in flight when the connection closes may always be charged, so the first one costs nothing.
    await limiter.peek(request);
    for (let login = 0; login < 3; login += 1)
      assert.equal((await limiter.check(request)).source, "fail-open");
    // The outage outlasts the last check.
    await limiter.peek(request);

    await proxy.turn({ kind: "pass" });
    assert.equal(await waitForRemaining(), 5 - 1, "only the check before the outage counts");
  });
}
