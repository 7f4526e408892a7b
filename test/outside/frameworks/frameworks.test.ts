// A middleware contract is the suite of tests that every adapter for a framework must pass. `npm test` runs the
// contracts on the newest versions. This file installs the oldest supported version of each framework, and two of
// Next.js, in folders of their own, and runs the contracts there in a nested Vitest.

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { cpSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { codeBlocks } from "tidegate-test-support/code-blocks";
import { type NestedRun, runNested } from "tidegate-test-support/nested-run";
import { userEnvironment } from "tidegate-test-support/packed";
import { type TestContext, test } from "vitest";
import { ROOT } from "../../tidy/repository-files.ts";
import { install } from "../versions/install.ts";

const OLDEST = {
  express: "4.18.0",
  fastify: "4.23.0",
  hono: "4.0.0",
  koa: "2.14.0",
  "@nestjs/common": "10.3.0",
  "@nestjs/core": "10.3.0",
  "socket.io": "4.6.0",
  ws: "8.0.0",
  "@grpc/grpc-js": "1.10.0",
};
const NEST_PLATFORMS = ["@nestjs/platform-express@10.3.0", "@nestjs/platform-fastify@10.3.0"];
/** Next.js has renamed the file whose code runs before each request. */
const PROXY_FILE_BY_NEXT_VERSION = { "15.0.8": "middleware", "16.5.3": "proxy" };
/** A route that passes each request to the handler that next-contract.ts has registered for its host. */
const CATCH_ALL_ROUTE = `
const route = (request) => globalThis.handlers.get(request.headers.get("host"))(request);
export { route as GET, route as POST, route as OPTIONS };
`;
const NEXT_ENV = { NEXT_TELEMETRY_DISABLED: "1" };

function execute(cwd: string, [command, ...args]: readonly string[]): string {
  const env = { ...userEnvironment, ...NEXT_ENV };
  const { status, stdout, stderr } = spawnSync(command!, args, { cwd, env, encoding: "utf8" });
  assert.equal(status, 0, stdout + stderr);
  return stdout + stderr;
}

async function runContracts(t: TestContext, nested: NestedRun): Promise<void> {
  const passed = await runNested(nested);
  // A filter that matches too few tests would pass as well.
  assert.ok(passed > 80, `only ${passed} tests ran`);
  await t.annotate(`${passed} tests passed`);
}

/** Installs packages such as "koa@2.14.0" in a new folder, and runs the named contracts on them. */
async function runContractsOn(t: TestContext, pins: string[], names: string[]): Promise<void> {
  const directory = install(...pins).folder;
  const files = names.map((name) => `packages/tidegate/test/middleware/${name}{,.slow}.test.ts`);
  // These make the nested run load the frameworks from that folder, and list them in loaded-versions.txt.
  const hooks = ["./resolve-from-cwd.ts", "./record-versions.ts"];
  const imports = hooks.map((hook) => import.meta.resolve(hook));

  await runContracts(t, { cwd: directory, files, imports });

  // The contracts would also pass on the repository's own versions, so make sure that the old ones were loaded.
  const nameOf = (pin: string) => pin.slice(0, pin.lastIndexOf("@"));
  const loaded = new Set(readFileSync(join(directory, "loaded-versions.txt"), "utf8").split("\n"));
  const frameworks = [...loaded].filter((pin) => pins.map(nameOf).includes(nameOf(pin)));
  assert.deepEqual(frameworks.toSorted(), pins.toSorted());
}

test("the oldest supported versions keep the contracts", {
  tags: "release",
  timeout: 600_000,
}, async (t) => {
  const pins = Object.entries(OLDEST).map((pin) => pin.join("@"));
  const names = [
    "express",
    "fastify",
    "hono",
    "koa",
    "nest.slow",
    "nest.module.slow",
    "socket-io",
    "ws",
    "grpc",
  ];
  await runContractsOn(t, [...pins, ...NEST_PLATFORMS], names);
});

test("Koa 3 keeps the contract", { tags: "release", timeout: 600_000 }, async (t) => {
  await runContractsOn(t, ["koa@3.3.1"], ["koa"]);
});

function copyBuiltLibrary(directory: string): void {
  const library = join(ROOT, "packages/tidegate");
  execute(library, ["npm", "run", "prepack"]);
  for (const name of ["package.json", "dist"]) {
    cpSync(join(library, name), join(directory, "node_modules/tidegate", name), {
      recursive: true,
    });
  }
}

/** Writes the files of the start page, and a route that calls the handlers of next-contract.ts. */
function writeStartPage(directory: string, proxyName: string): void {
  const write = (path: string, code: string) => {
    mkdirSync(dirname(join(directory, path)), { recursive: true });
    writeFileSync(join(directory, path), code);
  };
  for (const { flags, code } of codeBlocks("docs/start/http.md#Next.js")) {
    if (flags.file !== undefined) write(flags.file.replace("proxy", proxyName), code);
  }
  write("app/[[...path]]/route.js", CATCH_ALL_ROUTE);
}

for (const [version, proxy] of Object.entries(PROXY_FILE_BY_NEXT_VERSION)) {
  test(`Next.js ${version} keeps the contract, and runs its start page`, {
    tags: proxy === "middleware" ? "release" : [],
    timeout: 600_000,
  }, async (t) => {
    const directory = install(`next@${version}`, "react@19.3.1", "react-dom@19.3.1").folder;
    copyBuiltLibrary(directory);
    writeStartPage(directory, proxy);

    const output = execute(directory, [
      process.execPath,
      "node_modules/next/dist/bin/next",
      "build",
    ]);

    assert.doesNotMatch(output, /not supported in the Edge Runtime/);
    await runContracts(t, {
      cwd: directory,
      files: ["test/outside/frameworks/next-contract.ts"],
      // Otherwise Vitest sets it to "test".
      env: { ...NEXT_ENV, NODE_ENV: "production" },
    });
  });
}
