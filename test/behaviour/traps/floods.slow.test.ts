// Floods on every port of a service with a heap of 256 MB, as in the chart's container of 512 MiB.
// Needs its own process: it measures the heap.

import assert from "node:assert/strict";
import { Redis } from "ioredis";
import { FLOODS, flood } from "tidegate-test-support/floods";
import { freePort } from "tidegate-test-support/free-port";
import { type Scope, suiteScope } from "tidegate-test-support/suite-scope";
import { startTidegate } from "tidegate-test-support/tidegate-process";
import { beforeAll, describe, test } from "vitest";
import { hashToken } from "../../../packages/server/src/access/token.ts";
import {
  createGrpcClient,
  createHttpClient,
} from "../../../packages/server/test/service-support.ts";

/** Makes the metrics show the peak of the resident memory in place of its current size, as a share of 512 MiB. */
const SHOW_PEAK = `const usage = process.memoryUsage;
  const rss = () => process.resourceUsage().maxRSS * 1024;
  process.memoryUsage = Object.assign(() => ({ ...usage(), rss: rss() }), { rss });
  process.constrainedMemory = () => 2 ** 29;`;
const NODE_OPTIONS = [
  "--max-old-space-size=256",
  // Node chooses this size in a container of 512 MiB.
  "--max-semi-space-size=2",
  `--import=data:text/javascript,${encodeURIComponent(SHOW_PEAK)}`,
];
const CHECK = { policy: "api", key: "k" };
const headers = { authorization: "Bearer good" };

/** Anonymous clients may do more than unauthenticated ones, so they test the budget harder. */
async function start(scope: Scope) {
  const [resp, peers] = [await freePort(), await freePort()];
  const service = await startTidegate(
    `resp: { port: ${resp} }
coordination: gossip
peers: { port: ${peers}, members: ["127.0.0.1:${peers}"], secret: a-secret-of-this-test }
access:
  anonymous: { permissions: [check] }
  callers: { good: { tokenHash: "${hashToken("good")}", permissions: [check] } }
policies: { api: { limits: [{ algorithm: token-bucket, capacity: 1000, refill: 1/d }] } }`,
    undefined,
    undefined,
    NODE_OPTIONS,
  );
  scope.onTestFinished(service.stop);

  const { httpPort: http, grpcPort: grpc, adminPort: admin } = service;
  const openRedis = () =>
    new Redis({ port: resp, host: "127.0.0.1", password: "good", retryStrategy: () => null });
  const pooled = openRedis();
  scope.onTestFinished(() => pooled.disconnect());
  await pooled.ping();

  return { ports: { http, grpc, admin, resp, peers }, openRedis, pooled };
}

describe("trap 38: floods on all ports fit into 512 MiB, and a caller is served", {
  tags: "long",
}, () => {
  const scope = suiteScope();
  let service: Awaited<ReturnType<typeof start>>;
  beforeAll(async () => {
    service = await start(scope);
  });

  for (const [name, one] of Object.entries(FLOODS)) {
    test(`${one.port}: ${name}`, async (context) => {
      const { ports, openRedis, pooled } = service;
      const { http, grpc, admin, peers } = ports;
      const sockets = await flood(one, ports[one.port]);
      const redis = openRedis();
      const channel = createGrpcClient(grpc);
      context.onTestFinished(() => {
        for (const socket of sockets) socket.destroy();
        redis.disconnect();
        channel.close();
      });

      // A connection from before the flood, and a new one. A reply that begins with 1 allows.
      for (const client of [pooled, redis]) {
        assert.match(String(await client.call("TIDEGATE.CHECK", "api", "k")), /^1,/);
      }
      const overGrpc = await channel.call("CheckLimit", CHECK, headers);
      assert.equal(overGrpc.allowed, true);
      const overHttp = await createHttpClient(http)("POST", "/v1/check", CHECK, { headers });
      assert.equal(overHttp.status, 200);
      const fromPeerPort = await createHttpClient(peers)("GET", "/");
      assert.equal(fromPeerPort.status, 400, "the port still answers, although this is no gossip");

      const { text } = await createHttpClient(admin)("GET", "/metrics");
      const used = Number(/^rate_limiter_memory_used_ratio (.*)$/m.exec(text)?.[1]);
      assert.ok(used < 1, `${used} of the container's memory`);
    });
  }
});
