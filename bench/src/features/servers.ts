// Starts the servers of the benchmark, each when a case first needs it.

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { eventually } from "tidegate-test-support/eventually";
import { freePort } from "tidegate-test-support/free-port";
import { startPostgres } from "tidegate-test-support/postgres-server";
import {
  type RedisServer,
  startRedis,
  startRedisCluster,
} from "tidegate-test-support/redis-server";
import { HERE } from "../against/checkout.ts";
import { COMMAND } from "../against/start-service.ts";
import { startProgram } from "../service/servers.ts";
import { CUSTOMERS_POLICY, customerOf, OVERRIDES, type Server, type ServerName } from "./server.ts";

/** The certificate of all servers with TLS. It is self-signed, so clients name it as their authority. */
export const CERTIFICATE = `${HERE}test/fixtures/tls/certificate.pem`;
const PRIVATE_KEY = `${HERE}test/fixtures/tls/key.pem`;
/** The most overrides that one admin request takes. */
const OVERRIDES_AT_ONCE = 1_000;

const daily = (limit: number) => [{ algorithm: "calendar-window", name: "day", limit, per: "day" }];
const CUSTOMERS = { [CUSTOMERS_POLICY]: { limits: daily(100), plans: { pro: daily(10_000) } } };

/** The servers of one checkout. */
export class Servers {
  readonly #checkout: string;
  readonly #policies: object;
  readonly #started = new Map<ServerName, Promise<Server>>();
  #cleanUps = new AsyncDisposableStack();

  /** @param policies those of the service. */
  constructor(checkout: string, policies: object) {
    this.#checkout = checkout;
    this.#policies = policies;
  }

  get(name: ServerName): Promise<Server> {
    const server = this.#started.get(name) ?? this.#start(name);
    this.#started.set(name, server);
    return server;
  }

  /** Stops all servers, so that their keys and their background work do not burden later cases. */
  async stop(): Promise<void> {
    await Promise.allSettled(this.#started.values());
    this.#started.clear();
    await this.#cleanUps.move().disposeAsync();
    this.#cleanUps = new AsyncDisposableStack();
  }

  async #start(name: ServerName): Promise<Server> {
    switch (name) {
      case "folder":
        return { url: this.#createFolder(), pids: [] };
      case "redis":
        return this.#adoptRedis([await startRedis()]);
      case "redisTls": {
        const port = await freePort();
        const files = ["--tls-cert-file", CERTIFICATE, "--tls-key-file", PRIVATE_KEY];
        const args = ["--tls-port", String(port), ...files, "--tls-auth-clients", "no"];
        return this.#adoptRedis([await startRedis({ args })], `rediss://localhost:${port}`);
      }
      case "cluster": {
        const { nodes, url } = await startRedisCluster();
        return this.#adoptRedis(nodes, url);
      }
      case "postgres": {
        const server = await startPostgres();
        this.#cleanUps.defer(() => server.stop());
        const [row] = await server.query("SELECT pg_read_file('postmaster.pid') AS lines");
        return { url: server.url, pids: [Number.parseInt(String(row!.lines), 10)] };
      }
      case "service":
        return this.#startService({ policies: this.#policies });
      case "serviceTls":
        return this.#startService({
          policies: this.#policies,
          tls: { cert: CERTIFICATE, key: PRIVATE_KEY },
        });
      case "fewOverrides":
      case "manyOverrides":
        return assignPlans(await this.#startService({ policies: CUSTOMERS }), OVERRIDES[name]);
    }
  }

  #adoptRedis(nodes: readonly RedisServer[], url = nodes[0]!.url): Server {
    for (const node of nodes) this.#cleanUps.defer(node.stop);
    return { url, pids: nodes.map(({ pid }) => pid) };
  }

  #createFolder(): string {
    const folder = mkdtempSync(join(tmpdir(), "tidegate-bench-"));
    this.#cleanUps.defer(() => rmSync(folder, { recursive: true }));
    return folder;
  }

  async #startService(configuration: { policies: object; tls?: object }): Promise<Server> {
    const folder = this.#createFolder();
    const file = join(folder, "tidegate.yaml");
    const ports = {
      http: await freePort(),
      grpc: await freePort(),
      admin: await freePort(),
      resp: await freePort(),
    };
    writeFileSync(file, JSON.stringify({ ...configuration, resp: { port: ports.resp } }));

    const token = crypto.randomUUID();
    const { pid, stop } = await startProgram(
      ports.http,
      [process.execPath, COMMAND, "serve", "--config", file],
      {
        BENCH_CHECKOUT: this.#checkout,
        TIDEGATE_HTTP_PORT: String(ports.http),
        TIDEGATE_GRPC_PORT: String(ports.grpc),
        TIDEGATE_ADMIN_PORT: String(ports.admin),
        TIDEGATE_ADMIN_TOKEN: token,
        TIDEGATE_DATA_DIRECTORY: join(folder, "data"),
      },
    );
    this.#cleanUps.defer(stop);

    const scheme = configuration.tls === undefined ? "http" : "https";
    return { url: `${scheme}://127.0.0.1:${ports.http}`, pids: [pid], ports, token, folder };
  }
}

/** Gives customers a plan through the admin API, so that each has an override and a change. */
async function assignPlans(service: Server, customers: number): Promise<Server> {
  const admin = `http://127.0.0.1:${service.ports!.admin}`;
  const headers = { authorization: `Bearer ${service.token}`, "content-type": "application/json" };
  await eventually(async () => {
    if (!(await fetch(`${service.url}/readyz`)).ok) throw new Error("the service is not ready");
  });

  for (let first = 0; first < customers; first += OVERRIDES_AT_ONCE) {
    const set = Array.from({ length: OVERRIDES_AT_ONCE }, (_, index) => ({
      key: customerOf(first + index),
      plan: "pro",
    }));
    const body = JSON.stringify({ set, author: "billing", reason: "nightly sync" });
    const url = `${admin}/admin/v1/policies/${CUSTOMERS_POLICY}/overrides`;
    const response = await fetch(url, { method: "PATCH", headers, body });
    const text = await response.text();
    if (!response.ok) throw new Error(`the service rejected the overrides: ${text}`);
  }
  return service;
}
