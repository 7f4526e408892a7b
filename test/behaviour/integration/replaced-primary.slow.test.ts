// A primary hangs, and its address moves to a new server. The old connection is never closed, so an application's
// client must give it up by itself. This runs the examples of docs/reference/stores.md, whose settings make it do so.

import assert from "node:assert/strict";
import { Redis } from "ioredis";
import { createClient } from "redis";
import { redisStore } from "tidegate/redis";
import { codeBlocks } from "tidegate-test-support/code-blocks";
import { startFaultProxy } from "tidegate-test-support/fault-proxy";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { describe, test } from "vitest";
import { Scene } from "../store-faults/scene.ts";

/** Runs the example that imports a package, and returns its client and its store. */
function runExample(packageName: string, port: number) {
  const { code } = codeBlocks("docs/reference/stores.md").find((block) =>
    block.code.includes(` from "${packageName}";`),
  )!;
  const body = code.replace(/^import .*/gm, "").replace("6379", `${port}`);

  const scope = { Redis, createClient, redisStore, console: { error() {} } };
  const source = `return (async () => { ${body}; return { client, store }; })()`;
  return new Function(...Object.keys(scope), source)(...Object.values(scope));
}

describe("a hung primary is replaced", {
  tags: "release",
  skip: withoutRedis,
  concurrent: true,
}, () => {
  for (const packageName of ["ioredis", "redis"]) {
    test(`the example for ${packageName} finds the new one`, async (t) => {
      const [primary, successor] = await Promise.all([startRedis(), startRedis()]);
      const proxy = await startFaultProxy({ target: primary.port });
      const { client, store } = await runExample(packageName, proxy.port);
      const scene = new Scene(() => store);
      t.onTestFinished(async () => {
        await scene.close();
        client.disconnect();
        await Promise.all([proxy.stop(), primary.stop(), successor.stop()]);
      });
      const node = scene.open({ timeout: "250ms" });
      await node.ready();

      process.kill(primary.pid, "SIGSTOP");
      proxy.leadTo(successor.port);
      assert.equal(await node.take("k"), "fail-open");

      await node.ready();
    });
  }
});
