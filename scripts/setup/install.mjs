// `node install.mjs DIRECTORY all|service`: installs packages of package-lock.json, and shows the progress. Packages
// that are installed stay in place, because a service may be running on them. So does node_modules/.cache.

import { spawn } from "node:child_process";
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  renameSync,
  rmSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import { basename, dirname, join, relative } from "node:path";
import { takeMarker } from "./marker.mjs";
import { whenOrphaned } from "./orphaned.mjs";
import {
  INSTALLING,
  isRecorded,
  mayBeAbsent,
  RECORD,
  readLock,
  readPackages,
  root,
} from "./packages.mjs";
import { findNode, NODE_FILE, pinnedVersion, SERVICE_NODE } from "./pinned-node.mjs";
import { serviceEntries } from "./service-packages.mjs";

const TICK_MS = 200;
const LOG_EVERY_MS = 2_000;

const [directory, scope] = process.argv.slice(2);
const modules = join(directory, "node_modules");
/** A project with only the packages of the service. */
const staging = join(modules, ".service");
const children = new Set();
let turn;

for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, () => process.exit(130));
whenOrphaned(() => process.exit(130));
// npm would finish all downloads after another signal. The next install starts afresh anyway.
process.on("exit", () => {
  for (const child of children) child.kill("SIGKILL");
});

try {
  await install();
} catch (error) {
  console.error(
    [
      `\nThe packages could not be installed: ${error.message}`,
      "An install needs the package registry (npm ping), room on the disk, and a package-lock.json that fits",
      `package.json. For details, run \`npm install\` in ${directory}.`,
    ].join("\n"),
  );
  process.exit(1);
}

async function install() {
  const lock = readLock(directory);
  if (lock === undefined) throw new Error("package-lock.json is missing, or is no JSON.");
  await takeTurn(lock);
  // A clone that had all packages gets all of them again.
  const recorded = readPackages(join(directory, RECORD)) ?? {};
  const isAll = scope === "all" || Object.values(recorded).some((entry) => entry.dev);
  const wanted = isAll ? lock : serviceEntries(lock);
  const jobs = [];
  if (!isRecorded(directory, wanted)) jobs.push(isAll ? installAll(lock) : installService(wanted));
  // The package "node" brings the pinned Node with all packages, unless its script may not run.
  if (scope === "service" && !(isAll && jobs.length > 0) && findNode() === undefined)
    jobs.push(installNode());
  if (jobs.length > 0) await showProgress(jobs);
  turn.release();
}

/** Waits for an install in another terminal, and removes the remains of an interrupted one. */
async function takeTurn(lock) {
  mkdirSync(modules, { recursive: true });
  turn = await takeMarker(join(directory, INSTALLING), () =>
    console.error("Waiting for another install in this directory ..."),
  );
  if (turn.wasInterrupted && directory !== root) removePackages(lock);
  else if (turn.wasInterrupted) removeRemains(lock);
}

/** Keeps the packages of the service if an earlier install finished them: npm writes its record last. */
function removeRemains(lock) {
  const service = serviceEntries(lock);
  if (!isRecorded(directory, service)) return removePackages(lock);
  for (const path of Object.keys(lock))
    if (path.includes("node_modules/") && !(path in service)) remove(join(directory, path));
  const recorded = Object.entries(readPackages(join(directory, RECORD)));
  const packages = Object.fromEntries(recorded.filter(([path]) => path in service));
  write(join(directory, RECORD), { lockfileVersion: 3, packages });
}

function removePackages(entries) {
  for (const path of workspacesOf(entries)) remove(join(directory, path, "node_modules"));
  const kept = [".cache", basename(SERVICE_NODE)];
  for (const name of readdirSync(modules))
    if (!kept.includes(name) && !name.startsWith(basename(INSTALLING))) remove(join(modules, name));
}

function workspacesOf(entries) {
  return Object.keys(entries).filter((path) => path !== "" && !path.includes("node_modules/"));
}

/** Adds the missing packages. `npm ci` would first empty node_modules. */
function installAll(lock) {
  // npm unpacks everything again if its record is older than a directory, such as that of a workspace.
  if (existsSync(join(directory, RECORD))) touch(join(directory, RECORD));
  const args = ["install", "--no-save", "--package-lock", "--include=dev"];
  const done = npm(directory, args).then(() => {
    const recorded = Object.keys(readPackages(join(directory, RECORD)) ?? {});
    if (!isRecorded(directory, lock) || recorded.some((path) => !(path in lock)))
      throw new Error("package.json asks for other packages than package-lock.json has.");
    if (directory === root && !findNode()?.startsWith(SERVICE_NODE))
      removeUnlessInUse(SERVICE_NODE);
  });
  return { title: "all packages", done, state: () => countUnpacked(directory, lock) };
}

