// Deploys each framework of docs/start/http.md as that framework's own documentation says, with the packed library and
// its default options. A project is built, its output is copied away, and the project is deleted. Two processes then
// run from the copy, with a Redis that is 100 ms away. docs/compatibility.md lists the rows.

import assert from "node:assert/strict";
import { once } from "node:events";
import { cpSync, rmSync } from "node:fs";
import { get } from "node:http";
import { join } from "node:path";
import { codeBlocks } from "tidegate-test-support/code-blocks";
import { eventually } from "tidegate-test-support/eventually";
import { startFaultProxy } from "tidegate-test-support/fault-proxy";
import { packPackages } from "tidegate-test-support/packed";
import { startRedis } from "tidegate-test-support/redis-server";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { Terminal } from "tidegate-test-support/terminal";
import { beforeAll, describe, type TestContext, test } from "vitest";
import { ROOT, read } from "../../tidy/repository-files.ts";
import { NEST_MAIN, NEST_PACKAGES, NEXT_PACKAGES, NUXT_FILES, pinned } from "./projects.ts";

interface Deployment {
  /** A folder of examples/ that the project starts from. */
  readonly example?: string;
  readonly files: Record<string, string>;
  /** Further arguments of `npm install`, besides Tidegate and ioredis. */
  readonly install?: string;
  readonly build?: string;
  /** The files and folders to deploy. If the lock file is among them, the copy installs its own packages. */
  readonly output: string;
  readonly start: string;
  /** A limited path. Default: "/". */
  readonly path?: string;
}

const ROUND_TRIP_MS = 100;
const ENV = "NEXT_TELEMETRY_DISABLED=1 NUXT_TELEMETRY_DISABLED=1";
const MANIFESTS = "package.json package-lock.json";
const STORE = "store: redisStore({ url: process.env.REDIS_URL })";
const THREE_ALLOWED = [200, 200, 200, 429];

/** Returns the first block of a tab that contains `text`. */
function block(tab: string, text = "import "): string {
  return codeBlocks(`docs/start/http.md#${tab}`).find(({ code }) => code.includes(text))!.code;
}

/** Adds the Redis store to a block. Its limit becomes 3 a day, so that no unit returns during a test. */
function withRedis(code: string): string {
  const name = code.includes("name: ") ? "" : 'name: "api", ';
  const withStore = code.includes("createLimiter({")
    ? code.replace("createLimiter({", `$& ${STORE},`)
    : code.replace("limit: 3", `${name}${STORE}, $&`);

  return `import { redisStore } from "tidegate/redis";\n${withStore}`
    .replace('window: "1m"', 'window: "1d"')
    .replace('capacity: 1000, refill: "5/s"', 'capacity: 3, refill: "1/d"')
    .replace("3000", "Number(process.env.PORT)");
}

function plainServer(tab: string, ...packages: string[]): Deployment {
  return {
    files: { "server.mjs": withRedis(block(tab)) },
    install: pinned(...packages),
    output: `server.mjs ${MANIFESTS}`,
    start: "node server.mjs",
  };
}

function standaloneNext(files: Record<string, string>, path: string, flags = ""): Deployment {
  return {
    files: { ...files, "next.config.js": 'export default { output: "standalone" };' },
    install: NEXT_PACKAGES,
    build: `npx next build ${flags}`,
    output: ".next/standalone",
    start: "HOSTNAME=127.0.0.1 node standalone/server.js",
    path,
  };
}

const NEXT_ROUTE = { "app/api/hello/route.js": withRedis(block("Next.js", "export const GET")) };
const NEXT_PROXY = {
  "limiter.js": withRedis(block("Next.js", "createLimiter")),
  "proxy.js": block("Next.js", "NextResponse"),
  "app/shop/route.js": 'export const GET = () => new Response("Shop");',
};

const SVELTEKIT: Deployment = {
  example: "sveltekit",
  files: {
    "src/hooks.server.js": withRedis(block("SvelteKit")),
    "src/routes/api/price/+server.js": "export const GET = () => Response.json({ price: 42 });",
  },
  build: "npm run build",
  output: `build ${MANIFESTS}`,
  start: "node build",
  path: "/offer",
};

