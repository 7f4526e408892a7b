// Runs the packed library and client in Node, Bun, Deno, workerd and Chromium, and under Jest. The programs are
// those of programs/ and docs/runtimes.md. They share one Redis and one service, whose policy `api` allows a key two
// requests. The page's own server counts in memory, and allows three.

import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { codeBlocks } from "tidegate-test-support/code-blocks";
import { eventually } from "tidegate-test-support/eventually";
import { startFaultProxy } from "tidegate-test-support/fault-proxy";
import { freePort } from "tidegate-test-support/free-port";
import { launchChromium } from "tidegate-test-support/launch-chromium";
import { startRedis } from "tidegate-test-support/redis-server";
import { suiteScope } from "tidegate-test-support/suite-scope";
import { startTidegate, type TidegateProcess } from "tidegate-test-support/tidegate-process";
import { afterAll, beforeAll, describe, test } from "vitest";
import { BUN, bin, env, install, project, run, serve, serveWorker, WORKERD } from "./project.ts";

const PROGRAMS = [BUN, "deno@2.9.10", ...WORKERD];
const LIBRARIES = [
  "jest@30.5.2",
  "jest-environment-jsdom@30.5.2",
  "vitest@5.1.2",
  "ts-jest@29.4.16",
  "@types/jest@30.0.1",
  "typescript@6.0.3",
  "hono@4.13.27",
  "express@5.3.0",
  "supertest@7.3.2",
  "ioredis@6.2.0",
  "@nestjs/common@12.9.0",
  "@nestjs/core@12.9.0",
  "@nestjs/platform-express@12.9.0",
  "@nestjs/testing@12.9.0",
];

const JEST = [bin("jest"), "--config=nest/package.json", "--cacheDirectory=.jest", "--runInBand"];
const socket = join(project, "http.sock");

let redis: Awaited<ReturnType<typeof startRedis>>;
let service: TidegateProcess;
let serviceUrl: string;

beforeAll(async () => {
  await install(PROGRAMS, LIBRARIES);
  redis = await startRedis();
  service = await startTidegate(`
socket: ${socket}
policies:
  api: { limits: [{ algorithm: token-bucket, capacity: 2, refill: 1/1d }] }
  jobs: { limits: [{ algorithm: concurrency, limit: 1, ttl: 1h }] }
  short: { coordination: local, onStoreFailure: deny, limits: [{ algorithm: concurrency, limit: 1, ttl: 2s }] }
`);
  serviceUrl = `http://127.0.0.1:${service.httpPort}`;
});
afterAll(() => Promise.all([redis?.stop(), service?.stop()]));

/** What programs/library.mjs returns in this process. Each other runtime must return the same. */
const library = await (await import(import.meta.resolve("./programs/library.mjs"))).useLibrary();
const [PAGE_SERVER, PAGE_WORKER] = codeBlocks("docs/runtimes.md")
  .filter(({ flags }) => flags.file !== undefined)
  .map(({ code }) => code);

/** Sends 20 requests at once. Exactly `allowed` must pass, and the others get a 429 with the rate limit headers. */
async function assertLimits(get: () => Promise<Response>, allowed: number): Promise<void> {
  const responses = await Promise.all(Array.from({ length: 20 }, get));

  const withStatus = (wanted: number) => responses.filter(({ status }) => status === wanted);
  assert.equal(withStatus(200).length, allowed);
  assert.equal(withStatus(429).length, 20 - allowed);
  const { headers } = withStatus(429)[0]!;
  assert.match(`${headers.get("ratelimit")}`, /^"api";r=0;t=\d+$/);
  assert.match(`${headers.get("retry-after")}`, /^\d+$/);
}

/**
 * Promise 12: a middleware that holds a permit until the end of a body must not change that body.
 * programs/bodies.mjs serves each body plain, through the fetch wrapper and through Hono.
 */
