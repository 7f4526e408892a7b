// Tidegate as Envoy Gateway runs it. A real Envoy asks it about each request, and an xDS server pushes the limits to
// it; both connections have TLS. Tidegate answers each push with "accepted VERSION" or "rejected REASON". The settings
// and the policy, which allows each user three requests, come from docs/gateways.md.

import assert from "node:assert/strict";
import { once } from "node:events";
import { parseDuration } from "tidegate/internal/options";
import { AS_ADMIN } from "tidegate-test-support/admin-token";
import { codeBlocks } from "tidegate-test-support/code-blocks";
import { eventually } from "tidegate-test-support/eventually";
import { freePort } from "tidegate-test-support/free-port";
import { startRedis } from "tidegate-test-support/redis-server";
import { startTidegate } from "tidegate-test-support/tidegate-process";
import { type TestContext, test } from "vitest";
import { parse } from "yaml";
import { hashCredential } from "../../../packages/server/src/frontends/credential-keys.ts";
import { startRatelimit } from "../../../packages/server/test/cli/ratelimit-support.ts";
import { requestOf } from "../../../packages/server/test/frontends/envoy/support.ts";
import { read } from "../../tidy/repository-files.ts";
import {
  actionsOf,
  ca,
  cert,
  containerVariables,
  DOMAIN,
  key,
  ROUTE,
  startGateway,
  startXdsServer,
  xdsResourcesOf,
} from "./gateway-parts.ts";

const PAGE = "docs/gateways.md";
const [helmValues, policy, portForward, settings] = codeBlocks(PAGE).map(({ code }) => code);
const [{ clientSelectors, limit }] = parse(policy!).spec.rateLimit.global.rules;
const HEADER: string = clientSelectors[0].headers[0].name;

/** The limits of the page's policy. Their window is a year, so that it does not end during the test. */
function limitsOf(requests: number, more: object[] = []) {
  const rule = { key: "rule-0-match-0", rateLimit: { unit: "YEAR", requestsPerUnit: requests } };
  return xdsResourcesOf([rule, ...more]);
}

/** Starts an Envoy. Returns a function that sends requests of one user, and returns statuses such as "200,429". */
async function startShop(context: TestContext, grpcPort: number) {
  const actions = actionsOf("rule-0-match-0", HEADER);
  const { url } = await startGateway(context, grpcPort, [{ actions }]);
  return async (user: string, times = 1) => {
    const statuses: number[] = [];
    while (statuses.length < times)
      statuses.push((await fetch(url, { headers: { [HEADER]: user } })).status);
    return statuses.join();
  };
}

test("the command of the image follows Envoy Gateway", async (t) => {
  const [redis, port] = [await startRedis(), await freePort()];
  t.onTestFinished(() => redis.stop());
  const service = await startRatelimit(t, "", containerVariables(port, redis.port));
  const send = await startShop(t, service.addresses.grpc.port);
  const expectLog = (pattern: RegExp) => eventually(() => assert.match(service.stderr(), pattern));

  // Before the xDS server is up, Envoy's failure mode applies.
  await expectLog(/No xDS limits are enforced: cannot get limits .*ECONNREFUSED/);
  assert.doesNotMatch(service.stderr(), /not supported|has no effect/);
  assert.equal(await send("ann", 4), "500,500,500,500");

  // The first limits arrive. One wrong rule does not stop the others.
  const xds = await startXdsServer(t, port);
  const ruleWithoutUnit = { key: "rule-1-match-0", rateLimit: { requestsPerUnit: 1 } };
  assert.equal(await xds.send(limitsOf(limit.requests, [ruleWithoutUnit])), "accepted 1");
  await expectLog(/is skipped: .*rule-1-match-0: rate_limit must have either a unit/);
  assert.equal(await send("ann", 4), "200,200,200,429");
  assert.equal(await send("bob"), "200");

  // The metrics and the status name the rule as the page says.
  const labels = `domain="${DOMAIN}",key1="${ROUTE}_${ROUTE}",key2="rule-0-match-0"`;
  assert.equal((await service.counts())[`over_limit{${labels}}`], 1);
  // The page quotes the name of the policy, without the hash at its end.
  const name = /`(default-eg-http\S+)`/.exec(read(PAGE))![1]!;
  const status = await (
    await fetch(`${service.url("admin")}/admin/v1/status`, { headers: AS_ADMIN })
  ).text();
  assert.match(status, new RegExp(`"${name}[\\da-f]{8}".*"key":"${hashCredential("ann")}"`));

  // The limits outlast an unreadable update, and the end of the xDS server.
  assert.match(await xds.send(null), /^rejected /);
  await xds.stop();
  await expectLog(/The last limits from xDS still apply, and may be stale: cannot get limits/);
  assert.equal(await send("ann"), "429");
  assert.equal(await service.health(), 200);

  // A new xDS server counts from version 1 again, yet its limit applies: Ann gets one more request.
  const restartedXds = await startXdsServer(t, port);
  assert.equal(await restartedXds.send(limitsOf(limit.requests + 1)), "accepted 1");
  assert.equal(await send("ann", 2), "200,429");

  // An empty update removes all limits.
  assert.equal(await restartedXds.send([]), "accepted 2");
  assert.equal(await send("ann"), "200");

  // Without Redis, requests fail, but the service stays healthy.
  assert.equal(await restartedXds.send(limitsOf(9)), "accepted 3");
  await redis.stop();
  assert.equal(await send("eve"), "500");
  assert.equal(await service.health(), 200);

  service.child.kill("SIGTERM");
  const [code, signal] = await once(service.child, "exit");
  assert.deepEqual({ code, signal }, { code: 0, signal: null });
});