const DEPLOYMENTS: Record<string, Deployment> = {
  Express: plainServer("Express", "express"),
  Fastify: plainServer("Fastify", "fastify"),
  Hono: plainServer("Hono", "hono", "@hono/node-server"),
  Koa: plainServer("Koa", "koa"),
  "Fetch handlers": plainServer("Fetch handlers", "@hono/node-server"),
  NestJS: {
    files: { "src/main.ts": NEST_MAIN, "src/app.module.ts": withRedis(block("NestJS")) },
    install: NEST_PACKAGES,
    build: "tsc --noCheck --experimentalDecorators --outDir dist src/*.ts",
    output: `dist ${MANIFESTS}`,
    start: "node dist/main.js",
  },
  "Next.js, route handler": standaloneNext(NEXT_ROUTE, "/api/hello"),
  "Next.js, with webpack": standaloneNext(NEXT_ROUTE, "/api/hello", "--webpack"),
  "Next.js, proxy": standaloneNext(NEXT_PROXY, "/shop"),
  SvelteKit: SVELTEKIT,
  // The adapter bundles the packages in devDependencies.
  "SvelteKit, bundled": { ...SVELTEKIT, install: "--save-dev" },
  Nuxt: {
    files: { ...NUXT_FILES, "server/middleware/rate-limit.js": withRedis(block("Nuxt")) },
    build: "npx nuxt build",
    output: ".output",
    start: "node .output/server/index.mjs",
  },
};

describe("a deployed application", { tags: "release", timeout: 900_000 }, () => {
  let tarball: string;
  beforeAll(() => {
    tarball = packPackages(temporaryFolder("packed"), ["tidegate"]).get("tidegate")!;
  });

  for (const [name, deployment] of Object.entries(DEPLOYMENTS)) {
    test(`${name} counts across two processes, and limits through an outage`, async (t) => {
      assert.ok(read("docs/compatibility.md").includes(`\n| ${name} | \``), "the page lists it");
      const host = await deploy(deployment, tarball);
      const redis = await startDistantRedis(t);
      const [first, second] = await startTwoProcesses(t, host, deployment, redis.url);

      // On a busy machine a check may time out, and its process then counts alone. So each attempt is a new caller.
      const assertSharedLimit = async () => {
        assert.deepEqual(await visit([first, second, first, second]), THREE_ALLOWED);
      };
      await eventually(assertSharedLimit);

      await redis.stop();
      // The second caller at each process must be served, although the first has used up its limit.
      for (const url of [first, first, second, second]) {
        assert.deepEqual(await visit([url, url, url, url]), THREE_ALLOWED);
      }

      await redis.startAgain();
      await eventually(assertSharedLimit);
    });
  }
});

/** Builds a project, copies its output away, and deletes it. Returns a terminal in the folder of the copy. */
async function deploy(deployment: Deployment, tarball: string): Promise<Terminal> {
  const { example, files, install = "", build, output } = deployment;
  const project = new Terminal();
  const host = new Terminal();

  await project.write("package.json", '{ "type": "module" }');
  if (example !== undefined) {
    cpSync(join(ROOT, "examples", example), project.directory, { recursive: true });
  }
  for (const [file, text] of Object.entries(files)) await project.write(file, text);
  await project.run(`npm install --ignore-scripts ${tarball} ${pinned("ioredis")} ${install}`);

  // As on most build servers, no Redis answers at this URL.
  if (build !== undefined) await project.run(`${ENV} REDIS_URL=redis://127.0.0.1:6379 ${build}`);

  await project.run(`cp -RP ${output} ${host.directory}`);
  rmSync(project.directory, { recursive: true });
  if (output.includes(MANIFESTS)) await host.run("npm ci --omit=dev --ignore-scripts");
  return host;
}

async function startDistantRedis(t: TestContext) {
  let redis = await startRedis();
  const network = await startFaultProxy({ target: redis.port });
  await network.turn({ kind: "delay", ms: ROUND_TRIP_MS / 2 });
  t.onTestFinished(async () => {
    await Promise.all([network.stop(), redis.stop()]);
  });

  return {
    url: `redis://127.0.0.1:${network.port}`,
    stop: () => redis.stop(),
    async startAgain() {
      redis = await startRedis();
      network.leadTo(redis.port);
    },
  };
}

/** Returns the URL of the limited path at each process. */
async function startTwoProcesses(
  t: TestContext,
  host: Terminal,
  { start, path = "/" }: Deployment,
  redisUrl: string,
): Promise<[string, string]> {
  t.onTestFinished(() => host.stop());

  const startOn = async (port: string) => {
    const variables = `${ENV} NODE_ENV=production REDIS_URL=${redisUrl} PORT=${port}`;
    const output = await host.start(`${variables} ${start}`, port);
    t.onTestFailed(() => console.error(output().slice(-3_000)));
    return host.withPorts(`http://127.0.0.1:${port}${path}`);
  };
  return [await startOn("3000"), await startOn("8090")];
}

let callers = 0;

/** Requests the URLs in turn, as a new caller with an IP address of its own. Returns the statuses. */
async function visit(urls: string[]): Promise<number[]> {
  callers += 1;
  const address = `127.1.${callers >> 8}.${callers & 0xff}`;
  // Next.js only gets the address from this header.
  const options = { localAddress: address, headers: { "x-forwarded-for": address }, agent: false };

  const statuses: number[] = [];
  for (const url of urls) {
    const [response] = await once(get(url, options), "response");
    statuses.push(response.resume().statusCode);
  }
  return statuses;
}
