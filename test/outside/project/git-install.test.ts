// Installs Tidegate without a registry, as README.md and docs/install.md describe: from a git URL, and with npx from
// the packed files. The URL leads to a new repository with the files of this checkout, committed or not.

import assert from "node:assert/strict";
import { cpSync, existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { codeBlocks } from "tidegate-test-support/code-blocks";
import { assertServesDashboard } from "tidegate-test-support/dashboard-files";
import { packPackages } from "tidegate-test-support/packed";
import { Terminal } from "tidegate-test-support/terminal";
import { afterAll, beforeAll, describe, test } from "vitest";
import { allFiles, ROOT, read } from "../../tidy/repository-files.ts";
import { DRIVERS } from "../stores/key-value-project.ts";

const URL_ON_PAGES = "https://HOST/OWNER/tidegate.git";
const library = JSON.parse(read("packages/tidegate/package.json"));
const CHECK = `curl -s localhost:8080/v1/check -H content-type:application/json -d '{"policy":"api","key":"ada"}'`;

const origin = new Terminal();
const application = new Terminal();
const emptyFolder = new Terminal();
afterAll(() => Promise.all([application.stop(), emptyFolder.stop()]));

/** Returns the first block of a page that contains a text, with the URL of the new repository. */
function block(text: string, page = "docs/install.md"): string {
  const found = codeBlocks(page).find(({ code }) => code.includes(text));
  assert.ok(found, `${page} has no block with ${text}`);
  return found.code.replace(URL_ON_PAGES, `file://${origin.directory}`);
}

describe("an install from the git URL", { tags: "release" }, () => {
  const installed = (path: string) => join(application.directory, "node_modules", path);

  beforeAll(async () => {
    for (const file of allFiles()) cpSync(join(ROOT, file), join(origin.directory, file));
    await origin.run(`git init -q; git add .
      git -c user.name=Test -c user.email=test@example.com commit -q -m first`);

    await application.write("package.json", '{ "type": "module" }');
    await application.run(block("npm install git+"));
  });

  test("runs the first example, which denies a request", async () => {
    await application.write("first.mjs", block("import "));
    assert.equal(await application.run("node first.mjs"), block("allowed, 1 left"));
  });

  test("has the command of the README, which answers a check and serves the dashboard", async () => {
    const [install, serve] = block("npm install git+", "README.md").split("\n");
    assert.equal(install, block("npm install git+").trim());
    // The terminal also has the command of this checkout on its PATH.
    assert.ok(existsSync(installed(".bin/tidegate")));

    await application.start(serve!);
    assert.match(await application.run(CHECK), /"allowed":true/);
    await assertServesDashboard(application.ports[8082]!);
  });

  test("has a command that names the Node that it needs", async () => {
    const pretend = 'Object.defineProperty(process.versions, "node", { value: "20.20.0" })';
    await application.write("old-node.mjs", pretend);

    await assert.rejects(
      application.run("node --import ./old-node.mjs node_modules/.bin/tidegate serve"),
      /tidegate needs Node\.js 26 or later, and this is 20\.20\.0.*\nInstall a newer one/,
    );
  });

  test("brings neither a tool, nor a framework, nor the sources", () => {
    const { devDependencies } = JSON.parse(read("package.json"));
    const { dependencies: ofRuntime } = JSON.parse(read("scripts/runtime/package.json"));
    const names = Object.keys({ ...devDependencies, ...ofRuntime });

    assert.deepEqual(
      names.filter((name) => existsSync(installed(name))),
      ["ioredis"],
    );
    assert.deepEqual(readdirSync(installed("tidegate/packages")), ["server", "tidegate"]);
    assert.equal(existsSync(installed("tidegate/packages/tidegate/src")), false);
  });

  test("fails with a remedy if it is global, instead of leaving a dead link", async () => {
    const command = `${block("npm install git+").trim()} --global --prefix "$PWD/global"`;
    await assert.rejects(application.run(command), /Leave out --global/);
    assert.equal(await application.run("find global -type l"), "");
  });

  test("is the only way to pack the root, whose packed file would pass for the library's", async () => {
    await assert.rejects(origin.run("npm pack"), /npm pack \.\/packages\/tidegate/);
    assert.equal(await origin.run("find . -name '*.tgz'"), "");
  });

  // This comes after the test of the installed packages, because it adds frameworks and drivers.
  test("has each entry point with its types, for import and for require", async () => {
    await application.run(`mkdir -p node_modules/@types
      for name in @nestjs @grpc pg rxjs @types/node; do ln -s "${ROOT}node_modules/$name" node_modules/$name; done
      npm install --prefix drivers ${DRIVERS.mysql} ${DRIVERS.mongodb} ${DRIVERS.dynamodb}
      for name in mysql2 mongodb @aws-sdk; do ln -s "$PWD/drivers/node_modules/$name" node_modules/$name; done`);
    const entryPoints = Object.keys(library.exports)
      .filter((subpath) => subpath !== "./package.json")
      .map((subpath) => subpath.replace(".", "tidegate"));
    const forEach = (line: (name: string, index: number) => string) =>
      entryPoints.map(line).join("\n");

    await application.write(
      "all.mts",
      forEach((name, index) => `export * as entry${index} from "${name}";`),
    );
    await application.write(
      "all.cts",
      forEach((name, index) => `export import entry${index} = require("${name}");`),
    );
    // In strict mode, the import of a module without types is an error.
    await application.run("tsc --strict --skipLibCheck --module nodenext --types node all.?ts");
    await application.run("node all.mjs; node all.cjs");
    // Node gives require() the ES modules too, unless this flag makes it load the CommonJS build, as Jest does.
    await application.run(`node --no-require-module --eval 'require("tidegate/redis")'`);
  });

  test("works with pip too", async () => {
    await application.run(`unset PYTHONPATH; python3 -m venv .venv; . .venv/bin/activate
      ${block("pip install")}
      python -c "import tidegate_client"; ls .venv/lib/*/site-packages/tidegate_client/py.typed`);
  });
});

test("npx runs the service from its packed file", { tags: "release" }, async () => {
  packPackages(emptyFolder.directory, ["tidegate", "server"]);

  // The terminal forbids npx to install, and a user would confirm that at a prompt.
  await emptyFolder.start(`export npm_config_yes=true\n${block("npx --package")}`);
  assert.match(await emptyFolder.run(CHECK), /"allowed":true/);
});
