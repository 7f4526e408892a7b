// Starts a real Envoy on free ports of the loopback. It has one listener and two clusters: "tidegate", which it reaches
// by gRPC, and "app", a small application that this file starts too.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createServer, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import { eventually } from "tidegate-test-support/eventually";
import { freePort } from "tidegate-test-support/free-port";

export interface EnvoyOptions {
  /** The endpoints of the cluster "tidegate". */
  readonly grpcPorts: readonly number[];
  /** More settings of that cluster. */
  readonly cluster?: object;
  /** HTTP filters before the router. */
  readonly filters?: readonly object[];
  /** Default: everything goes to the cluster "app". It answers 200, with the query's parameters as headers. */
  readonly routes?: readonly object[];
  /** Port of another application for the cluster "app". */
  readonly appPort?: number;
}

export interface EnvoyProcess {
  readonly port: number;
  /** Neither URL ends with a slash. */
  readonly url: string;
  readonly adminUrl: string;
  stop(): Promise<void>;
}

/** Returns the "@type" of an extension, such as "filters.http.router.v3.Router". */
export const typed = (name: string) => ({
  "@type": `type.googleapis.com/envoy.extensions.${name}`,
});

/** Resolves when Envoy accepts requests. */
export async function startEnvoy(options: EnvoyOptions): Promise<EnvoyProcess> {
  const app = await startApplication();
  const adminPort = await freePort();
  const adminUrl = `http://127.0.0.1:${adminPort}`;
  const resources = staticResourcesOf(
    options,
    options.appPort ?? (app.address() as AddressInfo).port,
  );
  const kill = spawnEnvoy(
    JSON.stringify({ admin: loopbackAddress(adminPort), static_resources: resources }),
  );
  await eventually(async () => assert.equal((await fetch(`${adminUrl}/ready`)).status, 200));

  // Envoy has chosen the port of its listener. The list ends with it.
  const listeners = await (await fetch(`${adminUrl}/listeners`)).text();
  const port = Number(listeners.split(":").at(-1));
  const stop = async () => {
    await kill();
    app.close();
  };
  return { port, url: `http://127.0.0.1:${port}`, adminUrl, stop };
}

/** Starts an application that answers 200, with the query's parameters as headers. */
async function startApplication(): Promise<Server> {
  const app = createServer((request, response) => {
    const { searchParams } = new URL(request.url!, "http://app");
    response.writeHead(200, Object.fromEntries(searchParams)).end("ok");
  });
  // Otherwise Envoy may send a request on a connection that is being closed.
  app.keepAliveTimeout = 0;
  await once(app.listen(0, "127.0.0.1").unref(), "listening");
  return app;
}

/** Runs Envoy with a whole configuration. Returns a function that kills it. */
export function spawnEnvoy(yaml: string): () => Promise<void> {
  const args = ["--config-yaml", yaml, "--concurrency", "1", "--disable-hot-restart"];
  const envoy = spawn("envoy", [...args, "--log-level", "error"], { stdio: "inherit" });
  const exited = once(envoy, "exit");
  const kill = async () => {
    process.off("exit", kill);
    envoy.kill("SIGKILL");
    await exited;
  };
  process.on("exit", kill);
  return kill;
}

export const loopbackAddress = (port: number) => ({
  address: { socket_address: { address: "127.0.0.1", port_value: port } },
});

export const clusterOf = (name: string, ports: readonly number[]) => ({
  name,
  load_assignment: {
    cluster_name: name,
    endpoints: [{ lb_endpoints: ports.map((port) => ({ endpoint: loopbackAddress(port) })) }],
  },
});

function staticResourcesOf(options: EnvoyOptions, appPort: number): object {
  const { filters = [], routes = [{ match: { prefix: "/" }, route: { cluster: "app" } }] } =
    options;
  const connectionManager = {
    ...typed("filters.network.http_connection_manager.v3.HttpConnectionManager"),
    stat_prefix: "edge",
    use_remote_address: true,
    route_config: { virtual_hosts: [{ name: "edge", domains: ["*"], routes }] },
    http_filters: [
      ...filters,
      { name: "router", typed_config: typed("filters.http.router.v3.Router") },
    ],
  };
  // gRPC needs HTTP/2.
  const tidegateCluster = {
    ...clusterOf("tidegate", options.grpcPorts),
    typed_extension_protocol_options: {
      "envoy.extensions.upstreams.http.v3.HttpProtocolOptions": {
        ...typed("upstreams.http.v3.HttpProtocolOptions"),
        explicit_http_config: { http2_protocol_options: {} },
      },
    },
    ...options.cluster,
  };
  return {
    listeners: [
      {
        ...loopbackAddress(0),
        filter_chains: [{ filters: [{ name: "http", typed_config: connectionManager }] }],
      },
    ],
    clusters: [tidegateCluster, clusterOf("app", [appPort])],
  };
}
