// `npm run test:release`: the tests that take too long for CI. Run it before a release. It runs Python's hosts with
// every kind of limit, on the oldest and the newest Python, more histories on PostgreSQL, and an upgrade.

import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { condaDirectory, installCondaProgram } from "./programs/conda-programs.mjs";
import { cacheDirectory, installOnce } from "./programs/install-once.mjs";
import { PYTHON_HOSTS } from "./programs/python-packages.mjs";
import { root } from "./setup/packages.mjs";

/** The oldest and the newest version that the client supports. */
const PYTHONS = ["python=3.11", "python=3.15"];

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
const command = [
  join(root, "scripts", "test-outside.mjs"),
  "test/outside/hosts/python.test.ts",
  "test/outside/hosts/javascript.test.ts",
  "test/outside/stores/postgres.test.ts",
  ...process.argv.slice(2),
];
const run = (args) =>
  spawnSync(process.execPath, args, { cwd: root, env, stdio: "inherit" }).status;
const statuses = [run(command), run([join(root, "scripts", "test-upgrade.mjs")])];
process.exit(statuses.every((status) => status === 0) ? 0 : 1);
