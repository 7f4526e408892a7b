// The paths of other programs, and their cores. A server that is measured at full load gets one core, and its load
// generator another.

import { execFile, execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { promisify } from "node:util";

type ProgramName =
  | "h2load"
  | "redis-benchmark"
  | "ghz"
  | "esbuild"
  | "bottleneck"
  | "hono-rate-limiter"
  | "rate-limit-redis"
  | "@upstash/redis"
  | "@upstash/ratelimit"
  | "throttlecrab"
  | "gubernator"
  | "envoyproxy/ratelimit";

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

/** Returns a command that runs on the core of the servers from its start, so that it has the threads for one core. */
export function onServerCore(command: readonly string[]): string[] {
  return ["taskset", "-c", cores().server, ...command];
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