async function assertSameBodies(url: string, bodies: readonly string[]): Promise<void> {
  const describeResponse = async (path: string) => {
    const response = await fetch(`${url}/${path}`);
    const { byteLength } = await response.arrayBuffer();
    return {
      status: response.status,
      byteLength,
      contentLength: response.headers.get("content-length"),
      contentType: response.headers.get("content-type"),
    };
  };

  for (const body of bodies) {
    const expected = await describeResponse(`plain/${body}`);
    assert.equal(expected.status, 200);
    for (const path of [`wrapper/${body}`, `hono/${body}`]) {
      // The previous request may still hold the permit.
      const actual = await eventually(async () => {
        const attempt = await describeResponse(path);
        assert.notEqual(attempt.status, 429);
        return attempt;
      });
      assert.deepEqual(actual, expected, path);
    }
  }
}

const PERMISSIONS = ["--allow-net", "--allow-env", "--allow-read", `--allow-write=${socket}`];
for (const [program, ...flags] of [["node"], ["bun"], ["deno", "run", ...PERMISSIONS]] as const) {
  test(`${program} decides in memory, in Redis, over HTTP and over a Unix socket`, async () => {
    const output = await run(
      program === "node" ? process.execPath : bin(program),
      ...flags,
      "process.mjs",
      program,
      redis.url,
      serviceUrl,
      `unix:${socket}`,
    );

    // Each decision is its source and the units left. HTTP and the socket reach the same service, and so one count.
    assert.deepEqual(JSON.parse(output), { library, decisions: ["store 1", "local 1", "local 0"] });
  });
}

test("in bun, each worker needs a gossip port of its own", async () => {
  const [first, second] = [await freePort(), await freePort()];
  const start = async (...ports: number[]) =>
    JSON.parse(await run(bin("bun"), "workers.mjs", ...ports.map(String)));

  assert.deepEqual(await start(first, second), ["listens", "listens"]);
  const shared = await freePort();
  assert.deepEqual(await start(shared, shared), ["listens", "wrong listen"]);
});

test("deno waits for a new SQLite store that another process is opening", async () => {
  const output = await run(bin("deno"), "run", "--allow-all", "busy-sqlite.mjs", "busy-counts");
  assert.equal(output.trim(), "store after 3 failures");
});

for (const [program, ...verb] of [
  ["bun", "run"],
  ["deno", "serve", "--host=127.0.0.1"],
] as const) {
  test(`${program} runs the documented server, which limits by address`, async (t) => {
    writeFileSync(
      join(project, "server.ts"),
      PAGE_SERVER!.replace("fetch:", 'hostname: "127.0.0.1", fetch:'),
    );
    const get = await serve(t, bin(program), (port) => [...verb, `--port=${port}`, "server.ts"]);
    // The wait for the server has taken one unit. Outside Cloudflare, the header with another address has no effect.
    await assertLimits(() => get("/", "192.0.2.1"), 2);
  });

  test(`in ${program}, a body with a permit keeps its length and its type`, async (t) => {
    const command = (port: number) => [...verb, `--port=${port}`, "bodies.mjs"];
    await assertSameBodies((await serve(t, bin(program), command)).url, [
      "text",
      "bytes",
      "stream",
    ]);
  });
}

test("in workerd, a body with a permit keeps its length and its type", async (t) => {
  const { url } = await serveWorker(t, "bodies.mjs");
  const bodies = [
    "text",
    "bytes",
    "stream",
    "large",
    "fixed",
    "fixed-large",
    "stale-header",
    "compressed",
    "encoded",
  ];
  await assertSameBodies(url, bodies);
});

test("workerd runs the documented servers, with the modules of Node", async (t) => {
  // The page's Worker asks the service of these tests, with a timeout that a busy machine meets.
  const patientWorker = PAGE_WORKER!
    .replace(/"https:.*?"/, "SERVICE_URL")
    .replace('"500ms"', '"1m"');
  for (const { code, allowed } of [
    { code: PAGE_SERVER!, allowed: 3 },
    { code: patientWorker, allowed: 2 },
  ]) {
    writeFileSync(join(project, "documented.ts"), code);
    const get = await serveWorker(t, "documented.ts", serviceUrl);
    await assertLimits(() => get("/", "192.0.2.2"), allowed);
  }
});

