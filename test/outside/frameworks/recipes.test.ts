// Follows the pages about other packages word for word, with those packages. One installation serves all pages. Most
// pages have a program try.ts and show its output; `block(text)` returns the first code block of the page that contains
// the text. The programs in claims/ check what the pages say about the other packages themselves.

import assert from "node:assert/strict";
import { copyFileSync, symlinkSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { codeBlocks } from "tidegate-test-support/code-blocks";
import { eventually } from "tidegate-test-support/eventually";
import { followPage } from "tidegate-test-support/follow-page";
import { freePort } from "tidegate-test-support/free-port";
import { type RedisServer, startRedis } from "tidegate-test-support/redis-server";
import { Terminal } from "tidegate-test-support/terminal";
import { afterAll, beforeAll, test } from "vitest";
import { ROOT } from "../../tidy/repository-files.ts";
import { watchApplication } from "./watch-application.ts";

const VERSIONS = {
  "@modelcontextprotocol/client": "2.6.0",
  "@modelcontextprotocol/sdk": "1.32.3",
  "@modelcontextprotocol/server": "2.6.0",
  "@opentelemetry/api": "1.10.0",
  "@opentelemetry/exporter-prometheus": "0.302.0",
  "@opentelemetry/sdk-metrics": "3.1.2",
  "@socket.io/redis-adapter": "8.3.0",
  "@trpc/client": "11.25.2",
  "@trpc/server": "11.25.2",
  "better-auth": "1.7.30",
  bullmq: "6.9.0",
  graphql: "17.1.0",
  "graphql-query-complexity": "2.0.0",
  "graphql-yoga": "6.2.0",
  ioredis: "6.2.0",
};
/** The condition makes Node load the library's sources, so that it needs no build. */
const NODE = "node --conditions=@tidegate/source";
const CHECK_TYPES =
  "tsc --noEmit --strict --skipLibCheck --allowImportingTsExtensions --module nodenext --types node " +
  `--typeRoots "${ROOT}node_modules/@types" --customConditions @tidegate/source *.ts`;
/** Makes the calls of the page's try.ts, with version 1 of the SDK of MCP. */
const CALL_VERSION_1 = `
import { Client } from "@modelcontextprotocol/sdk/client/index.js";
import { InMemoryTransport } from "@modelcontextprotocol/sdk/inMemory.js";
import { mcp } from "./version-1.ts";
const client = new Client({ name: "agent", version: "1.0.0" });
const [near, far] = InMemoryTransport.createLinkedPair();
await Promise.all([mcp.connect(far), client.connect(near)]);
for (const name of ["radar", "radar", "forecast", "forecast", "forecast", "outlook", "outlook"]) {
  const { content, _meta } = await client.callTool({ name });
  console.log(name, content[0].text, _meta?.retryAfterMs > 0);
}`;

const installation = new Terminal();
let redis: RedisServer;
beforeAll(async () => {
  redis = await startRedis();
  const pins = Object.entries(VERSIONS).map((pin) => pin.join("@"));
  await installation.run(`npm install --prefix . --ignore-scripts ${pins.join(" ")}`);
  symlinkSync(
    join(ROOT, "packages/tidegate"),
    join(installation.directory, "node_modules/tidegate"),
  );
});
afterAll(() => Promise.all([installation.stop(), redis.stop()]));

/** Gives an empty folder the packages that the page installs, saves its files, and checks their types. */
async function preparePage(
  page: string,
  terminal: Terminal,
  block: (text: string) => string,
  extraPackages = "",
) {
  terminal.ports[6379] = redis.port;
  await terminal.write("package.json", '{ "type": "module" }');
  // The first two words are "npm install".
  const packages = `${block("npm install")} ${extraPackages}`.trim().split(/\s+/).slice(2);
  for (const name of packages) {
    const path = `node_modules/${name}`;
    await terminal.run(
      `mkdir -p $(dirname ${path}); ln -s ${installation.directory}/${path} ${path}`,
    );
  }

  for (const { flags, code } of codeBlocks(page)) {
    if (flags.file !== undefined) await terminal.write(flags.file, block(code));
  }
  await terminal.run(CHECK_TYPES);
}

test("better-auth.md leads to its output, with Redis and without", () =>
  followPage("docs/recipes/better-auth.md", async (terminal, block) => {
    await preparePage("docs/recipes/better-auth.md", terminal, block);

    assert.equal(await terminal.run(`${NODE} try.ts`), block("429 true"));
    const keys = await terminal.run(`redis-cli -p 6379 keys '*better-auth*'`);
    assert.match(keys, /203\.0\.113\.9\|\/sign-in\/email/);

    // Nothing listens on this port, so Redis is down.
    terminal.ports[6379] = await freePort();
    await terminal.write("auth.ts", block("betterAuth("));
    assert.equal(await terminal.run(`${NODE} try.ts`), block("429 true"));
  }));

test("trpc.md leads to its output", () =>
  followPage("docs/recipes/trpc.md", async (terminal, block) => {
    await preparePage("docs/recipes/trpc.md", terminal, block);
    assert.equal(await terminal.run(`${NODE} try.ts`), block("TOO_MANY_REQUESTS true"));
  }));

test("bullmq.md leads to its output, and its workers pause and stop as it describes", () =>
  followPage("docs/recipes/bullmq.md", async (terminal, block) => {
    await preparePage("docs/recipes/bullmq.md", terminal, block);
    assert.equal(await terminal.run(`${NODE} try.ts`), block("ada delayed"));

    // A report ends when the test allows it, however slow the machine is.
    const work = 'process.send(job.id); await new Promise((end) => process.once("message", end));';
    await terminal.write("reports.ts", block("SIGTERM").replace("// Write the report here.", work));
    const file = "bullmq-workers.mjs";
    copyFileSync(join(import.meta.dirname, "claims", file), join(terminal.directory, file));
    await terminal.run(`${NODE} ${file}`);
  }));

test("mcp.md leads to its output, with both versions of the SDK", () =>
  followPage("docs/recipes/mcp.md", async (terminal, block) => {
    await preparePage("docs/recipes/mcp.md", terminal, block, "@modelcontextprotocol/sdk");
    await terminal.write("version-1.mjs", CALL_VERSION_1);

    for (const file of ["try.ts", "version-1.mjs"]) {
      const output = await terminal.run(`${NODE} ${file}`);
      // The page shows a wait of 60 seconds, of which some may have passed since the first call.
      assert.equal(output.replace(/in [345]\d /g, "in 60 "), block("Sunny. false"));
    }
  }));

/** Returns a function that runs one operation of a fixed document, and returns its first error, if any. */
async function createGraphqlCaller(terminal: Terminal) {
  const introspection = await terminal.run(`node -p 'require("graphql").getIntrospectionQuery()'`);
  const query = `${introspection} query Mixed { __schema { description } books(first: 500) { title } }
      query Cheap { __typename } query Books($n: Int!) { ...books }
      fragment books on Query { books(first: $n) { title } }`;

  return async (operationName: string, variables: object | null) => {
    const response = await fetch(`http://127.0.0.1:${terminal.ports[3000]}/graphql`, {
      method: "POST",
      headers: { "content-type": "application/json" },
      body: JSON.stringify({ query, operationName, variables }),
    });
    return JSON.parse(await response.text()).errors?.[0];
  };
}

test("graphql.md leads to its output, and charges variables, fragments and the chosen operation", () =>
  followPage("docs/recipes/graphql.md", async (terminal, block) => {
    await preparePage("docs/recipes/graphql.md", terminal, block);
    await terminal.start(`${NODE} server.ts`, "3000");
    assert.equal(await terminal.run(`${NODE} try.ts`), block("200 null"));

    const errorOf = await createGraphqlCaller(terminal);

    // The limit is 100 points an hour. A list costs one point, and one more for each item.
    const neverFits = { code: "RATE_LIMITED", retryAfterMs: null };
    assert.deepEqual((await errorOf("Books", { n: 2e9 })).extensions, neverFits);
    assert.match((await errorOf("Books", { n: "ten" })).message, /Int cannot represent/);
    assert.deepEqual((await errorOf("Mixed", null)).extensions, neverFits);
    assert.equal(await errorOf("IntrospectionQuery", null), undefined);

    // 34 points are left. The cheap query takes one, so 33 books no longer fit, but 32 do.
    assert.equal(await errorOf("Cheap", null), undefined);
    assert.ok((await errorOf("Books", { n: 33 })).extensions.retryAfterMs > 0);
    assert.equal(await errorOf("Books", { n: 32 }), undefined);
  }));

// These programs run in the folder of the packages.
for (const name of ["better-auth", "bullmq", "mcp", "socket-io", "trpc"]) {
  test(`the claims of the recipes about ${name} are true`, async () => {
    const file = `${name}.mjs`;
    copyFileSync(join(import.meta.dirname, "claims", file), join(installation.directory, file));
    await installation.run(
      `REDIS_PORT=${redis.port} NODE_PATH="${ROOT}node_modules" ${NODE} ${file}`,
    );
  });
}

test("monitoring.md leads to its output", () =>
  followPage("docs/monitoring.md", async (terminal, block) => {
    await preparePage("docs/monitoring.md", terminal, block);
    await terminal.start(`${NODE} metrics.ts`, "8082");
    await eventually(async () =>
      assert.equal(await terminal.run(block("curl")), block('allowed="true"')),
    );
  }));

test("the dashboard and the alerts work for an application, as monitoring.md describes", async (t) => {
  const require = createRequire(join(installation.directory, "package.json"));
  const { PrometheusExporter } = require("@opentelemetry/exporter-prometheus");
  const { MeterProvider } = require("@opentelemetry/sdk-metrics");
  const port = await freePort();
  const provider = new MeterProvider({ readers: [new PrometheusExporter({ port })] });
  t.onTestFinished(() => provider.shutdown());

  await watchApplication(t, { meter: provider.getMeter("tidegate"), port, url: redis.url });
});
