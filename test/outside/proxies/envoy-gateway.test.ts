// Tidegate as Envoy Gateway runs it: between a real Envoy and an xDS server of go-control-plane, both with TLS.

import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { join, resolve } from "node:path";
import { createInterface } from "node:readline";
import { type TestContext, test } from "node:test";
import { parse } from "yaml";
import { startRatelimit } from "../../../packages/server/test/cli/ratelimit-support.ts";
import { requestOf, writeFiles } from "../../../packages/server/test/doors/envoy/support.ts";
import { codeBlocks } from "../../support/code-blocks.ts";
import { eventually } from "../../support/eventually.ts";
import { freePort } from "../../support/free-port.ts";
import { startRedis } from "../../support/redis-server.ts";
import { startTidegate } from "../../support/tidegate-process.ts";
import { read } from "../../tidy/repository-files.ts";
import { startEnvoy, typed } from "./envoy-process.ts";

const PAGE = "docs/envoy-gateway.md";
const [values, policy, forward, settings] = codeBlocks(PAGE).map(({ code }) => code);
const [ca, cert, key] = ["ca", "certificate", "key"].map((name) =>
  resolve(`test/fixtures/tls/nodes/${name}.pem`),
) as [string, string, string];

const DOMAIN = "default/eg/http";
const ROUTE = "httproute/default/shop/rule/0/match/0/*";
const [{ clientSelectors, limit }] = parse(policy!).spec.rateLimit.global.rules;
const HEADER: string = clientSelectors[0].headers[0].name;

/** The limits of the page's policy. Their window is a year, so that it does not end during the test. */
function limitsOf(requests: number, more: object[] = []) {
  const rule = { key: "rule-0-match-0", rateLimit: { unit: "YEAR", requestsPerUnit: requests } };
  const descriptors = [{ key: ROUTE, value: ROUTE, descriptors: [rule, ...more] }];
  return [{ name: DOMAIN, domain: DOMAIN, descriptors }];
}

async function startXdsServer(context: TestContext, port: number) {
  const program = join(writeFiles(context, {}), "xds-server");
  execFileSync("go", ["build", "-o", program], { cwd: "test/outside/proxies/xds-server" });
  const args = [`127.0.0.1:${port}`, "envoy-ratelimit", ca, cert, key];
  const child = spawn(program, args, { stdio: ["pipe", "pipe", "inherit"] });
  context.after(() => child.kill("SIGKILL"));
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
  const next = async () => (await lines.next()).value ?? "the server has ended";
  assert.equal(await next(), "listening");
  return {
    next,
    /** Resolves to the answer of the first client. */
    send(snapshot: object[] | null) {
      child.stdin.write(`${JSON.stringify(snapshot)}\n`);
      return next();
    },
    stop: () => child.kill("SIGKILL") && once(child, "exit"),
  };
}

/** The variables of the container that Envoy Gateway v1.10 creates, but for addresses and paths. */
const variablesOf = (xdsPort: number, redisPort: number) => ({
  RUNTIME_IGNOREDOTFILES: "true",
  RUNTIME_WATCH_ROOT: "false",
  LOG_LEVEL: "info",
  USE_STATSD: "false",
  CONFIG_TYPE: "GRPC_XDS_SOTW",
  CONFIG_GRPC_XDS_SERVER_URL: `127.0.0.1:${xdsPort}`,
  CONFIG_GRPC_XDS_NODE_ID: "envoy-ratelimit",
  GRPC_SERVER_USE_TLS: "true",
  GRPC_SERVER_TLS_CERT: cert,
  GRPC_SERVER_TLS_KEY: key,
  GRPC_SERVER_TLS_CA_CERT: ca,
  CONFIG_GRPC_XDS_SERVER_USE_TLS: "true",
  CONFIG_GRPC_XDS_CLIENT_TLS_CERT: cert,
  CONFIG_GRPC_XDS_CLIENT_TLS_KEY: key,
  CONFIG_GRPC_XDS_SERVER_TLS_CACERT: ca,
  FORCE_START_WITHOUT_INITIAL_CONFIG: "true",
  REDIS_SOCKET_TYPE: "tcp",
  REDIS_URL: `127.0.0.1:${redisPort}`,
  PROMETHEUS_MAPPER_YAML: "/etc/statsd-exporter/conf.yaml",
});

/** An Envoy that answers 500 after an error of the service. Returns a function that sends requests of one user. */
async function startGateway(context: TestContext, grpcPort: number) {
  const filter = {
    ...typed("filters.http.ratelimit.v3.RateLimit"),
    domain: DOMAIN,
    timeout: "60s",
    failure_mode_deny: true,
    rate_limit_service: { grpc_service: { envoy_grpc: { cluster_name: "tidegate" } } },
  };
  const actions = [
    { generic_key: { descriptor_key: ROUTE, descriptor_value: ROUTE } },
    { request_headers: { descriptor_key: "rule-0-match-0", header_name: HEADER } },
  ];
  const tls = {
    ...typed("transport_sockets.tls.v3.UpstreamTlsContext"),
    common_tls_context: {
      tls_certificates: [{ certificate_chain: { filename: cert }, private_key: { filename: key } }],
      validation_context: { trusted_ca: { filename: ca } },
    },
  };
  const envoy = await startEnvoy({
    grpcPorts: [grpcPort],
    cluster: { transport_socket: { name: "envoy.transport_sockets.tls", typed_config: tls } },
    filters: [{ name: "envoy.filters.http.ratelimit", typed_config: filter }],
    routes: [{ match: { prefix: "/" }, route: { cluster: "app", rate_limits: [{ actions }] } }],
  });
  context.after(envoy.stop);
  return async (user: string, times = 1) => {
    const statuses: number[] = [];
    while (statuses.length < times)
      statuses.push((await fetch(envoy.url, { headers: { [HEADER]: user } })).status);
    return statuses.join();
  };
}

