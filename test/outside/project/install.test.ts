// Follows each page that has an `npm install`, from an empty folder to its first result. Tidegate's packages come from
// tarballs, which are packed once for all tests. `followPage` gives a test a terminal in an empty folder, and
// `block(text)`, the page's first code block with that text. The terminal replaces the usual ports by free ones.

import assert from "node:assert/strict";
import { codeBlocks } from "tidegate-test-support/code-blocks";
import { eventually } from "tidegate-test-support/eventually";
import { followPage } from "tidegate-test-support/follow-page";
import { startPostgres } from "tidegate-test-support/postgres-server";
import { startRedis } from "tidegate-test-support/redis-server";
import { Terminal } from "tidegate-test-support/terminal";
import { afterAll, beforeAll, test } from "vitest";
import { read } from "../../tidy/repository-files.ts";
import { NEST_MAIN, NEST_PACKAGES, NEXT_PACKAGES, pinned } from "../frameworks/projects.ts";

/** Its folder gets the tarballs, from the command in docs/install.md. */
const clone = new Terminal();
beforeAll(async () => {
  clone.linkRepository();
  await clone.run(
    codeBlocks("docs/install.md").find(({ code }) => code.includes("npm pack"))!.code,
  );
});
afterAll(() => clone.stop());

/** Rewrites an `npm install`: Tidegate's packages become tarballs, and others get the version of this repository. */
function withPinnedPackages(code: string): string {
  const pin = (name: string) => {
    if (!name.startsWith("tidegate")) return pinned(name);
    const { version } = JSON.parse(read(`node_modules/${name}/package.json`));
    return `${clone.directory}/${name}-${version}.tgz`;
  };
  return code.replace(/(?<=npm install ).*/, (line) => {
    const names = line.split(" ");
    // The other packages of Tidegate depend on the library, which npm must not seek in the registry.
    const library = line.includes("tidegate-") ? ["tidegate"] : [];
    const packages = [...new Set([...names, ...library])];
    return `--prefix . ${packages.map(pin).join(" ")}`;
  });
}

/** Sends the four requests of a start page, and compares the last response with the page. */
async function assertFourthIsDenied(
  terminal: Terminal,
  block: (text: string) => string,
): Promise<void> {
  const startMs = performance.now();
  const output = await terminal.run(block("curl -i"));
  // Each response begins with its status line.
  const responses = output.toLowerCase().split(/(?=http\/1\.1 )/);
  const seconds = (performance.now() - startMs) / 1000;

  const statuses = responses.map((response) => response.split(" ")[1]);
  assert.deepEqual(statuses, ["200", "200", "200", "429"]);

  // The page shows a wait of 60 s. The real one may be shorter by the time that the requests took.
  const asOnPage = (wait: string) => {
    const isExplained = Number(wait) < 60 && Number(wait) + seconds >= 60;
    return isExplained ? "60" : wait;
  };
  const lines = responses[3]!.replace(/(?<=;t=|retry-after: )\d+/g, asOnPage).split("\r\n");
  for (const line of block("HTTP/1.1").toLowerCase().trim().split("\n"))
    assert.ok(lines.includes(line), `${line} is not in ${responses[3]}`);
}

test("the packed library runs the first program, and the service needs one more file", () =>
  followPage("docs/install.md", async (terminal, block) => {
    // The set-up has run this block.
    block("npm pack");
    await terminal.run(`npm init -y; cp ${clone.directory}/*.tgz .\n${block("npm install ./")}`);
    await terminal.write("first.mjs", block("import "));
    assert.equal(await terminal.run("node first.mjs"), block("allowed, 1 left"));

    await terminal.run(block("tidegate-server-"));
    await terminal.write("log.csv", "ms,key\n0,a\n1,a\n");
    const replay = 'tidegate simulate log.csv --limit "fixed-window limit=1 window=1m"';
    assert.match(await terminal.run(`npx --no-install ${replay}`), /Denied: 1 of 2 requests/);
    assert.equal(await terminal.run("ls -d node_modules/tidegate*/ | wc -l"), "2\n");
  }));

test("stores.md counts in PostgreSQL and in SQLite", async (context) => {
  const postgres = await startPostgres();
  context.onTestFinished(() => postgres.stop());

  await followPage("docs/stores.md", async (terminal, block) => {
    await terminal.run(withPinnedPackages(block("npm install")));
    await terminal.write("postgres.mjs", block("postgresStore"));
    await terminal.write("sqlite.mjs", block("sqliteStore"));

    for (const command of [`DATABASE_URL=${postgres.url} node postgres.mjs`, "node sqlite.mjs"])
      assert.equal(await terminal.run(command), block("store 99"));
    // The file of SQLite has kept the count of the first run.
    assert.equal(await terminal.run("node sqlite.mjs"), "store 98\n");
  });
});

