// Starts the measured servers: Tidegate's service, and other rate limit services with their defaults.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { eventually } from "tidegate-test-support/eventually";
import { freePort } from "tidegate-test-support/free-port";
import type { RedisServer } from "tidegate-test-support/redis-server";
import type { TidegateProcess } from "tidegate-test-support/tidegate-process";
import { AMPLE, SCARCE, tokenBucketOf } from "./limits.ts";
import { onServerCore, programOf } from "./peers.ts";

/** A running server. */
export interface Server {
  readonly pid: number;
  /** Returns how many checks it has allowed by its limits so far. Errors and answers that failed open do not count. */
  countAllowed(): Promise<number>;
  stop(): Promise<void>;
}

/** Tidegate's service. */
export type Service = Server & TidegateProcess;

/** Another rate limit service. */
export interface Peer extends Server {
  readonly port: number;
}

/** Returns our service's configuration. Each limit has a policy, an endpoint and a descriptor of its name. */
export function configurationOf(redis?: RedisServer): string {
  const limits = [AMPLE, SCARCE, { ...AMPLE, name: "second" }, { ...AMPLE, name: "third" }];
  // With the default timeout, a moment in which the machine is busy would look like an outage of Redis.
  const options = redis ? { timeout: "1s" } : {};
  const policies = limits.map((limit) => [
    limit.name,
    { limits: [tokenBucketOf(limit)], ...options },
  ]);
  const endpoints = limits.map(({ name }) => [name, { policy: name, key: "ip" }]);
  const descriptors = limits.map(({ name }) => ({ key: name, policy: name }));
  return `
store: ${redis?.url ?? "memory"}
policies: ${JSON.stringify(Object.fromEntries(policies))}
forwardAuth: ${JSON.stringify(Object.fromEntries(endpoints))}
envoy: { domains: { edge: { descriptors: ${JSON.stringify(descriptors)} } } }
`;
}

export function asService(service: TidegateProcess): Service {
  const allowed = /^rate_limiter_request_total\{.*allowed="true",source="(local|store)"/;
  return { ...service, countAllowed: () => sumMetric(service.adminPort, allowed) };
}

/** Starts throttlecrab, a service in Rust, on one core. The port is that of the given protocol. */
export async function startThrottlecrab(frontend: "grpc" | "http" | "redis"): Promise<Peer> {
  // HTTP is always on, because it serves the metrics.
  const ports = { http: await freePort(), [frontend]: await freePort() };
  const args = Object.entries(ports).flatMap(([name, port]) => {
    return [`--${name}`, `--${name}-host=127.0.0.1`, `--${name}-port=${port}`];
  });
  const peer = await startProgram(
    ports[frontend]!,
    onServerCore([programOf("throttlecrab"), ...args]),
  );
  return { ...peer, countAllowed: () => sumMetric(ports.http, /^throttlecrab_requests_allowed /) };
}

/** Starts gubernator, a service in Go, on one core. */
export async function startGubernator(): Promise<Peer> {
  const [port, httpPort, memberPort] = [await freePort(), await freePort(), await freePort()];
  const peer = await startProgram(port, onServerCore([programOf("gubernator")]), {
    GUBER_GRPC_ADDRESS: `127.0.0.1:${port}`,
    GUBER_HTTP_ADDRESS: `127.0.0.1:${httpPort}`,
    GUBER_ADVERTISE_ADDRESS: `127.0.0.1:${port}`,
    // The node is the only member of its cluster. With the type "none", no node would own a key, and each check would
    // get an error inside a normal response.
    GUBER_PEER_DISCOVERY_TYPE: "member-list",
    GUBER_MEMBERLIST_ADDRESS: `127.0.0.1:${memberPort}`,
    GUBER_MEMBERLIST_BIND_ADDRESS: `127.0.0.1:${memberPort}`,
    GUBER_MEMBERLIST_KNOWN_NODES: `127.0.0.1:${memberPort}`,
  });
  const countAllowed = async () => {
    const decided = await sumMetric(httpPort, /^gubernator_getratelimit_counter/);
    return decided - (await sumMetric(httpPort, /^gubernator_(over_limit|check_error)_counter/));
  };
  // It opens its HTTP port last, after it has joined the cluster.
  await eventually(countAllowed);
  return { ...peer, countAllowed };
}

/** Starts envoyproxy/ratelimit, a service in Go. No other server may use its Redis. */
export async function startEnvoyRatelimit(
  redis: RedisServer,
  { isPinned }: { readonly isPinned: boolean },
): Promise<Peer> {
  const root = mkdtempSync(join(tmpdir(), "tidegate-ratelimit-"));
  const descriptors = [
    { key: AMPLE.name, rate_limit: { unit: "second", requests_per_unit: AMPLE.units } },
    { key: SCARCE.name, rate_limit: { unit: "hour", requests_per_unit: SCARCE.units } },
  ];
  mkdirSync(join(root, "ratelimit/config"), { recursive: true });
  const rules = JSON.stringify({ domain: "edge", descriptors });
  writeFileSync(join(root, "ratelimit/config/edge.yaml"), rules);

  const port = await freePort();
  const command = [programOf("envoyproxy/ratelimit")];
  const peer = await startProgram(port, isPinned ? onServerCore(command) : command, {
    RUNTIME_ROOT: root,
    RUNTIME_SUBDIRECTORY: "ratelimit",
    RUNTIME_WATCH_ROOT: "false",
    REDIS_SOCKET_TYPE: "tcp",
    REDIS_URL: `127.0.0.1:${redis.port}`,
    // By default, it needs a statsd server.
    DISABLE_STATS: "true",
    GRPC_HOST: "127.0.0.1",
    GRPC_PORT: String(port),
    HOST: "127.0.0.1",
    PORT: String(await freePort()),
    DEBUG_HOST: "127.0.0.1",
    DEBUG_PORT: String(await freePort()),
  });
  return {
    ...peer,
    // It sends one INCRBY for each check, and no timed check reaches its limit.
    async countAllowed() {
      const stats = await redis.client.info("commandstats");
      const [, calls = 0, failed = 0] =
        /^cmdstat_incrby:calls=(\d+).*failed_calls=(\d+)/m.exec(stats) ?? [];
      return Number(calls) - Number(failed);
    },
    stop: () => peer.stop().finally(() => rmSync(root, { recursive: true })),
  };
}

/** Returns the sum of the Prometheus series whose lines match. */
export async function sumMetric(port: number, series: RegExp): Promise<number> {
  const text = await (await fetch(`http://127.0.0.1:${port}/metrics`)).text();
  const lines = text.split("\n").filter((line) => series.test(line));
  return lines.reduce((sum, line) => sum + Number(line.split(" ").at(-1)), 0);
}

/** Starts a program, and resolves when it accepts connections on `port`. */
export async function startProgram(port: number, [program, ...args]: readonly string[], env = {}) {
  const child = spawn(program!, args, { env: { ...process.env, ...env }, stdio: "ignore" });
  const kill = () => child.kill("SIGKILL");
  process.on("exit", kill);
  const ended = once(child, "exit").then(() => void process.off("exit", kill));
  await eventually(async () => {
    const socket = connect(port, "127.0.0.1");
    await once(socket, "connect").finally(() => socket.destroy());
  });
  const stop = () => {
    kill();
    return ended;
  };
  return { pid: child.pid!, port, stop };
}
