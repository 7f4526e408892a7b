// The middleware contracts on the oldest supported version of each framework, and on Next.js. `npm test` runs them on
// the newest versions.

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { cpSync, mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { codeBlocks } from "tidegate-test-support/code-blocks";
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
/** Versions of Next.js, and their name for the proxy. */
const NEXT = { "15.0.8": "middleware", "16.5.3": "proxy" };
const CATCH_ALL_ROUTE = `
const route = (request) => globalThis.handlers.get(request.headers.get("host"))(request);
export { route as GET, route as POST, route as OPTIONS };
`;
const NODE_TEST = [
  process.execPath,
  "--conditions=@tidegate/source",
  "--test",
  "--test-force-exit",
  "--test-timeout=120000",
];

function run(cwd: string, [command, ...args]: readonly string[]): string {
  const env = { ...userEnvironment, NEXT_TELEMETRY_DISABLED: "1" };
  const { status, stdout, stderr } = spawnSync(command!, args, { cwd, env, encoding: "utf8" });
  assert.equal(status, 0, stdout.replace(/^.*failing tests:/s, "") + stderr);
  return stdout + stderr;
}

function runTests(t: TestContext, cwd: string, args: readonly string[]): void {
  const passed = Number(/ pass (\d+)/.exec(run(cwd, [...NODE_TEST, ...args]))?.[1]);
  assert.ok(passed > 80, `only ${passed} tests ran`);
  t.annotate(`${passed} tests passed`);
}

test("the oldest supported versions keep the contracts", {
  tags: "release",
  timeout: 600_000,
}, (t) => {
  const pins = Object.entries(OLDEST);
  const directory = install(...pins.map((pin) => pin.join("@")), ...NEST_PLATFORMS).folder;
  const hook = `--import=${import.meta.resolve("./resolve-from-cwd.ts")}`;
  const names = ["express", "fastify", "hono", "koa", "nest.slow", "socket-io", "ws", "grpc"];
  runTests(t, directory, [
    hook,
    ...names.map((name) => join(ROOT, `packages/tidegate/test/middleware/${name}.test.ts`)),
  ]);
});

for (const [version, proxy] of Object.entries(NEXT)) {
  test(`Next.js ${version} keeps the contract, and runs its start page`, {
    tags: proxy === "middleware" ? "release" : [],
    timeout: 600_000,
  }, (t) => {
    const library = join(ROOT, "packages/tidegate");
    const directory = install(`next@${version}`, "react@19.2.0", "react-dom@19.2.0").folder;
    run(library, ["npm", "run", "prepack"]);
    for (const name of ["package.json", "dist"]) {
      cpSync(join(library, name), join(directory, "node_modules/tidegate", name), {
        recursive: true,
      });
    }
    const write = (path: string, code: string) => {
      mkdirSync(dirname(join(directory, path)), { recursive: true });
      writeFileSync(join(directory, path), code);
    };
    for (const { flags, code } of codeBlocks("docs/start/http.md#Next.js")) {
      if (flags.file !== undefined) write(flags.file.replace("proxy", proxy), code);
    }
    write("app/[[...path]]/route.js", CATCH_ALL_ROUTE);
    const output = run(directory, [process.execPath, "node_modules/next/dist/bin/next", "build"]);
    assert.doesNotMatch(output, /not supported in the Edge Runtime/);
    runTests(t, directory, [join(ROOT, "test/outside/frameworks/next-contract.ts")]);
  });
}
