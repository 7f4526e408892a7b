// Installs the packed packages into applications that are not up to date: beside old dependencies, and in a bundle of
// webpack. application.mjs uses Tidegate with a shared Redis, and prints "done" if all went well.

import assert from "node:assert/strict";
import { cpSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { packPackages } from "tidegate-test-support/packed";
import { type RedisServer, startRedis } from "tidegate-test-support/redis-server";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { afterAll, beforeAll, describe, test } from "vitest";
import { install } from "./install.ts";

/** Bundles a file of the project into ENTRY.cjs, and returns webpack's errors. */
function bundle({ folder, require }: ReturnType<typeof install>, entry: string): Promise<unknown> {
  const options = {
    context: folder,
    entry,
    target: "node",
    optimization: { minimize: false },
    output: { path: folder, filename: `${entry}.cjs` },
  };
  return new Promise((resolve) => {
    require("webpack")(options, (error: unknown, stats: { toJson(): { errors: [] } }) =>
      resolve(error ?? stats.toJson().errors),
    );
  });
}

describe("an application", { tags: "release" }, () => {
  let tarballs: string[];
  let redis: RedisServer;
  beforeAll(async () => {
    const packed = temporaryFolder("packed");
    tarballs = [...packPackages(packed, ["tidegate", "dashboard-agent"]).values()];
    redis = await startRedis();
  });
  afterAll(() => redis.stop());

  function installApplication(...packages: string[]) {
    const project = install(...tarballs, ...packages);
    cpSync(new URL("application.mjs", import.meta.url), join(project.folder, "application.mjs"));
    return project;
  }

  for (const throttler of ["4.2.1", "5.2.0"]) {
    test(`installs beside throttler ${throttler} and other old packages, whose use is rejected at the start`, () => {
      const oldPackages = ["ws@7.5.10", "@grpc/grpc-js@1.8.22", "ioredis@4.31.0", "pg@8.7.3"];
      const { run } = install(...tarballs, ...oldPackages, `@nestjs/throttler@${throttler}`);

      // The errors must be the same whether or not Node can require an ES module.
      for (const flag of ["--experimental-require-module", "--no-experimental-require-module"]) {
        const evaluating = (code: string) => () => run(process.execPath, flag, "--eval", code);
        assert.throws(
          evaluating('require("tidegate/drop-in").nestThrottlerStorage({})'),
          /must be version 6 or later/,
        );
        assert.throws(
          evaluating(`require("tidegate/redis").redisStore({ url: "${redis.url}" })`),
          /needs ioredis 5/,
        );
        assert.throws(
          evaluating('require("tidegate/grpc").rateLimit({})'),
          /1\.10 or later|'ServerInterceptingCall'/,
        );
      }
    });
  }

  test("runs with ioredis 5.0.6", () => {
    const { run } = installApplication("ioredis@5.0.6");

    assert.equal(run(process.execPath, "application.mjs", redis.url), "done\n");
  });

  for (const version of ["5.90.3", "5.114.5"]) {
    test(`runs as a bundle of webpack ${version}, without its packages`, async () => {
      const project = installApplication(`webpack@${version}`, "ioredis@5.11.1");
      const { folder, run } = project;

      assert.deepEqual(await bundle(project, "./application.mjs"), []);

      // An application with another client has no ioredis.
      run("npm", "uninstall", "--prefix=.", "--no-audit", "--legacy-peer-deps", "ioredis");
      writeFileSync(
        join(folder, "other.js"),
        'require("tidegate/redis").redisStore({ send() {} });',
      );
      assert.deepEqual(await bundle(project, "./other.js"), []);

      // Both bundles run without any installed package.
      rmSync(join(folder, "node_modules"), { recursive: true });
      assert.equal(run(process.execPath, "application.mjs.cjs", redis.url), "done\n");
      run(process.execPath, "other.js.cjs");
    });
  }
});
