// `npm start` and `npm test` in a fresh copy of the repository, in the order in which a newcomer runs them.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { assertServesDashboard } from "tidegate-test-support/dashboard-files";
import { eventually } from "tidegate-test-support/eventually";
import { freePort } from "tidegate-test-support/free-port";
import { userEnvironment } from "tidegate-test-support/packed";
import { allFiles, ROOT, read } from "../../tidy/repository-files.ts";

const clone = mkdtempSync(join(tmpdir(), "tidegate first start "));
const at = (path: string) => join(clone, path);
for (const path of allFiles()) cpSync(join(ROOT, path), at(path));
mkdirSync(at("node_modules/.cache/kept"), { recursive: true });

/** Makes Node pass for one that is too old, unless it is one that the scripts installed. */
const OLD_NODE = `--import=data:text/javascript,${encodeURIComponent(
  `if (process.execPath === ${JSON.stringify(process.execPath)} && /scripts/.test(process.argv[1]))
    Object.defineProperty(process.versions, "node", { value: "20.20.0" })`,
)}`;
const stops: (() => Promise<unknown>)[] = [];
after(async () => {
  await Promise.all(stops.map((stop) => stop()));
  rmSync(clone, { recursive: true });
});

function start(args: readonly string[], variables: Record<string, string> = {}) {
  const ports = { TIDEGATE_HTTP_PORT: "0", TIDEGATE_GRPC_PORT: "0", TIDEGATE_ADMIN_PORT: "0" };
  const env = { ...userEnvironment, ...ports, npm_config_prefer_offline: "true", ...variables };
  const child = spawn(process.execPath, args, { cwd: clone, env, detached: true });
  const closed = once(child, "close");
  const running = {
    output: "",
    ended: async () => ({ code: (await closed)[0], output: running.output }),
    /** Signals the whole group, as a terminal does. */
    stop(signal = "SIGINT") {
      if (child.exitCode === null && child.signalCode === null) process.kill(-child.pid!, signal);
      return closed;
    },
  };
  for (const stream of [child.stdout, child.stderr])
    stream.on("data", (data) => (running.output += data));
  stops.push(running.stop);
  return running;
}

async function serve(variables?: Record<string, string>) {
  const service = start(["scripts/start.mjs"], variables);
  await eventually(() => assert.match(service.output, /"msg":"started"/), 240_000);
  return service;
}

/** The first step of `npm test`. */
const INSTALL_ALL = [
  "-e",
  'import("./scripts/setup/packages.mjs").then((m) => m.ensurePackages())',
];
const installAll = () => start(INSTALL_ALL).ended();
const fileIds = () =>
  ["node_modules/preact/package.json", "packages/server/node_modules/commander/package.json"].map(
    (path) => statSync(at(path)).ctimeMs,
  );

test("a killed install heals; two starts at once install only the service, once, and no Node", async () => {
  const killed = start(["scripts/start.mjs"]);
  await eventually(() => assert.ok(existsSync(at("node_modules/.service/node_modules/pino"))));
  await killed.stop("SIGKILL");
  // A second service on the same database would refuse to start.
  const services = await Promise.all([serve(), serve({ TIDEGATE_DATA_DIRECTORY: at("second") })]);
  assert.deepEqual(
    services
      .map(({ output }) => output)
      .join("")
      .match(/^Installing .*/gm),
    ["Installing the packages of the service into node_modules ..."],
  );
  for (const name of ["express", "@nestjs", "@grpc", "@biomejs", "typescript", "node", ".node"])
    assert.equal(existsSync(at(`node_modules/${name}`)), false, name);
  await Promise.all(services.map((service) => service.stop()));
});

test("an old Node gets the pinned one; its service survives installs of all packages, also a killed one", async () => {
  const port = await freePort();
  const service = await serve({ NODE_OPTIONS: OLD_NODE, TIDEGATE_ADMIN_PORT: String(port) });
  const { node } = JSON.parse(read("package.json")).devDependencies;
  assert.ok(service.output.startsWith(`Installing Node ${node} `), service.output);
  const before = fileIds();
  const killed = start(INSTALL_ALL);
  await eventually(() => assert.ok(existsSync(at("node_modules/koa"))), 240_000);
  await killed.stop("SIGKILL");
  const { code, output } = await installAll();
  assert.equal(code, 0, output);
  assert.match(output, /^ {2}\d+ s: \d+ of \d+ packages$/m);
  assert.deepEqual(fileIds(), before, "the packages of the service were left alone");
  for (const path of ["express", "typescript", "node/bin/node", ".cache/kept"])
    assert.ok(existsSync(at(`node_modules/${path}`)), path);
  await assertServesDashboard(port);
  await service.stop();
});

test("after that, neither command installs or removes anything", async () => {
  const service = await serve({ NODE_OPTIONS: OLD_NODE });
  await service.stop();
  assert.doesNotMatch(service.output, /Installing/);
  assert.deepEqual(await installAll(), { code: 0, output: "" });
  for (const path of ["package.json", "package-lock.json"])
    assert.equal(readFileSync(at(path), "utf8"), read(path));
});

test("a package that the lock file lacks is an error", async () => {
  const manifest = JSON.parse(read("package.json"));
  manifest.devDependencies["is-number"] = "7.0.0";
  writeFileSync(at("package.json"), JSON.stringify(manifest));
  rmSync(at("node_modules/koa"), { recursive: true });
  const { code, output } = await installAll();
  assert.equal(code, 1);
  assert.match(output, /package\.json asks for other packages than package-lock\.json has/);
});