describe("workerd without the modules of Node", () => {
  const scope = suiteScope();
  let proxy: Awaited<ReturnType<typeof startFaultProxy>>;
  let get: Awaited<ReturnType<typeof serveWorker>>;
  const getText = async (path: string) => (await get(path, "192.0.2.3")).text();

  beforeAll(async () => {
    proxy = await startFaultProxy({ target: service.httpPort });
    scope.onTestFinished(() => proxy.stop());
    const flags = '"no_nodejs_compat", "no_nodejs_compat_v2"';
    get = await serveWorker(scope, "worker.mjs", `http://127.0.0.1:${proxy.port}`, flags);
  });

  test("decides in memory", async () =>
    assert.deepEqual(JSON.parse(await getText("/library")), library));

  test("limits concurrent requests", () => assertLimits(() => get("/api", "192.0.2.4"), 2));

  test("releases a permit and refunds a request after the response", async () => {
    for (const path of ["/jobs", "/jobs", "/refund", "/refund"]) {
      await eventually(async () => assert.equal(await getText(path), "hello"));
    }
  });

  for (const limiter of ["memory", "client"]) {
    test(`requests wait for each other in schedule (${limiter})`, async () => {
      const sixAtOnce = () =>
        Promise.all(Array.from({ length: 6 }, () => getText(`/schedule/${limiter}?key=line`)));
      assert.deepEqual(await sixAtOnce(), Array(6).fill("done"));
      assert.equal(await getText(`/schedule/${limiter}?key=line&abandon`), "done");
      assert.deepEqual(await sixAtOnce(), Array(6).fill("done"));
    });
  }

  test("falls back during an outage, and returns to the service", async () => {
    await proxy.turn({ kind: "refuse" });
    for (let times = 0; times < 10; times += 1) assert.equal(await getText("/source"), "fallback");

    await proxy.turn({ kind: "pass" });
    await eventually(async () => assert.equal(await getText("/source"), "local"));
    assert.equal(await getText("/source"), "local");
  });
});

test("Chromium runs a bundle of the library and one of the client", async (t) => {
  const browser = await launchChromium();
  t.onTestFinished(() => browser.close());
  const page = await browser.newPage();
  /** Runs code in the page, with the exports of `entry` in the variable `bundle`. */
  const evaluate = async (entry: string, code: string) =>
    page.evaluate(
      `${await run(bin("esbuild"), entry, "--bundle", "--minify", "--global-name=bundle")} ${code}`,
    );

  // An empty page is no secure context, so it lacks crypto.randomUUID().
  assert.deepEqual(await evaluate("library.mjs", "bundle.useLibrary()"), library);

  await page.goto(`${serviceUrl}/healthz`);
  const check =
    'bundle.createClient({ url: origin, timeout: "1m" }).check({ policy: "api", key: "page" })';
  assert.partialDeepStrictEqual(await evaluate("tidegate-client", check), {
    source: "local",
    remaining: 1,
  });
});

test("Jest runs a CommonJS test without options, and the test of a Nest application", async () => {
  await run(process.execPath, ...JEST, "plain");
  // Nest 12 consists of ES modules, and its own test script has this option.
  await run(process.execPath, "--experimental-vm-modules", ...JEST, "app");
  await run(process.execPath, bin("tsc"), "--project", "nest", "--noEmit");
});

test("Jest passes the tests of the short form in docs/testing.md", async () => {
  const folder = join(project, "short-form");
  mkdirSync(folder);
  writeFileSync(join(folder, "package.json"), JSON.stringify({ type: "commonjs", jest: {} }));
  for (const { flags, code } of codeBlocks("docs/testing.md")) {
    if (flags.file !== undefined) writeFileSync(join(folder, flags.file), code);
  }

  await run(
    process.execPath,
    bin("jest"),
    "--config=short-form/package.json",
    "--cacheDirectory=.jest",
    "--testTimeout=60000",
  );
});

test("under Jest with jsdom, the entry points load and Redis decides", async () => {
  env.REDIS_URL = redis.url;
  await run(process.execPath, ...JEST, "--env=jsdom", "redis.spec");
});

test("the fake timers of Jest and of Vitest move a limiter, and leave it working", async () => {
  await run(process.execPath, ...JEST, "timers");
  await run(process.execPath, ...JEST, "--env=jsdom", "timers");
  await run(process.execPath, bin("vitest"), "run", "--globals", "--root=nest", "timers");
});
