// Checks that the published packages work for their users. All are packed and installed once, in an empty project
// called the consumer. The programs that the tests run there by name, such as bundle.mjs, are copied from ./consumer.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { cpSync, existsSync, globSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { assertServesDashboard } from "tidegate-test-support/dashboard-files";
import {
  userEnvironment as env,
  PACKAGE_NAMES,
  PACKAGES,
  packPackages,
} from "tidegate-test-support/packed";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { startTidegate } from "tidegate-test-support/tidegate-process";
import { beforeAll, describe, type TestContext, test } from "vitest";
import { linkProblems } from "../../tidy/document-rules.ts";
import { upgradeAndRollBack } from "./upgrade.ts";

const exec = promisify(execFile);
const root = fileURLToPath(new URL("../../..", import.meta.url));
const fixtures = join(root, "test", "project", "package", "consumer");
const consumer = temporaryFolder("package");
/** Only this test uses them, so they are no packages of the repository. */
const BUNDLERS = ["esbuild@0.28.2", "rollup@5.2.1"];
/** The most files in a tarball, by the folder of its package. */
const MAX_FILES: Record<string, number> = { tidegate: 470, server: 300 };
const DEFAULT_MAX_FILES = 20;
const REQUIRED_FILES = ["LICENSE", "README.md", "package.json", "dist/index.js", "dist/index.d.ts"];
const TSC = join(root, "node_modules", "typescript", "bin", "tsc");
/** The codes of the type errors that misuse-types.ts makes. */
const WRONG_VALUE = "TS2322";
const WRONG_ARGUMENT = "TS2345";
const INSTALLED_COMMAND = join(consumer, "node_modules/tidegate-server/bin/tidegate.js");
let tarballs: Map<string, string>;

function readManifest(...folder: string[]) {
  return JSON.parse(readFileSync(join(...folder, "package.json"), "utf8"));
}

/** Runs a program in the consumer's directory, with `extra` environment variables. */
function runInConsumer(file: string, args: readonly string[], extra: Record<string, string> = {}) {
  return exec(file, args, { cwd: consumer, env: { ...env, ...extra } });
}

function runNode(args: readonly string[], extra: Record<string, string> = {}) {
  return runInConsumer(process.execPath, args, extra);
}

/** Starts the installed service for the length of a test. */
async function startInstalledService(t: TestContext, yaml: string) {
  const service = await startTidegate(yaml, undefined, INSTALLED_COMMAND);
  t.onTestFinished(() => service.stop());
  return service;
}

beforeAll(async () => {
  tarballs = packPackages(consumer);
  const manifest = { name: "consumer", version: "1.0.0", private: true, type: "module" };
  writeFileSync(join(consumer, "package.json"), JSON.stringify(manifest));

  const versions = readManifest(root).devDependencies;
  const peersAndTypes = ["express", "ioredis", "@types/express", "@types/node"];
  const packages = [...peersAndTypes.map((name) => `${name}@${versions[name]}`), ...BUNDLERS];
  const quiet = ["--prefer-offline", "--no-audit", "--no-fund", "--loglevel=error"];
  await runInConsumer("npm", ["install", ...quiet, ...tarballs.values(), ...packages]);
  cpSync(fixtures, consumer, { recursive: true });
});

