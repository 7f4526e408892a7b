// The parts that Envoy Gateway puts around a rate limit service: an xDS server that pushes the limits to it, the
// environment variables of its container, and a real Envoy that asks it about requests. Both connections have TLS.

import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { join, resolve } from "node:path";
import { createInterface } from "node:readline";
import type { Scope } from "tidegate-test-support/suite-scope";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";

import { startEnvoy, typed } from "./envoy-process.ts";

export const [ca, cert, key] = ["ca", "certificate", "key"].map((name) =>
  resolve(`test/fixtures/tls/nodes/${name}.pem`),
) as [string, string, string];

/** The names that Envoy Gateway gives to a listener and to a route. */
export const DOMAIN = "default/eg/http";
export const ROUTE = "httproute/default/shop/rule/0/match/0/*";

/** Builds and starts xds-server/main.go, which reads snapshots of the limits and prints the answers of clients. */
export async function startXdsServer(scope: Scope, port: number) {
  const program = join(temporaryFolder("xds"), "xds-server");
  execFileSync("go", ["build", "-o", program], { cwd: "test/outside/proxies/xds-server" });
  const args = [`127.0.0.1:${port}`, "envoy-ratelimit", ca, cert, key];
  const child = spawn(program, args, { stdio: ["pipe", "pipe", "inherit"] });
  scope.onTestFinished(() => {
    child.kill("SIGKILL");
  });

  const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
  const nextLine = async () => (await lines.next()).value ?? "the server has ended";
  assert.equal(await nextLine(), "listening");

  return {
    /** Pushes limits, or an unreadable resource for null. Resolves to the first answer, such as "accepted 1". */
    send(snapshot: object[] | null) {
      child.stdin.write(`${JSON.stringify(snapshot)}\n`);
      return nextLine();
    },
    stop: () => child.kill("SIGKILL") && once(child, "exit"),
  };
}

/** The variables of the container that Envoy Gateway v1.10 creates, but for addresses and paths. */
export const containerVariables = (xdsPort: number, redisPort: number) => ({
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

/** Returns the resources of xDS with these rules for the route. */
export function xdsResourcesOf(rules: object[]) {
  const descriptors = [{ key: ROUTE, value: ROUTE, descriptors: rules }];
  return [{ name: DOMAIN, domain: DOMAIN, descriptors }];
}

/** Returns the actions of a rule that counts each value of a header. */
export const actionsOf = (key: string, header: string) => [
  { generic_key: { descriptor_key: ROUTE, descriptor_value: ROUTE } },
  { request_headers: { descriptor_key: key, header_name: header } },
];

/** Copies the header x-limit to the metadata, as an authentication would. */
const SET_LIMIT = `function envoy_on_request(handle)
  local limit = tonumber(handle:headers():get("x-limit") or "")
  if limit then
    handle:streamInfo():dynamicMetadata():set("plan", "limit", { requests_per_unit = limit, unit = "YEAR" })
  end
end`;

/** Makes a rule use the limit that SET_LIMIT has stored. */
export const FROM_METADATA = {
  dynamic_metadata: { metadata_key: { key: "plan", path: [{ key: "limit" }] } },
};

/** Starts an Envoy that answers 500 after an error of the service, as with `failClosed`. */
export async function startGateway(scope: Scope, grpcPort: number, rateLimits: object[]) {
  const filterName = "envoy.filters.http.ratelimit";
  const filter = {
    ...typed("filters.http.ratelimit.v3.RateLimit"),
    domain: DOMAIN,
    timeout: "60s",
    failure_mode_deny: true,
    enable_x_ratelimit_headers: "DRAFT_VERSION_03",
    enable_retry_after_header: true,
    rate_limit_service: { grpc_service: { envoy_grpc: { cluster_name: "tidegate" } } },
  };
  const lua = {
    ...typed("filters.http.lua.v3.Lua"),
    default_source_code: { inline_string: SET_LIMIT },
  };
  const tls = {
    ...typed("transport_sockets.tls.v3.UpstreamTlsContext"),
    common_tls_context: {
      tls_certificates: [{ certificate_chain: { filename: cert }, private_key: { filename: key } }],
      validation_context: { trusted_ca: { filename: ca } },
      alpn_protocols: ["h2"],
    },
  };
  const perRoute = {
    ...typed("filters.http.ratelimit.v3.RateLimitPerRoute"),
    rate_limits: rateLimits,
  };
  const envoy = await startEnvoy({
    grpcPorts: [grpcPort],
    cluster: { transport_socket: { name: "envoy.transport_sockets.tls", typed_config: tls } },
    filters: [
      { name: "lua", typed_config: lua },
      { name: filterName, typed_config: filter },
    ],
    routes: [
      {
        match: { prefix: "/" },
        route: { cluster: "app" },
        typed_per_filter_config: { [filterName]: perRoute },
      },
    ],
  });
  scope.onTestFinished(envoy.stop);
  return envoy;
}
