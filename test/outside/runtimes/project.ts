// A temporary project with the packed packages and the files of programs/, and the servers that run in it.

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
export const WORKERD = ["workerd@1.20261211.1", "esbuild@0.28.2"];

export const project = temporaryFolder("runtimes");
export const env: NodeJS.ProcessEnv = {
  ...userEnvironment,
  DENO_DIR: join(project, ".deno"),
  DENO_NO_UPDATE_CHECK: "1",
};
export const bin = (name: string) => join(project, "node_modules", ".bin", name);
export const run = async (file: string, ...args: string[]) =>
  (await promisify(execFile)(file, args, { cwd: project, env })).stdout;

/** Installs the library, the client and packages of npm. Only `programs` may run install scripts. */
export async function install(programs: string[], libraries: string[]): Promise<void> {
  cpSync(new URL("programs", import.meta.url), project, { recursive: true });
  const allowScripts = Object.fromEntries(programs.map((name) => [name, true]));
  writeFileSync(join(project, "package.json"), JSON.stringify({ type: "module", allowScripts }));
  const tarballs = (await packPackages(project, ["tidegate", "client"])).values();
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

/** Starts a server. Returns a function that sends it a request from an address, and has its `url`. */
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

/** Bundles a Worker and serves it. Its bindings are the variables of Upstash in `env`. */
export async function serveWorker(scope: Scope, file: string, url = "", flags = "") {
  await run(
    bin("esbuild"),
    file,
    "--bundle",
    "--format=esm",
    "--external:node:*",
    `--define:SERVICE_URL="${url}"`,
    "--outfile=bundle.js",
  );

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

  return serve(scope, bin("workerd"), (port) => [
    "serve",
    "config.capnp",
    `--socket-addr=http=127.0.0.1:${port}`,
  ]);
}