test("the command of the image follows Envoy Gateway", async (t) => {
  const [redis, port] = [await startRedis(), await freePort()];
  t.after(() => redis.stop());
  const service = await startRatelimit(t, "", variablesOf(port, redis.port));
  const send = await startGateway(t, service.addresses.grpc.port);
  const logs = (pattern: RegExp) => eventually(() => assert.match(service.stderr(), pattern));

  await logs(/No limit of xDS is enforced: cannot get limits .*ECONNREFUSED/);
  assert.doesNotMatch(service.stderr(), /not supported|has no effect/);
  assert.equal(await send("ann", 4), "200,200,200,200");

  const first = await startXdsServer(t, port);
  const wrong = { key: "rule-1-match-0", rateLimit: { requestsPerUnit: 1 } };
  assert.equal(await first.send(limitsOf(limit.requests, [wrong])), "accepted 1");
  await logs(/is skipped: .*rule-1-match-0: rate_limit must have either a unit/);
  assert.deepEqual([await send("ann", 4), await send("bob")], ["200,200,200,429", "200"]);
  const labels = `domain="${DOMAIN}",key1="${ROUTE}_${ROUTE}",key2="rule-0-match-0"`;
  assert.equal((await service.counts())[`over_limit{${labels}}`], 1);
  const name = /`(default-eg-http\S+)`/.exec(read(PAGE))![1]!;
  const status = await (await fetch(`${service.url("admin")}/admin/v1/status`)).text();
  assert.match(status, new RegExp(`"${name}[\\da-f]{8}".*"key":"ann"`));

  assert.match(await first.send(null), /^rejected /);
  await first.stop();
  await logs(/The last limits of xDS stay, and may be stale: cannot get limits/);
  assert.deepEqual([await send("ann"), await service.health()], ["429", 200]);

  // The same version as before the restart, with another limit.
  const second = await startXdsServer(t, port);
  assert.equal(await second.send(limitsOf(limit.requests + 1)), "accepted 1");
  assert.equal(await send("ann", 2), "200,429");
  assert.equal(await second.send([]), "accepted 2");
  assert.equal(await send("ann"), "200");

  assert.equal(await second.send(limitsOf(9)), "accepted 3");
  await redis.stop();
  assert.deepEqual([await send("eve"), await service.health()], ["500", 200]);
  service.child.kill("SIGTERM");
  assert.deepEqual(await once(service.child, "exit"), [0, null]);
});

test("the settings of the page work, and need their certificates", async (t) => {
  const port = await freePort();
  const server = await startXdsServer(t, port);
  const { envoy } = parse(settings!);
  const serve = async (xds: object) => {
    const url = `https://127.0.0.1:${port}`;
    const own = { ...envoy, xds: { ...envoy.xds, url, ca, cert, key, ...xds } };
    const service = await startTidegate(JSON.stringify({ envoy: own }));
    t.after(service.stop);
    return async () =>
      (await fetch(`http://127.0.0.1:${service.adminPort}/admin/v1/status`)).text();
  };
  for (const [xds, expected] of [
    [{ cert: undefined, key: undefined }, /No limit of xDS is enforced: cannot get limits/],
    [{ ca: undefined }, /cannot get limits .*certificate/],
    [{ serverName: "other.test" }, /cannot get limits .*other\.test/],
  ] as const) {
    const status = await serve(xds);
    await eventually(async () => assert.match(await status(), expected));
  }
  const status = await serve({ serverName: "node.tidegate.test" });
  assert.equal(await server.send(limitsOf(1)), "accepted 1");
  await eventually(async () => assert.match(await status(), /shop-r0m0/));
});

test("quotas and metadata of xDS work as those of a file", async (t) => {
  const port = await freePort();
  const server = await startXdsServer(t, port);
  const { REDIS_URL, ...variables } = variablesOf(port, 0);
  const service = await startRatelimit(t, "", { ...variables, RESPONSE_DYNAMIC_METADATA: "true" });
  const metadata = { a: { weight: 0.5 }, b: { tags: [0, false, null, "", {}] } };
  const descriptors = Object.entries(metadata).map(([value, own], index) => {
    const rateLimit = { unit: "YEAR", requestsPerUnit: index + 1 };
    return { key: "backend", value, rateLimit, quotaMode: true, metadata: { [value]: own } };
  });
  assert.equal(await server.send([{ name: "quota", domain: "edge", descriptors }]), "accepted 1");
  const ask = async () => {
    const response = await service.post(requestOf("backend=a", "backend=b"));
    return [response.status, JSON.parse(await response.text()).dynamicMetadata.metadata];
  };
  assert.deepEqual(await ask(), [200, metadata]);
  assert.deepEqual(await ask(), [200, { b: metadata.b }]);
  assert.deepEqual(await ask(), [429, undefined]);
});

test("the page names the default admin port, and a timeout above the deadline", () => {
  assert.match(forward!, / 8082\n$/);
  assert.ok(Number.parseInt(parse(values!).config.envoyGateway.rateLimit.timeout, 10) > 50);
});
