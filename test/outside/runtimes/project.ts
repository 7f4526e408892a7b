// A temporary npm project in which the tests of other runtimes run their programs. It has Tidegate's packed packages,
// as a user would install them, and a copy of programs/. The runtimes themselves, such as Bun and workerd, come from
// npm too.

import { execFile, spawn } from "node:child_process";
import { cpSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { eventually } from "tidegate-test-support/eventually";
import { freePort } from "tidegate-test-support/free-port";
import { packPackages, userEnvironment } from "tidegate-test-support/packed";
import type { Scope } from "tidegate-test-support/suite-scope";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { watchServer } from "./server-log.ts";

export const BUN = "bun@1.5.0";
export const WORKERD = ["workerd@1.20270101.1", "esbuild@0.28.2"];

export const project = temporaryFolder("runtimes");
/** The environment of all programs in the project. Tests add variables to it. */
export const env: NodeJS.ProcessEnv = {
  ...userEnvironment,
  DENO_DIR: join(project, ".deno"),
  DENO_NO_UPDATE_CHECK: "1",
};
/** Returns the path of an installed command. */
export const bin = (name: string) => join(project, "node_modules", ".bin", name);
/** Runs a program in the project, and returns its output. */
export const run = async (file: string, ...args: string[]) =>
  (await promisify(execFile)(file, args, { cwd: project, env })).stdout;

/** Installs the library, the client and packages of npm. Only `programs` may run install scripts. */
export async function install(programs: string[], libraries: string[]): Promise<void> {
  cpSync(new URL("programs", import.meta.url), project, { recursive: true });
  const allowScripts = Object.fromEntries(programs.map((name) => [name, true]));
  writeFileSync(join(project, "package.json"), JSON.stringify({ type: "module", allowScripts }));
  const tarballs = packPackages(project, ["tidegate", "client"]).values();
  await run(
    "npm",
    "install",
    "--prefer-offline",
    "--no-audit",
    ...tarballs,
    ...programs,
    ...libraries,
  );
}

/**
 * Starts a server, and waits until it answers. Returns `get(path, address)`, which sends it a request with the
 * client's address in Cloudflare's header. `get.url` is the URL of the server.
 */
export async function serve(scope: Scope, program: string, args: (port: number) => string[]) {
  const port = await freePort();
  const child = spawn(program, args(port), {
    cwd: project,
    env,
    stdio: ["ignore", "ignore", "pipe"],
  });
  // After SIGKILL, the processes that wrangler has started would stay.
  scope.onTestFinished(() => {
    child.kill(program === bin("wrangler") ? "SIGTERM" : "SIGKILL");
  });

  const url = `http://127.0.0.1:${port}`;
  const get = (path: string, address: string) =>
    fetch(url + path, { headers: { "cf-connecting-ip": address } });
  const started = eventually(() => get("/source", "192.0.2.0"));
  await watchServer(child, started);
  return Object.assign(get, { url });
}

/**
 * Bundles a Worker and serves it.
 * @param serviceUrl replaces SERVICE_URL in its code.
 * @param flags compatibility flags, each in double quotes, with commas between them.
 */
export async function serveWorker(scope: Scope, file: string, serviceUrl = "", flags = "") {
  await run(
    bin("esbuild"),
    file,
    "--bundle",
    "--format=esm",
    "--external:node:*",
    `--define:SERVICE_URL="${serviceUrl}"`,
    "--outfile=bundle.js",
  );

  writeWorkerdConfiguration(flags);
  return serve(scope, bin("workerd"), (port) => [
    "serve",
    "config.capnp",
    `--socket-addr=http=127.0.0.1:${port}`,
  ]);
}

/** The Worker may reach the loopback, and gets the variables of Upstash in `env` as its bindings. */
function writeWorkerdConfiguration(flags: string): void {
  const bindings = Object.keys(env)
    .filter((name) => name.startsWith("UPSTASH_"))
    .map((name) => `(name = "${name}", fromEnvironment = "${name}")`);
  writeFileSync(
    join(project, "config.capnp"),
    `using Workerd = import "/workerd/workerd.capnp";
    const config :Workerd.Config = (
      services = [
        (name = "main", worker = (
          modules = [(name = "main", esModule = embed "bundle.js")], bindings = [${bindings}],
          compatibilityDate = "2026-12-01", compatibilityFlags = [${flags}])),
        (name = "internet", network = (allow = ["local"]))],
      sockets = [(name = "http", http = (), service = "main")]);`,
  );
}
