// Runs a Worker with Durable Objects in the real workerd. One process serves the same bundle in several isolates, each
// on a port of its own, as Cloudflare would on several machines. All of them reach the same objects, which save their
// data on disk.

import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { eventually } from "tidegate-test-support/eventually";
import { freePort } from "tidegate-test-support/free-port";
import { read } from "../../tidy/repository-files.ts";
import { bin, project, run } from "./project.ts";
import { watchServer } from "./server-log.ts";

/** The example's settings, from which the tests take the binding, the class and the compatibility date. */
export const wrangler = JSON.parse(read("examples/cloudflare/wrangler.json"));
const [{ name: BINDING, class_name: CLASS }] = wrangler.durable_objects.bindings;

/** Numbers the files of each call of `serveIsolates`. */
let served = 0;
const running = new Set<ChildProcess>();
process.on("exit", () => {
  for (const child of running) child.kill("SIGKILL");
});

/**
 * Returns workerd's configuration, in Cap'n Proto, for the bundle NAME.js. Each port gets a socket and a Worker.
 * The first Worker, w0, hosts the objects, and all bindings point to it.
 */
function configurationOf(name: string, ports: readonly number[], flags: string): string {
  const hasSql = wrangler.migrations[0].new_sqlite_classes.includes(CLASS);
  const objects = `durableObjectNamespaces = [(className = "${CLASS}", uniqueKey = "a", enableSql = ${hasSql})],
    durableObjectStorage = (localDisk = "disk"),`;
  const workers = ports.map(
    (_, index) => `(name = "w${index}", worker = (${index === 0 ? objects : ""}
      modules = [(name = "main", esModule = embed "${name}.js")], compatibilityFlags = [${flags}],
      compatibilityDate = "${wrangler.compatibility_date}",
      bindings = [(name = "${BINDING}", durableObjectNamespace = (className = "${CLASS}", serviceName = "w0"))]))`,
  );
  const sockets = ports.map(
    (port, index) =>
      `(name = "s${index}", address = "127.0.0.1:${port}", http = (), service = "w${index}")`,
  );
  return `using Workerd = import "/workerd/workerd.capnp";
    const config :Workerd.Config = (sockets = [${sockets.join()}],
      services = [${workers.join()}, (name = "disk", disk = (path = "${name}", writable = true))]);`;
}

/**
 * Bundles a Worker, and serves it in `count` isolates. Each has one of the `urls`.
 * @param flags compatibility flags, each in double quotes, with commas between them.
 */
export async function serveIsolates(file: string, count: number, flags = "") {
  const name = `isolates-${++served}`;
  const options = ["--bundle", "--format=esm", "--external:cloudflare:*", `--outfile=${name}.js`];
  /** The next `start` serves this Worker, whose objects find the data of the previous one. */
  const bundle = (worker: string) => run(bin("esbuild"), worker, ...options);
  await bundle(file);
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

  /** Kills the process. The objects keep their data for the next `start`. */
  async function kill(): Promise<void> {
    const wasRunning = running.delete(child);
    if (!wasRunning) return;

    const isSignalled = child.kill("SIGKILL");
    if (isSignalled) await once(child, "exit");
  }

  await start();
  return { urls, bundle, start, kill, signal: (signal: NodeJS.Signals) => child.kill(signal) };
}