test("the settings of the page work, and need their certificates", async (t) => {
  const port = await freePort();
  const server = await startXdsServer(t, port);
  const { envoy } = parse(settings!);
  /** Starts a service with these changes to the page's settings. Returns a function that reads its status. */
  const serve = async (xds: object) => {
    const url = `https://127.0.0.1:${port}`;
    const edited = { ...envoy, xds: { ...envoy.xds, url, ca, cert, key, ...xds } };
    const service = await startTidegate(JSON.stringify({ envoy: edited }));
    t.onTestFinished(service.stop);
    return async () =>
      (
        await fetch(`http://127.0.0.1:${service.adminPort}/admin/v1/status`, { headers: AS_ADMIN })
      ).text();
  };

  for (const { xds, expected } of [
    {
      xds: { cert: undefined, key: undefined },
      expected: /No xDS limits are enforced: cannot get limits/,
    },
    { xds: { ca: undefined }, expected: /cannot get limits .*certificate/ },
    { xds: { serverName: "other.test" }, expected: /cannot get limits .*other\.test/ },
  ]) {
    const readStatus = await serve(xds);
    await eventually(async () => assert.match(await readStatus(), expected));
  }

  const readStatus = await serve({ serverName: "node.tidegate.test" });
  assert.equal(await server.send(limitsOf(1)), "accepted 1");
  await eventually(async () => assert.match(await readStatus(), /shop-r0m0/));
});

test("quotas and metadata of xDS work as those of a file", async (t) => {
  const port = await freePort();
  const server = await startXdsServer(t, port);
  // Without REDIS_URL, the counts are in memory.
  const { REDIS_URL, ...variables } = containerVariables(port, 0);
  const service = await startRatelimit(t, "", { ...variables, RESPONSE_DYNAMIC_METADATA: "true" });
  const metadata = { a: { weight: 0.5 }, b: { tags: [0, false, null, "", {}] } };
  const descriptors = Object.entries(metadata).map(([value, fields], index) => {
    const rateLimit = { unit: "YEAR", requestsPerUnit: index + 1 };
    return { key: "backend", value, rateLimit, quotaMode: true, metadata: { [value]: fields } };
  });
  assert.equal(await server.send([{ name: "quota", domain: "edge", descriptors }]), "accepted 1");
  const ask = async () => {
    const response = await service.post(requestOf("backend=a", "backend=b"));
    const { dynamicMetadata } = JSON.parse(await response.text());
    return { status: response.status, metadata: dynamicMetadata.metadata };
  };

  // Backend a has room for one request, and b for two. A response has the metadata of those that had room.
  assert.deepEqual(await ask(), { status: 200, metadata });
  assert.deepEqual(await ask(), { status: 200, metadata: { b: metadata.b } });
  assert.deepEqual(await ask(), { status: 429, metadata: undefined });
});

test("the page names the default admin port, and a timeout for Envoy above that of the policies", () => {
  assert.match(portForward!, / 8082\n$/);

  const { rateLimit, provider } = parse(helmValues!).config.envoyGateway;
  assert.equal(
    provider.kubernetes.rateLimitDeployment.container.env,
    undefined,
    "the policies follow that of Envoy",
  );

  // Tidegate lets a policy wait for its store for this share of Envoy's timeout.
  const storeShare = 0.8;
  const envoyTimeout = parseDuration("timeout", rateLimit.timeout);
  assert.ok(storeShare * envoyTimeout > parseDuration("timeout", "50ms"));
});