/** Runs `npm ci` in a project that has only these entries, and moves the packages to their places. */
function installService(entries) {
  removePackages(entries);
  const workspaces = workspacesOf(entries);
  const packages = { "": { workspaces }, ...entries };
  for (const path of workspaces) {
    const { name = basename(path), version, dependencies, optionalDependencies } = entries[path];
    packages[path] = { name, version, dependencies, optionalDependencies };
    packages[`node_modules/${name}`] = { resolved: path, link: true };
  }
  for (const path of ["", ...workspaces])
    write(join(staging, path, "package.json"), packages[path]);
  write(join(staging, "package-lock.json"), { lockfileVersion: 3, packages });
  const settings = join(directory, ".npmrc");
  if (existsSync(settings)) copyFileSync(settings, join(staging, ".npmrc"));
  const done = npm(staging, ["ci", "--ignore-scripts"]).then(() => {
    const installed = Object.entries(entries).filter(([path]) => existsSync(join(staging, path)));
    for (const [path, { link, resolved }] of installed) {
      if (link) makeLink(join(directory, resolved), join(directory, path));
      // A nested package moves with its parent.
      else if (path.split("node_modules/").length === 2) move(path);
    }
    for (const path of ["", ...workspaces]) move(join(path, "node_modules", ".bin"));
    remove(staging);
    write(join(directory, RECORD), { lockfileVersion: 3, packages: Object.fromEntries(installed) });
  });
  const state = () => (existsSync(staging) ? countUnpacked(staging, entries) : "packages done");
  return { title: "the packages of the service", done, state };
}

/** Fetches the package that the install script of "node" would fetch, but at the same time as the others. */
function installNode() {
  const { platform, arch } = process;
  const system = platform === "win32" ? "win" : platform;
  const name = `node${system === "darwin" && arch === "arm64" ? "-bin" : ""}-${system}-${arch}`;
  const version = pinnedVersion();
  const download = join(SERVICE_NODE, "download");
  const target = join(SERVICE_NODE, version, NODE_FILE);
  removeUnlessInUse(SERVICE_NODE);
  mkdirSync(download, { recursive: true });
  // Takes half the processor time of `npm install`, which also unpacks thousands of C headers. Windows has tar too.
  const program = `package/${NODE_FILE}`;
  const done = npm(download, ["pack", `${name}@${version}`]).then(async () => {
    await run("tar", ["-xzf", `${name}-${version}.tgz`, program], { cwd: download });
    mkdirSync(dirname(target), { recursive: true });
    renameSync(join(download, program), target);
    remove(download);
  });
  const state = () => (existsSync(target) ? "Node done" : "fetching Node");
  return { title: `Node ${version} (this is ${process.versions.node})`, done, state };
}

/** Writes the state of the jobs until they are done: in one line on a terminal, and line by line in a log. */
async function showProgress(jobs) {
  const titles = jobs.map(({ title }) => title).join(" and ");
  console.error(`Installing ${titles} into node_modules ...`);
  const isLive = process.stderr.isTTY && process.env.TERM !== "dumb";
  const show = (text) => process.stderr.write(isLive ? `\r\u001b[K${text}` : `${text}\n`);
  const startMs = performance.now();
  const seconds = () => `${Math.round((performance.now() - startMs) / 1_000)} s`;
  const tick = () => {
    touch(turn.marker);
    show(`  ${seconds()}: ${jobs.map(({ state }) => state()).join(", ")}`);
  };
  const timer = setInterval(tick, isLive ? TICK_MS : LOG_EVERY_MS);
  await Promise.all(jobs.map(({ done }) => done)).finally(() => clearInterval(timer));
  show(`Installed in ${seconds()}.${isLive ? "\n" : ""}`);
}

function countUnpacked(project, entries) {
  const paths = Object.keys(entries).filter(
    (path) => path.includes("node_modules/") && !mayBeAbsent(entries[path]),
  );
  const unpacked = paths.filter((path) => existsSync(join(project, path, "package.json")));
  return `${unpacked.length} of ${paths.length} packages`;
}

function npm(cwd, command) {
  const args = [...command, "--loglevel=error", "--no-progress", "--no-update-notifier"];
  const cli = process.env.npm_execpath;
  return cli?.endsWith("npm-cli.js")
    ? run(process.execPath, [cli, ...args], { cwd })
    : run("npm", args, { cwd, shell: process.platform === "win32" });
}

/** Runs a program. Rejects with its output if it fails. */
function run(program, args, options) {
  const child = spawn(program, args, options);
  children.add(child);
  let output = "";
  for (const stream of [child.stdout, child.stderr]) stream.on("data", (text) => (output += text));
  return new Promise((resolve, reject) => {
    child.on("error", reject);
    child.on("close", (code, signal) => {
      children.delete(child);
      if (code === 0) resolve();
      else reject(new Error(output.trim() || `${program} ended with ${code ?? signal}.`));
    });
  });
}

function move(path) {
  if (!existsSync(join(staging, path))) return;
  mkdirSync(dirname(join(directory, path)), { recursive: true });
  renameSync(join(staging, path), join(directory, path));
}

/** Links as npm does. A junction needs no permissions on Windows; other systems ignore the type. */
function makeLink(target, path) {
  mkdirSync(dirname(path), { recursive: true });
  symlinkSync(relative(dirname(path), target), path, "junction");
}

function write(file, content) {
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, JSON.stringify(content));
}

function touch(file) {
  utimesSync(file, new Date(), new Date());
}

function remove(path) {
  rmSync(path, { recursive: true, force: true, maxRetries: 3 });
}

function removeUnlessInUse(path) {
  try {
    remove(path);
  } catch {
    // Windows does not delete a program that runs.
  }
}
