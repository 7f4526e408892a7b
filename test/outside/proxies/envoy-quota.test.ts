// The quota service with real Envoys. With quotas, an Envoy does not ask about each request. It reports its traffic
// from time to time, is assigned a share of the limit, and enforces that share by itself. So each change takes effect
// only after a while, and the tests wait for it.

import assert from "node:assert/strict";
import { exec } from "node:child_process";
import { hash } from "node:crypto";
import { writeFileSync } from "node:fs";
import { promisify } from "node:util";
import { codeBlocks } from "tidegate-test-support/code-blocks";
import { eventually } from "tidegate-test-support/eventually";
import { freePort } from "tidegate-test-support/free-port";
import { startRedis } from "tidegate-test-support/redis-server";
import { startTidegate } from "tidegate-test-support/tidegate-process";
import { test } from "vitest";
import { parse } from "yaml";
import { type EnvoyProcess, spawnEnvoy } from "./envoy-process.ts";
import { startQuotaEnvoy, sumOfMetric } from "./quota-envoy.ts";

const [tidegateYaml, envoyYaml, command, tenantYaml] = codeBlocks("docs/envoy-quota.md").map(
  ({ code }) => code,
);
const token = "the-token-of-the-envoys-in-this-test";

/** Sends requests one by one, and returns the number that passed. */
async function countAllowed(
  { url }: EnvoyProcess,
  tenant: string,
  requests: number,
): Promise<number> {
  let count = 0;
  for (let sent = 0; sent < requests; sent += 1) {
    if ((await fetch(url, { headers: { "x-tenant": tenant } })).ok) count += 1;
  }
  return count;
}

test("the files and the command of the page limit requests", async (context) => {
  const node = await startTidegate(tidegateYaml!);
  context.onTestFinished(node.stop);
  const ports: Record<string, number> = { 8000: await freePort(), 8081: node.grpcPort };
  const withPorts = (text: string) => text.replace(/\b80(00|81)\b/g, (port) => String(ports[port]));
  context.onTestFinished(spawnEnvoy(withPorts(envoyYaml!)));
  await eventually(() => fetch(withPorts("http://127.0.0.1:8000")));

  // The command counts the statuses. Both 200 and 429 must occur.
  await eventually(async () => {
    assert.match((await promisify(exec)(withPorts(command!))).stdout, /^ *\d+ 200\n *\d+ 429\n$/);
  });
});

/** Returns the settings of a node. Its bucket of 40 refills so slowly that the counts do not depend on time. */
const configurationOf = (redisUrl: string, overrides = "") => `
    store: ${redisUrl}
    access: { callers: { envoy: { permissions: [check], tokenHash: "sha256:${hash("sha256", token)}" } } }
    policies:
      api: { limits: [{ algorithm: token-bucket, capacity: 40, refill: 40/d }], overrides: [${overrides}] }
    envoy: { quotas: [{ domain: edge, policy: api, key: tenant }] }`;

test("two Envoys on two nodes share a limit, and follow changes after a node dies", async (context) => {
  const redis = await startRedis();
  context.onTestFinished(() => redis.stop());
  const nodes = await Promise.all([0, 1].map(() => startTidegate(configurationOf(redis.url))));
  const ports = nodes.map(({ grpcPort }) => grpcPort);
  const options = { token, entries: parse(tenantYaml!) };
  const envoys = await Promise.all(
    [ports, ports.toReversed()].map((order) => startQuotaEnvoy(order, options)),
  );
  context.onTestFinished(async () => {
    await Promise.all([...envoys, ...nodes].map((server) => server.stop()));
  });
  const [firstEnvoy, survivor] = [envoys[0]!, nodes[1]!];
  const sumOverNodes = async (name: string) =>
    (await sumOfMetric(nodes[0]!, name)) + (await sumOfMetric(survivor, name));

  for (const envoy of envoys) await countAllowed(envoy, "acme", 1);
  // Wait for the Envoys' first reports.
  const received = 'rate_limiter_quota_messages_total{direction="received"}';
  await eventually(async () => assert.ok((await sumOverNodes(received)) >= 4), undefined, 250);

  const counts = await Promise.all(envoys.map((envoy) => countAllowed(envoy, "acme", 50)));
  // Each Envoy gets half of the 40, or a little less. Each share is rounded up, which may add one.
  assert.ok(
    counts.every((count) => count > 0),
    String(counts),
  );
  assert.ok(counts[0]! + counts[1]! <= 42, String(counts));

  // The first Envoy loses its node, and gets the new overrides from the other.
  await nodes[0]!.stop();
  writeFileSync(
    survivor.file,
    configurationOf(redis.url, "{ key: acme, unlimited: true }, { key: thief, blocked: true }"),
  );
  await eventually(
    async () => assert.equal(await countAllowed(firstEnvoy, "acme", 50), 50),
    undefined,
    500,
  );

  await countAllowed(firstEnvoy, "thief", 1);
  // At most one request a second for 30 s cannot empty a bucket of 40, so a denial proves the block.
  await eventually(
    async () => assert.equal(await countAllowed(firstEnvoy, "thief", 1), 0),
    30_000,
    1_000,
  );
});
