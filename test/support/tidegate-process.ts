// Starts `tidegate serve` of this repository as a process, on free ports of the loopback, and stops it by its id.

import { type ChildProcess, spawn } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { eventually } from "./eventually.ts";
import { freePort } from "./free-port.ts";
import { inheritTimeouts } from "./timeouts.ts";

/** File of the `tidegate` command that runs the sources, for Node. */
export const SOURCE_COMMAND = fileURLToPath(
  new URL("../../packages/server/bin/tidegate.js", import.meta.url),
);
/** The command that tests start. A test run that has built the packages sets the variable to the bundled command. */
export const TIDEGATE_COMMAND = process.env.TIDEGATE_TEST_COMMAND ?? SOURCE_COMMAND;

/** A running service process that is ready. */
export interface TidegateProcess {
  readonly pid: number;
  readonly httpPort: number;
  readonly grpcPort: number;
  readonly adminPort: number;
  /** Path of its configuration file. */
  readonly file: string;
  /** Milliseconds from the start of the process to the first 200 of /readyz. */
  readonly readyMs: number;
  /** Its standard error so far. */
  log(): string;
  /** Kills it. */
  stop(): Promise<void>;
  /** Asks it to stop, and resolves when it has ended. */
  drain(): Promise<void>;
}

const DEFAULT_POLL_MS = 20;
/** In a soak beside other work, a process shares the processor with dozens of others while it loads its sources. */
const START_TIMEOUT_MS = 300_000;

const running = new Set<ChildProcess>();
process.on("exit", () => {
  for (const child of running) child.kill("SIGKILL");
});

/**
 * Starts a service with the configuration `yaml`. Resolves when it is ready, which is polled every `pollMs`.
 * @param command the `tidegate` command to run; by default that of this repository.
 * @param nodeOptions options of Node, such as `--cpu-prof`.
 */
export async function startTidegate(
  yaml: string,
  pollMs = DEFAULT_POLL_MS,
  command = TIDEGATE_COMMAND,
  nodeOptions: readonly string[] = [],
): Promise<TidegateProcess> {
  for (let tried = 1; ; tried += 1) {
    try {
      return await startOnce(yaml, pollMs, [...nodeOptions, command, "serve"]);
    } catch (error) {
      // Another test may have taken the free port by now.
      const isPortTaken = String(error).includes("another program already listens there");
      if (tried === 3 || !isPortTaken) throw error;
    }
  }
}

/**
 * Starts a service in the place of one that has ended: on the same HTTP port.
 * @param command the arguments of Node: its options, and the `tidegate` command.
 */
export function restartTidegate(
  yaml: string,
  httpPort: number,
  command: readonly string[] = [TIDEGATE_COMMAND],
): Promise<TidegateProcess> {
  return startOnce(yaml, DEFAULT_POLL_MS, [...command, "serve"], { httpPort });
}

/** Stops a service gracefully, and starts another on the same HTTP and gRPC ports. */
export async function replaceTidegate(
  service: TidegateProcess,
  yaml: string,
): Promise<TidegateProcess> {
  await service.drain();
  return startOnce(yaml, DEFAULT_POLL_MS, [TIDEGATE_COMMAND, "serve"], service);
}

/** Starts `tidegate dashboard`, which opens only the admin port. */
export function startDashboard(
  yaml: string,
  nodeOptions: readonly string[],
): Promise<TidegateProcess> {
  return startOnce(yaml, DEFAULT_POLL_MS, [...nodeOptions, TIDEGATE_COMMAND, "dashboard"]);
}

async function startOnce(
  yaml: string,
  pollMs: number,
  command: readonly string[],
  ports: { httpPort?: number; grpcPort?: number } = {},
): Promise<TidegateProcess> {
  const directory = mkdtempSync(join(tmpdir(), "tidegate-service-"));
  const file = join(directory, "tidegate.yaml");
  writeFileSync(file, yaml);

  const httpPort = ports.httpPort ?? (await freePort());
  const grpcPort = ports.grpcPort ?? (await freePort());
  const adminPort = await freePort();

  const startedMs = performance.now();
  const child = spawn(process.execPath, [...inheritTimeouts(), ...command, "--config", file], {
    stdio: ["ignore", "ignore", "pipe"],
    env: {
      ...process.env,
      TIDEGATE_HTTP_PORT: String(httpPort),
      TIDEGATE_GRPC_PORT: String(grpcPort),
      TIDEGATE_ADMIN_PORT: String(adminPort),
    },
  });
  running.add(child);
  let log = "";
  child.stderr.on("data", (data) => {
    log += data;
  });

  const exited = new Promise<void>((resolve) => child.once("exit", () => resolve())).then(() => {
    running.delete(child);
    rmSync(directory, { recursive: true, force: true });
  });
  const stop = () => {
    child.kill("SIGKILL");
    return exited;
  };
  const drain = () => {
    child.kill("SIGTERM");
    return exited;
  };

  const probedPort = command.at(-1) === "dashboard" ? adminPort : httpPort;
  /** Throws while the service starts. Returns false if it has ended. */
  const probe = async () => {
    const ready = await isReady(probedPort);
    if (!ready && running.has(child)) throw new Error(`tidegate is not ready: ${log}`);
    return ready;
  };
  const ready = await eventually(probe, START_TIMEOUT_MS, pollMs).catch(async (error: unknown) => {
    await stop();
    throw error;
  });
  if (!ready) throw new Error(`tidegate ended: ${log}`);

  const readyMs = performance.now() - startedMs;
  return {
    pid: child.pid!,
    httpPort,
    grpcPort,
    adminPort,
    file,
    readyMs,
    log: () => log,
    stop,
    drain,
  };
}

async function isReady(port: number): Promise<boolean> {
  try {
    return (await fetch(`http://127.0.0.1:${port}/readyz`)).status === 200;
  } catch {
    return false;
  }
}
