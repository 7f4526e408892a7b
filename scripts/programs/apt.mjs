// Downloads Debian packages with apt-get. It keeps its package lists in a cache folder, so it needs neither root nor
// the system's lock, and the lists are never stale.

import { spawnSync } from "node:child_process";
import { mkdirSync } from "node:fs";
import { join } from "node:path";

const DOWNLOAD_ONLY = ["--yes", "--no-install-recommends", "--reinstall", "--download-only"];
const REPORTED_LINES = 3;

/**
 * Downloads the packages and their dependencies into archives/ of `cache`.
 * @param statusFile dpkg's list of the installed packages. Dependencies in it are not downloaded.
 * @returns the problem if that failed, else undefined.
 */
export function downloadPackages(packages, cache, statusFile) {
  for (const folder of ["state/lists/partial", "archives/partial"]) {
    mkdirSync(join(cache, folder), { recursive: true });
  }

  const settings = [
    `Dir::State=${join(cache, "state")}`,
    `Dir::State::status=${statusFile}`,
    `Dir::Cache=${cache}`,
    "Debug::NoLocking=1",
  ];
  // Under root, apt would download as the user _apt, who may have no access to the cache.
  if (process.getuid?.() === 0) settings.push("APT::Sandbox::User=root");
  const options = settings.flatMap((setting) => ["-o", setting]);

  const updateProblem = aptGet(options, "update");
  if (updateProblem !== undefined) return updateProblem;
  return aptGet(options, "install", ...DOWNLOAD_ONLY, ...withCompanions(packages, options));
}

/** Returns the problem if the command failed, else undefined. */
function aptGet(options, command, ...args) {
  const failure = findFailure(
    spawnSync("apt-get", [...options, "-qq", command, ...args], { encoding: "utf8" }),
  );
  return failure === undefined ? undefined : `apt-get ${command}: ${failure}`;
}

/** Takes a result of spawnSync(). Returns the end of the output if the command failed, else undefined. */
export function findFailure({ status, stdout, stderr, error }) {
  if (status === 0) return undefined;
  return (
    error?.message ?? `${stdout}${stderr}`.trim().split("\n").slice(-REPORTED_LINES).join("; ")
  );
}

/**
 * Adds the dependencies that are built from the same source, such as chromium-common for chromium. A program looks for
 * their files beside itself, but apt downloads an installed package only if it is named.
 */
function withCompanions(packages, options) {
  const names = new Set(packages);
  const pending = showPackages(packages, options);

  while (pending.length > 0) {
    const parent = pending.shift();
    const unseen = parent.dependencies.filter((name) => !names.has(name));
    const companions = showPackages(unseen, options).filter(
      ({ source }) => source === parent.source,
    );
    for (const { name } of companions) names.add(name);
    // A companion may have companions of its own.
    pending.push(...companions);
  }
  return names;
}

/** Returns the name, the source and the dependencies of each of these packages that apt has. */
function showPackages(packages, options) {
  const args = [...options, "show", "--no-all-versions", ...packages];
  const { stdout } = spawnSync("apt-cache", args, { encoding: "utf8" });
  // Each record is a paragraph of lines such as "Package: chromium" and "Depends: libc6 (>= 2.38), chromium-common".
  const records = stdout?.match(/^Package: .*(\n.+)*/gm) ?? [];

  return records.map((record) => {
    const readField = (field) => new RegExp(`^${field}: (.*)`, "m").exec(record)?.[1];
    const name = readField("Package");
    const source = firstName(readField("Source") ?? name);
    const dependencies = readField("Depends")?.split(",").map(firstName) ?? [];
    return { name, source, dependencies };
  });
}

/** Returns "data" for "data:any (>= 1) | other-data". */
const firstName = (relation) => /[^\s:|]+/.exec(relation)[0];
