// Trap 38 of test/README.md: no flood may exhaust the memory of the service.
//
// A flood is a crowd of connections that send much and read nothing. All tests share one service with a heap of 256
// MB, as in the chart's container of 512 MiB. Each floods one port, and asserts that callers are still served on all
// ports and that the peak of the memory fits the container.
// Needs its own process: it measures the heap.
// @module-tag release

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

/**
 * Runs in the service before it starts. It replaces the current resident memory by its peak, and pretends a container
 * of 512 MiB. So the metric of the used memory also reveals a spike that is already over.
 */
const SHOW_PEAK = `const usage = process.memoryUsage;
  const rss = () => process.resourceUsage().maxRSS * 1024;
  process.memoryUsage = Object.assign(() => ({ ...usage(), rss: rss() }), { rss });
  process.constrainedMemory = () => 512 * 2 ** 20;`;
const NODE_OPTIONS = [
  "--max-old-space-size=256",
  // Node chooses this size in a container of 512 MiB.
  "--max-semi-space-size=2",
  `--import=data:text/javascript,${encodeURIComponent(SHOW_PEAK)}`,
];
const CHECK = { policy: "api", key: "k" };
const headers = { authorization: "Bearer good" };

/** Starts the service with all its ports. It admits anonymous clients, which can make it do more than rejected ones. */
async function startService(scope: Scope) {
  const [resp, peers] = [await freePort(), await freePort()];
  const service = await startTidegate(
    `resp: { port: ${resp} }
coordination: gossip
peers: { port: ${peers}, members: ["127.0.0.1:${peers}"], secret: a-secret-of-this-test }
access:
  anonymous: { permissions: [check] }
  callers: { good: { tokenHash: "${hashToken("good")}", permissions: [check] } }
policies: { api: { limits: [{ algorithm: token-bucket, capacity: 1000, refill: 1/d }] } }`,
    undefined, // the default interval of polls
    undefined, // the default command
    NODE_OPTIONS,
  );
  scope.onTestFinished(service.stop);

  const { httpPort: http, grpcPort: grpc, adminPort: admin } = service;
  const openRedis = () =>
    new Redis({ port: resp, host: "127.0.0.1", password: "good", retryStrategy: () => null });
  const earlierRedis = openRedis();
  scope.onTestFinished(() => earlierRedis.disconnect());
  await earlierRedis.ping();

  return { ports: { http, grpc, admin, resp, peers }, openRedis, earlierRedis };
}

type Service = Awaited<ReturnType<typeof startService>>;

async function assertAllPortsServe(
  scope: Scope,
  { ports, openRedis, earlierRedis }: Service,
): Promise<void> {
  const newRedis = openRedis();
  const channel = createGrpcClient(ports.grpc);
  scope.onTestFinished(() => {
    newRedis.disconnect();
    channel.close();
  });

  // A connection from before the flood, and a new one. A reply that begins with 1 allows the request.
  for (const client of [earlierRedis, newRedis]) {
    assert.match(String(await client.call("TIDEGATE.CHECK", "api", "k")), /^1,/);
  }

  const overGrpc = await channel.call("CheckLimit", CHECK, headers);
  assert.equal(overGrpc.allowed, true);

  const overHttp = await createHttpClient(ports.http)("POST", "/v1/check", CHECK, { headers });
  assert.equal(overHttp.status, 200);

  const fromPeerPort = await createHttpClient(ports.peers)("GET", "/");
  assert.equal(fromPeerPort.status, 400, "the port still answers, although this is no gossip");
}

async function readPeakMemoryShare({ ports }: Service): Promise<number> {
  const { text } = await createHttpClient(ports.admin)("GET", "/metrics");
  return Number(/^rate_limiter_memory_used_ratio (.*)$/m.exec(text)?.[1]);
}

describe("trap 38: floods on all ports fit into 512 MiB, and a caller is served", () => {
  const scope = suiteScope();
  let service: Service;
  beforeAll(async () => {
    service = await startService(scope);
  });

  for (const [name, kind] of Object.entries(FLOODS)) {
    test(`${kind.port}: ${name}`, async (context) => {
      const sockets = await flood(kind, service.ports[kind.port]);
      context.onTestFinished(() => {
        for (const socket of sockets) socket.destroy();
      });

      await assertAllPortsServe(context, service);

      const share = await readPeakMemoryShare(service);
      assert.ok(share < 1, `${share} of the container's memory`);
    });
  }
});