for (const tab of ["Express", "Fastify", "Fetch handlers", "Hono", "Koa"]) {
  test(`the tab ${tab} leads to a 429`, () =>
    followPage(`docs/start/http.md#${tab}`, async (terminal, block) => {
      await terminal.run(withPinnedPackages(block("npm install")));
      await terminal.write("server.mjs", block("import "));
      await terminal.start("node server.mjs", "3000");
      await assertFourthIsDenied(terminal, block);
    }));
}

test("the tab NestJS leads to a 429", () =>
  followPage("docs/start/http.md#NestJS", async (terminal, block) => {
    await terminal.write("package.json", '{ "type": "module" }');
    await terminal.write("src/main.ts", NEST_MAIN);
    await terminal.run(`npm install --prefix . ${NEST_PACKAGES}`);
    await terminal.run(withPinnedPackages(block("npm install")));
    await terminal.write("src/app.module.ts", block("AppModule"));

    await terminal.start(
      "tsc --noCheck --experimentalDecorators src/*.ts; node src/main.js",
      "3000",
    );
    // The page shows the policy name "3-per-1m", but this tab calls its policy "api".
    await assertFourthIsDenied(terminal, (text) => block(text).replaceAll("3-per-1m", "api"));
  }));

test("the tab Next.js leads to a 429", () =>
  followPage("docs/start/http.md#Next.js", async (terminal, block) => {
    await terminal.run(`npm install --prefix . ${NEXT_PACKAGES}`);
    await terminal.run(withPinnedPackages(block("npm install")));
    await terminal.write("app/api/hello/route.js", block("export const GET"));
    await terminal.start("NEXT_TELEMETRY_DISABLED=1 npx next dev --hostname localhost", "3000");
    await assertFourthIsDenied(terminal, (text) =>
      block(text).replace(":3000", "$&/api/hello").replaceAll("3-per-1m", "api"),
    );
  }));

for (const page of ["docs/start/grpc.md", "docs/start/socket-io.md", "docs/start/ws.md"]) {
  test(`${page} leads to its output`, () =>
    followPage(page, async (terminal, block) => {
      await terminal.run(withPinnedPackages(block("npm install")));
      await terminal.write("demo.mjs", block("import "));

      const output = codeBlocks(page).find(({ flags }) => "output" in flags)!.code;
      assert.equal(await terminal.run("node demo.mjs"), output);
    }));
}

for (const page of ["docs/redis.md", "docs/drop-in.md", "packages/tidegate/npm-readme.md"]) {
  test(`${page} installs all packages for Redis`, (t) =>
    followPage(page, async (terminal, block) => {
      const redis = await startRedis();
      t.onTestFinished(redis.stop);
      await terminal.run(withPinnedPackages(block("npm install")));
      await terminal.write(
        "check.mjs",
        `import { createLimiter, tokenBucket } from "tidegate";
        import { redisStore } from "tidegate/redis";
        const api = { timeout: "1s", limits: [tokenBucket({ capacity: 100, refill: "1/m" })] };
        const limiter = createLimiter({ store: redisStore({ url: "${redis.url}" }), policies: { api } });
        console.log((await limiter.check({ policy: "api", key: "ada" })).source);
        await limiter.close();`,
      );

      await eventually(async () => assert.equal(await terminal.run("node check.mjs"), "store\n"));
    }));
}

for (const page of ["docs/client.md", "packages/client/npm-readme.md"]) {
  test(`${page} leads to a call of the service`, () =>
    followPage(page, async (terminal, block) => {
      await terminal.start(withPinnedPackages(block("npm install")));
      await terminal.write("client.mts", block("import "));

      // grep fails until the service has counted a request.
      await eventually(() =>
        terminal.run(
          "node client.mts; curl -s localhost:8082/metrics | grep '^rate_limiter_request_total.* [1-9]'",
        ),
      );
    }));
}

test("the README of the server leads to a decision", () =>
  followPage("packages/server/npm-readme.md", async (terminal, block) => {
    await terminal.start(withPinnedPackages(block("npm install")));
    assert.match(await terminal.run(block("curl")), /"allowed":true/);
  }));

test("service.md leads to a denial", () =>
  followPage("docs/start/service.md", async (terminal, block) => {
    await terminal.run(withPinnedPackages(block("npm install")));
    await terminal.write("tidegate.yaml", block("policies:"));
    await terminal.start(block("tidegate serve"));
    assert.equal(await terminal.run(block("curl")), block('"allowed":false'));
  }));
