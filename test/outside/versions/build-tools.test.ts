// Builds an application with each tool, and runs the result without the installed packages. ioredis is optional, so a
// tool must include it if it is installed, and succeed if it is not. esbuild is tested in package.slow.test.ts, and
// webpack in old-application.test.ts.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { cpSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { packPackages, userEnvironment } from "tidegate-test-support/packed";
import { startRedis } from "tidegate-test-support/redis-server";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { beforeAll, describe, test } from "vitest";
import { install } from "./install.ts";

/** The file tracer of Nuxt, Next.js and Vercel lists the files to deploy. */
const TRACE = `
import { cpSync } from "node:fs";
import { nodeFileTrace } from "@vercel/nft";
const { fileList } = await nodeFileTrace(["application.mjs"]);
for (const file of fileList) cpSync(file, "out/" + file);`;

/** Up to version 7, Vite bundles with Rollup and its plugin for CommonJS. */
const BUNDLE_WITH_VITE = `
import { build } from "vite";
await build({ ssr: { noExternal: true }, build: { ssr: "application.mjs", outDir: "out" } });`;

/** Each script writes out/application.mjs. */
const BUILD_SCRIPTS = {
  "@vercel/nft@0.30.4": TRACE,
  "@vercel/nft@1.11.36": TRACE,
  "vite@7.3.8": BUNDLE_WITH_VITE,
};

const WITH_ANOTHER_CLIENT = `
import { redisStore } from "tidegate/redis";
redisStore({ send() {} });
try { redisStore({ url: "redis://127.0.0.1" }); } catch (error) { console.log(error.message); }`;

describe("a built application", { tags: "release" }, () => {
  let tarballs: string[];
  beforeAll(() => {
    const packed = temporaryFolder("packed");
    tarballs = [...packPackages(packed, ["tidegate", "dashboard-agent"]).values()];
  });

  for (const [tool, script] of Object.entries(BUILD_SCRIPTS)) {
    /** Builds the program in a project with these packages, and runs a copy of the output. Returns what it prints. */
    function buildAndRun(program: string, packages: string[], ...args: string[]): string {
      const { folder, run } = install(...tarballs, tool, ...packages);
      writeFileSync(join(folder, "application.mjs"), program);
      run(process.execPath, "--input-type=module", "--eval", script);

      const cwd = temporaryFolder("deployed");
      cpSync(join(folder, "out"), cwd, { recursive: true });
      rmSync(folder, { recursive: true });
      const options = { cwd, env: userEnvironment, encoding: "utf8", stdio: "pipe" } as const;
      return execFileSync(process.execPath, ["application.mjs", ...args], options);
    }

    test(`from ${tool} includes ioredis`, async (t) => {
      const redis = await startRedis();
      t.onTestFinished(redis.stop);
      const program = readFileSync(new URL("application.mjs", import.meta.url), "utf8");

      assert.equal(buildAndRun(program, ["ioredis@6.2.0"], redis.url), "done\n");
    });

    test(`from ${tool} starts without ioredis, and says that a url needs it`, () => {
      assert.match(
        buildAndRun(WITH_ANOTHER_CLIENT, []),
        /^url needs the package ioredis, which could not be loaded .* beside your bundle/,
      );
    });
  }
});
