// "tidegate/redis" from the packed library in the Edge runtime of Next.js, where middleware.js runs by default.
// @module-tag release

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { eventually } from "tidegate-test-support/eventually";
import { freePort } from "tidegate-test-support/free-port";
import { packPackages, userEnvironment } from "tidegate-test-support/packed";
import { startRedis } from "tidegate-test-support/redis-server";
import { startRestFront, TOKEN } from "tidegate-test-support/rest-front";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { test } from "vitest";
import { install } from "../versions/install.ts";
import { NEXT_PACKAGES, pinned } from "./projects.ts";

const NEXT = "node_modules/next/dist/bin/next";

/** The start of a file whose `limited` allows two requests. `store` runs at the first request, and not in the build. */
const limitedBy = (name: string, store: string) => `
import { Redis } from "@upstash/redis";
import { limitRequests } from "tidegate/next";
import { redisStore } from "tidegate/redis";

let handler;
function limited(request) {
  const options = { name: "${name}", limit: 2, window: "1h", trustProxy: 1, timeout: "1s", onStoreFailure: "deny" };
  handler ??= limitRequests(() => new Response("Hello"), { ...options, store: redisStore(${store}) });
  return handler(request);
}`;

test("Upstash works in a middleware and a route, and a URL names the other runtime", {
  timeout: 600_000,
}, async (t) => {
  const redis = await startRedis();
  const front = await startRestFront(redis);
  t.onTestFinished(() => {
    front.stop();
    return redis.stop();
  });

  const tarballs = packPackages(temporaryFolder("packed"), ["tidegate"]).values();
  const packages = [...NEXT_PACKAGES.split(" "), pinned("ioredis"), "@upstash/redis@1.41"];
  const { folder, run } = install(...tarballs, ...packages);

  const upstash = `{ client: new Redis({ url: "http://127.0.0.1:${front.port}", token: "${TOKEN}" }) }`;
  const asMiddleware = 'export default limited;\nexport const config = { matcher: "/shop" };';
  const asEdgeRoute = 'export const GET = limited;\nexport const runtime = "edge";';
  for (const [path, code] of Object.entries({
    "middleware.js": `${limitedBy("pages", upstash)}\n${asMiddleware}`,
    "app/upstash/route.js": `${limitedBy("api", upstash)}\n${asEdgeRoute}`,
    "app/socket/route.js": `${limitedBy("api", `{ url: "${redis.url}" }`)}\n${asEdgeRoute}`,
  })) {
    mkdirSync(dirname(join(folder, path)), { recursive: true });
    writeFileSync(join(folder, path), code);
  }
  run("env", "NEXT_TELEMETRY_DISABLED=1", process.execPath, NEXT, "build");

  const port = await freePort();
  const args = [NEXT, "start", "--hostname=127.0.0.1", `--port=${port}`];
  const server = spawn(process.execPath, args, { cwd: folder, env: userEnvironment });
  t.onTestFinished(() => void server.kill("SIGKILL"));
  let log = "";
  server.stderr.on("data", (text) => (log += text));

  const statusOf = async (path: string) => (await fetch(`http://127.0.0.1:${port}${path}`)).status;
  await eventually(() => statusOf("/"));
  for (const path of ["/shop", "/upstash"]) {
    for (const expected of [200, 200, 429]) assert.equal(await statusOf(path), expected, log);
  }
  assert.equal(await statusOf("/socket"), 500);
  await eventually(() => assert.match(log, /needs a socket.*runtime: "nodejs"/));
});
