// Other programs: load generators, and rate limit services with their defaults and their memory store. A measured
// server gets one core, and its load generator another.

import { execFile, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { connect } from "node:net";
import { promisify } from "node:util";
import { eventually } from "tidegate-test-support/eventually";
import { freePort } from "tidegate-test-support/free-port";

/** A running server. */
export interface Peer {
  readonly pid: number;
  readonly port: number;
  stop(): Promise<void>;
}

type ProgramName =
  "h2load" | "redis-benchmark" | "ghz" | "esbuild" | "bottleneck" | "throttlecrab" | "gubernator";

/** The programs of scripts/programs/peers.mjs: each has a path, or the reason why it is missing. */
const PROGRAMS: Partial<
  Record<ProgramName, { path?: string; problem?: string; version?: string }>
> = JSON.parse(process.env.TIDEGATE_BENCH_PEERS ?? "{}");

/** Returns the path of a program. @throws if it is missing. */
export function programOf(name: ProgramName): string {
  const { path, problem = "start the benchmark with `npm run bench`" } = PROGRAMS[name] ?? {};
  if (path === undefined) throw new Error(`${name} is missing: ${problem}`);
  return path;
}

/** Returns the names and versions of the other rate limiters. */
export function peerVersions(): string[] {
  return Object.entries(PROGRAMS).flatMap(([name, { version }]) => {
    return version === undefined ? [] : [`${name} ${version}`];
  });
}

/** Starts throttlecrab, a service in Rust, with one protocol. */
export async function startThrottlecrab(frontend: "grpc" | "http" | "redis"): Promise<Peer> {
  const port = await freePort();
  const args = [
    `--${frontend}`,
    `--${frontend}-host`,
    "127.0.0.1",
    `--${frontend}-port`,
    String(port),
  ];
  return start(port, [programOf("throttlecrab"), ...args]);
}

/** Starts gubernator, a service in Go. */
export async function startGubernator(): Promise<Peer> {
  const port = await freePort();
  return start(port, [programOf("gubernator")], {
    GUBER_GRPC_ADDRESS: `127.0.0.1:${port}`,
    GUBER_HTTP_ADDRESS: `127.0.0.1:${await freePort()}`,
    GUBER_ADVERTISE_ADDRESS: `127.0.0.1:${port}`,
    GUBER_PEER_DISCOVERY_TYPE: "none",
  });
}

/** Moves all threads of a process to the core of the servers. */
export function pinServer(pid: number): void {
  execFileSync("taskset", ["-a", "-p", "-c", cores().server, String(pid)]);
}

/** Runs a load generator on its own core. Returns its output. */
export async function generateLoad(name: ProgramName, args: readonly string[]): Promise<string> {
  const command = ["-c", cores().load, programOf(name), ...args];
  return (await promisify(execFile)("taskset", command, { timeout: 60_000 })).stdout;
}

/** Returns the first and the last core that this process may use. */
function cores(): { server: string; load: string } {
  const status = process.platform === "linux" ? readFileSync("/proc/self/status", "utf8") : "";
  const [server, ...others] = /^Cpus_allowed_list:(.*)/m.exec(status)?.[1]?.match(/\d+/g) ?? [];
  if (others.length === 0) throw new Error("this benchmark needs Linux and two cores");
  return { server: server!, load: others.at(-1)! };
}

async function start(port: number, command: readonly string[], env = {}): Promise<Peer> {
  // Pinned from its start, so that its runtime starts the threads for one core.
  const child = spawn("taskset", ["-c", cores().server, ...command], {
    env: { ...process.env, ...env },
    stdio: "ignore",
  });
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
