// Our middleware must not change how an application behaves on Express, on Fastify, or on Hono in workerd (see
// compare.ts). The applications are in javascript/, and use the packed packages. Each runs once without a middleware,
// and once for each way to mount it and each entry of SETUPS.

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { cpSync } from "node:fs";
import { isRelease } from "tidegate-test-support/size";
import { type Scope, suiteScope } from "tidegate-test-support/suite-scope";
import { startTidegate } from "tidegate-test-support/tidegate-process";
import { afterAll, beforeAll, describe, test } from "vitest";
import { install, project, run, serve, serveWorker, WORKERD } from "../runtimes/project.ts";
import { compare, type Limited, POLICIES } from "./compare.ts";
import { startUpstream } from "./upstream.ts";

const LIBRARIES = [
  "express@5.3.0 express-ws@5.0.2 cors@2.8.6 compression@1.8.2 multer@2.5.0 connect-timeout@1.9.1",
  "http-proxy-middleware@4.2.2 supertest@7.3.2 hono@5.0.10 fastify@5.12.13 @fastify/cors@11.4.3",
  "@fastify/compress@9.2.1 @fastify/multipart@10.1.10 @fastify/websocket@11.3.8 @fastify/reply-from@12.9.2",
].flatMap((line) => line.split(" "));

/**
 * A limiter in memory decides at once, and a client of the service later. `kind` names a policy, but "refund" is the
 * policy `rate` with a refund of each request. `npm run test:release` runs all.
 */
const SETUPS = [
  { limiter: "memory", kind: "refund" },
  { limiter: "client", kind: "permits" },
];
if (isRelease) {
  SETUPS.push(
    { limiter: "memory", kind: "rate" },
    { limiter: "memory", kind: "permits" },
    { limiter: "client", kind: "queue" },
  );
}

/** By host: the ways to mount the middleware. */
const HOSTS: Record<string, Record<string, Omit<Limited, "url" | "holdsPermits">>> = {
  express: { middleware: { notLimited: ["preflight", "WebSocket"] } },
  fastify: {
    plugin: { notLimited: ["preflight", "WebSocket"] },
    hook: { notLimited: ["preflight", "WebSocket", "wrong JSON"] },
  },
  hono: { middleware: { notLimited: ["preflight"] }, wrapper: { isOutsideCors: true } },
};

const [upstream, service] = await Promise.all([
  startUpstream(),
  startTidegate(POLICIES),
  install(WORKERD, LIBRARIES),
]);
afterAll(() => Promise.all([upstream.stop(), service.stop()]));
cpSync(new URL("javascript", import.meta.url), project, { recursive: true });

/** An application takes the service's address, with its other settings as the query. */
function settingsOf(choices: Record<string, string>): string {
  const query = new URLSearchParams({ upstream: upstream.url, key: randomUUID(), ...choices });
  return `http://127.0.0.1:${service.httpPort}?${query}`;
}

/** Returns the URL of the application. */
async function startApplication(scope: Scope, host: string, settings: string): Promise<string> {
  const file = `${host}-app.mjs`;
  if (host === "hono") return (await serveWorker(scope, file, settings)).url;
  return (await serve(scope, process.execPath, (port) => [file, `${port}`, settings])).url;
}

/** Makes the application call itself with its framework's test client. Unread responses must not keep their permits. */
async function runTestClient(host: string, url: string, settings: string): Promise<void> {
  if (host === "hono") {
    const response = await fetch(`${url}/test`);
    assert.equal(await response.text(), "passed");
  } else {
    await run(process.execPath, `${host}-app.mjs`, "test", settings);
  }
}

for (const [host, mounts] of Object.entries(HOSTS)) {
  describe(host, () => {
    const hostScope = suiteScope();
    let plain: string;
    beforeAll(async () => {
      plain = await startApplication(hostScope, host, settingsOf({}));
    });

    for (const [mount, exceptions] of Object.entries(mounts)) {
      for (const { limiter, kind } of SETUPS) {
        describe(`${mount}: ${limiter} ${kind}`, () => {
          const settings = settingsOf({ mount, limiter, kind });
          const holdsPermits = kind === "permits";

          const scope = suiteScope();
          let url: string;
          beforeAll(async () => {
            url = await startApplication(scope, host, settings);
          });

          compare(
            { upstream, plain: () => plain },
            { url: () => url, holdsPermits, ...exceptions },
          );

          if (holdsPermits) {
            test("the test client", async () => {
              await runTestClient(host, url, settings);
            });
          }
        });
      }
    }
  });
}
