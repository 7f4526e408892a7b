// `npm run test:release -- [FILE…]`: the tests that take too long for each commit. These are the files that ask
// test/support/size.ts for a release, and an upgrade. The release workflow runs it.

import { spawnSync } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { condaDirectory, installCondaProgram } from "./programs/conda-programs.mjs";
import { cacheDirectory, installOnce } from "./programs/install-once.mjs";
import { PYTHON_HOSTS } from "./programs/python-packages.mjs";
import { ensurePackages, root } from "./setup/packages.mjs";

/** The oldest and the newest version that the client supports. */
const PYTHONS = ["python=3.11", "python=3.15"];

ensurePackages();
const pythons = PYTHONS.map((name) => {
  const program = join(condaDirectory(name), "python");
  const directory = cacheDirectory("python", name.replace("=", "-"), PYTHON_HOSTS);
  const command = [
    "env",
    program,
    "-m",
    "pip",
    "install",
    "--quiet",
    "--target",
    directory,
    ...PYTHON_HOSTS.split(" "),
  ];
  const problem =
    installCondaProgram(name) ??
    installOnce({ directory, name: PYTHON_HOSTS, command, remedy: "conda-forge" });
  if (problem !== undefined) throw new Error(problem);
  return { name, program, directory };
});
const env = {
  ...process.env,
  TIDEGATE_TEST_RELEASE: "1",
  TIDEGATE_TEST_PYTHONS: JSON.stringify(pythons),
};
const given = process.argv.slice(2);
const hasMore = (file) => /\b(is|only)Release\b/.test(readFileSync(join(root, file), "utf8"));
const testsIn = (folder) =>
  readdirSync(join(root, folder), { recursive: true })
    .filter((name) => name.endsWith(".test.ts") && !name.includes("node_modules"))
    .map((name) => join(folder, name));
const files = given.length > 0 ? given : ["packages", "test"].flatMap(testsIn).filter(hasMore);
const outside = files.filter((file) => file.includes("test/outside"));
// The stories send their traffic in real time, so they get the machine to themselves.
const stories = files.filter((file) => file.endsWith("/stories.slow.test.ts"));
const inside = files.filter((file) => ![...outside, ...stories].includes(file));
const passes = (script, ...args) => {
  const command = [join(root, "scripts", script), ...args];
  return spawnSync(process.execPath, command, { cwd: root, env, stdio: "inherit" }).status === 0;
};
const results = [
  stories.length === 0 || passes("test.mjs", "--long", ...stories),
  inside.length === 0 || passes("test.mjs", "--long", ...inside),
  outside.length === 0 || passes("test-outside.mjs", ...outside),
  given.length > 0 || passes("test-upgrade.mjs"),
];
process.exit(results.every(Boolean) ? 0 : 1);
