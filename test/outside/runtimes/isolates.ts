// Runs a Worker with Durable Objects in the real workerd.

import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { eventually } from "tidegate-test-support/eventually";
import { freePort } from "tidegate-test-support/free-port";
import { read } from "../../tidy/repository-files.ts";
import { bin, project, run } from "./project.ts";
import { watchServer } from "./server-log.ts";

export const wrangler = JSON.parse(read("examples/cloudflare/wrangler.json"));
const [{ name: BINDING, class_name: CLASS }] = wrangler.durable_objects.bindings;
let served = 0;
const running = new Set<ChildProcess>();
process.on("exit", () => {
  for (const child of running) child.kill("SIGKILL");
});

/** Returns the configuration of workerd for the bundle NAME.js: an isolate on each port. The first has the objects. */
function configurationOf(name: string, ports: readonly number[], flags: string): string {
  const hasSql = wrangler.migrations[0].new_sqlite_classes.includes(CLASS);
  const objects = `durableObjectNamespaces = [(className = "${CLASS}", uniqueKey = "a", enableSql = ${hasSql})],
    durableObjectStorage = (localDisk = "disk"),`;
  const workers = ports.map(
    (_, at) => `(name = "w${at}", worker = (${at === 0 ? objects : ""}
      modules = [(name = "main", esModule = embed "${name}.js")], compatibilityFlags = [${flags}],
      compatibilityDate = "${wrangler.compatibility_date}",
      bindings = [(name = "${BINDING}", durableObjectNamespace = (className = "${CLASS}", serviceName = "w0"))]))`,
  );
  const sockets = ports.map(
    (port, at) => `(name = "s${at}", address = "127.0.0.1:${port}", http = (), service = "w${at}")`,
  );
  return `using Workerd = import "/workerd/workerd.capnp";
    const config :Workerd.Config = (sockets = [${sockets}],
      services = [${workers}, (name = "disk", disk = (path = "${name}", writable = true))]);`;
}

/** Serves a Worker in several isolates, as the example's wrangler file says. Each has one of the `urls`. */
export async function serveIsolates(file: string, count: number, flags = "") {
  const name = `isolates-${++served}`;
  const options = ["--bundle", "--format=esm", "--external:cloudflare:*", `--outfile=${name}.js`];
  await run(bin("esbuild"), file, ...options);
  mkdirSync(join(project, name));

  const ports = await Promise.all(Array.from({ length: count }, freePort));
  writeFileSync(join(project, `${name}.capnp`), configurationOf(name, ports, flags));
  const urls = ports.map((port) => `http://127.0.0.1:${port}`);

  let child: ChildProcess;
  async function start(): Promise<void> {
    child = spawn(bin("workerd"), ["serve", `${name}.capnp`], {
      cwd: project,
      stdio: ["ignore", "ignore", "pipe"],
    });
    running.add(child);
    const started = eventually(
      () => fetch(urls[0]!, { headers: { "cf-connecting-ip": "192.0.2.0" } }),
      20_000,
    );
    await watchServer(child, started);
  }

  /** `start` finds the data of the objects again. */
  async function kill(): Promise<void> {
    const wasRunning = running.delete(child);
    if (!wasRunning) return;

    const isSignalled = child.kill("SIGKILL");
    if (isSignalled) await once(child, "exit");
  }

  await start();
  return { urls, start, kill, signal: (signal: NodeJS.Signals) => child.kill(signal) };
}