async function filesIn(tarball: string): Promise<string[]> {
  const { stdout } = await exec("tar", ["-tzf", tarball]);
  return stdout
    .trim()
    .split("\n")
    .map((file) => file.replace(/^package\//, ""));
}

/** Returns the entry of a package in the text of a LICENSES.txt, or "". */
function licenceOf(name: string, text: string): string {
  return text.split(/^Name: /m).find((entry) => entry.startsWith(`${name}\n`)) ?? "";
}

describe("the contents", () => {
  for (const name of PACKAGE_NAMES) {
    test(`packages/${name}: the tarball holds licence, readme and build in few files, and no tests`, async () => {
      const files = await filesIn(tarballs.get(name)!);
      for (const file of REQUIRED_FILES) assert.ok(files.includes(file), file);

      const forDevelopment = /(^|\/)(test|tests|node_modules)\/|\.test\.|tsconfig|\.tgz$/;
      const strays = files.filter((file) => forDevelopment.test(file));
      assert.deepEqual(strays, []);
      assert.ok(files.length <= (MAX_FILES[name] ?? DEFAULT_MAX_FILES), `${files.length} files`);
    });

    test(`packages/${name}: publint and are-the-types-wrong find nothing`, {
      tags: name === "tidegate" ? [] : "release",
    }, async () => {
      const tarball = tarballs.get(name)!;
      const publint = join(root, "node_modules", ".bin", "publint");
      const attw = join(root, "node_modules", ".bin", "attw");
      await exec(publint, ["run", tarball, "--strict"], { env });

      // A proto file has no types to check, and only a package with `main` has a CommonJS build.
      const manifest = readManifest(root, "packages", name);
      const protos = Object.keys(manifest.exports).filter((subpath) => subpath.endsWith(".proto"));
      const excluded = protos.length === 0 ? [] : ["--exclude-entrypoints", ...protos];
      const profile = manifest.main === undefined ? "esm-only" : "strict";
      await exec(attw, [tarball, "--profile", profile, "--no-color", "--no-emoji", ...excluded], {
        env,
      });
    });
  }

  test("the links of the installed READMEs and pages lead to installed files", () => {
    const pages = globSync("node_modules/tidegate*/{README.md,dist/docs/**/*.md}", {
      cwd: consumer,
    });
    assert.ok(pages.length > 50);
    const read = (path: string) => readFileSync(join(consumer, path), "utf8");
    const installed = {
      read,
      exists: (path: string) => existsSync(join(consumer, path)),
      scripts: [],
    };
    assert.deepEqual(
      pages.flatMap((page) => linkProblems(page, read(page), installed)),
      [],
    );

    for (const { name } of PACKAGES.map(({ manifest }) => manifest)) {
      assert.match(read(`node_modules/${name}/README.md`), /\[Documentation\]\(.*dist\/docs\//);
    }
  });

  test("the service has the licence of each package in its bundle", () => {
    const text = readFileSync(
      join(consumer, "node_modules/tidegate-server/dist/LICENSES.txt"),
      "utf8",
    );
    for (const name of ["commander", "js-yaml", "pino", "sonic-boom", "valibot"])
      assert.match(licenceOf(name, text), /Copyright/, name);
  });

  test("the library has no dependencies, and the licence of the package that it inlines", () => {
    const library = join(consumer, "node_modules/tidegate");
    const manifest = readManifest(library);
    const text = readFileSync(join(library, "dist/LICENSES.txt"), "utf8");

    assert.equal(manifest.dependencies, undefined);
    assert.match(licenceOf("@noble/hashes", text), /Copyright/);
  });
});

describe("in plain Node", () => {
  test("every entry point can be imported in plain Node and works", async (t) => {
    const redis = withoutRedis === false ? await startRedis() : undefined;
    t.onTestFinished(() => redis?.stop());
    const extra = redis === undefined ? {} : { REDIS_URL: redis.url };
    const { stdout } = await runNode(["use-entry-points.mjs"], extra);

    const used = [
      "tidegate",
      "tidegate/express",
      "tidegate/ai",
      "tidegate/login",
      "tidegate/opentelemetry",
      "tidegate/internal/options",
      "tidegate-server",
      "proto",
    ];
    assert.deepEqual(
      stdout.trim().split("\n"),
      redis === undefined ? used : [...used, "tidegate/redis"],
    );
  });

  test("import and require() load the same copy, where Node can require() an ES module", async () => {
    const program =
      'import("tidegate").then((esm) => console.log(esm.burst === require("tidegate").burst))';
    const { stdout } = await runNode(["-e", program]);

    assert.equal(stdout, "true\n", "both export the same function burst()");
  });

  test("a cold start loads few files, and none of Node's costly modules", async () => {
    const { stdout } = await runNode(["cold-start.mjs"]);

    assert.deepEqual(JSON.parse(stdout), { filesInMemory: 2, filesWithRedis: 7, builtins: [] });
  });

  test("an error names the function and the line that threw it", async () => {
    const program = `import { createLimiter } from "tidegate";
    try { createLimiter({ policies: {} }); } catch (error) { console.log(error.stack); }`;
    const { stdout } = await runNode(["-e", program]);
    const [, file, line] = /at readSettings \((file:.*):(\d+):\d+\)/.exec(stdout)!;
    const code = readFileSync(new URL(file!), "utf8").split("\n")[Number(line) - 1]!;
    assert.match(code, /throw optionError\("policies"/);
    assert.ok(code.length < 300, "the code is not minified");
  });
});

describe("with TypeScript", () => {
  test("the declarations of both builds have the docstrings", () => {
    for (const folder of ["dist", "dist/cjs"]) {
      const types = globSync(`${consumer}/node_modules/tidegate/${folder}/{,chunks/}*.d.ts`);
      const text = types.map((path) => readFileSync(path, "utf8")).join();
      assert.match(text, /\/\*\* The policies by name.* \*\/\s+readonly policies:/);
    }
  });

  for (const { resolution, module } of [
    { resolution: "nodenext", module: "nodenext" },
    { resolution: "bundler", module: "esnext" },
  ]) {
    test(`a consumer type-checks with moduleResolution ${resolution}`, {
      tags: resolution === "nodenext" ? [] : "release",
    }, async () => {
      const options = ["--noEmit", "--strict", "--target", "es2024", "--types", "node"];
      const args = [...options, "--module", module, "--moduleResolution", resolution];
      const check = (file: string) => runNode([TSC, ...args, file]);

      await check("use-types.ts");
      await assert.rejects(check("misuse-types.ts"), (error: Error & { stdout: string }) => {
        const codes = error.stdout.match(/(?<=^misuse-types\.ts\(\d+,\d+\): error )TS\d+/gm);
        assert.deepEqual(codes, [WRONG_VALUE, WRONG_ARGUMENT, WRONG_VALUE], error.stdout);
        return true;
      });
    });
  }

  test("TypeScript compiles to CommonJS, which runs with and without require() of ES modules", {
    tags: "release",
  }, async () => {
    for (const module of ["node16", "commonjs"]) {
      await runNode([TSC, "--strict", "--types", "node", "--module", module, "common.cts"]);
    }

    for (const flags of [[], ["--no-experimental-require-module"]]) {
      const { stdout } = await runNode([...flags, "common.cjs"]);
      assert.equal(
        stdout,
        "true false\n",
        "a limit of one allows the first check, and denies the second",
      );
    }
  });
});

describe("with bundlers", () => {
  test("a limiter in memory bundles for any platform, without credit and resilience", async () => {
    const { stdout } = await runNode(["bundle-files.mjs"]);
    const files = JSON.parse(stdout);
    assert.ok(files.includes("src/create-limiter.ts"));
    assert.doesNotMatch(files.join(), /\/(hybrid|central|gossip|redis|rows|sql)\//);
  });

  test("the entry points that need no Node bundle for a browser", async () => {
    const subpaths = ["", "/fetch", "/hono", "/next", "/login", "/ai", "/key-value", "/cloudflare"];
    const specifiers = ["tidegate-client", ...subpaths.map((subpath) => `tidegate${subpath}`)];

    await runNode(["bundle-for-browser.mjs", ...specifiers]);
  });

  test("a bundle has no constant that the application does not need", async () => {
    const { stdout } = await runNode(["bundle-error.mjs"]);

    const helpers = ["isObjectLike", "hasField", "BRAND", "MAX_NAME_LENGTH", "formatPath"];
    assert.deepEqual(JSON.parse(stdout).sort(), [...helpers, "TidegateError"].sort());
  });

  test("trap 30: an application bundled into one file starts with Redis", {
    skip: withoutRedis,
  }, async (t) => {
    const redis = await startRedis();
    const withoutModules = temporaryFolder("bundle");
    t.onTestFinished(() => redis.stop());
    await runNode(["bundle.mjs", withoutModules]);

    const files = [
      `${withoutModules}/esbuild.cjs`,
      `${withoutModules}/esbuild.mjs`,
      "rollup.cjs",
      "rollup.mjs",
    ];
    for (const file of files) {
      const { stdout } = await runNode([file], { REDIS_URL: redis.url });
      assert.equal(stdout, "store allows, store denies\n", file);
    }
  });
});

describe("the service and its command", () => {
  test("the tidegate command runs from an installed package", async () => {
    const npx = (...args: string[]) => runInConsumer("npx", ["--no-install", "tidegate", ...args]);
    const { version } = readManifest(root, "packages/server");
    assert.ok((await npx("--version")).stdout.trim().endsWith(version));
    await npx("config", "check", "node_modules/tidegate-server/tidegate.example.yaml");

    writeFileSync(join(consumer, "log.csv"), "ms,key\n0,a\n1,a\n");
    const limit = "fixed-window limit=1 window=1m";
    const replay = await npx("simulate", "log.csv", "--limit", limit, "--html", "log.html");
    assert.match(replay.stdout, /Denied: 1 of 2 requests/);
    assert.match(readFileSync(join(consumer, "log.html"), "utf8"), /<figure><svg/);

    const wrong = "wrong.yaml";
    writeFileSync(join(consumer, wrong), "policies:\n  api:\n    limits: []\n");
    await assert.rejects(npx("config", "check", wrong), (error: Error & { code: number }) => {
      assert.notEqual(error.code, 0);
      assert.match(String(error), new RegExp(basename(wrong)));
      return true;
    });
  });

  test("an installed package serves the dashboard", async (t) => {
    const yaml =
      "policies: { api: { limits: [{ algorithm: fixed-window, limit: 1, window: 1s }] } }";
    const service = await startInstalledService(t, yaml);
    await assertServesDashboard(service.adminPort);
  });

  test("an installed package loads an overridesFile in its worker thread", async (t) => {
    const csv = join(consumer, "customers.csv");
    writeFileSync(csv, "key,plan\nann,pro\n");
    const limits = (limit: number) => `[{ algorithm: fixed-window, limit: ${limit}, window: 1s }]`;
    const yaml = `policies: { api: { limits: ${limits(1)}, plans: { pro: ${limits(9)} }, overridesFile: ${csv} } }`;
    const service = await startInstalledService(t, yaml);

    const response = await fetch(`http://127.0.0.1:${service.httpPort}/v1/check`, {
      method: "POST",
      headers: { "content-type": "application/json" },
      body: JSON.stringify({ policy: "api", key: "ann" }),
    });

    assert.partialDeepStrictEqual(await response.json(), { limit: 9 });
  });

  test("the tidegate command runs from an unpacked package beside its dependencies", async () => {
    const unpacked = join(consumer, "unpacked");
    mkdirSync(unpacked);
    await exec("tar", ["-xzf", tarballs.get("server")!, "-C", unpacked]);
    const command = join(unpacked, "package", "bin", "tidegate.js");
    const example = join(unpacked, "package", "tidegate.example.yaml");
    const { stdout } = await runNode([command, "config", "check", example]);

    assert.match(stdout, /tidegate\.example\.yaml/);
  });

  // test/outside/upgrade runs the same from the first release.
  test(
    "a rolling upgrade and a rollback keep every count",
    { tags: "release", skip: withoutRedis },
    (context) => upgradeAndRollBack(context, { former: consumer, next: consumer }),
  );
});
