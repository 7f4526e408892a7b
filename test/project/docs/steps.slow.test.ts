// Runs the code blocks of the documentation that start a service, or need input that their page does not show.
// `followPage` gives each test a shell in a temporary folder, in which free ports replace the usual ones, and
// `block(text)`, which returns the page's first block with that text. It fails if a block names this file as its test
// and is not used. Where a page prints "…", the test fills in a value.

import assert from "node:assert/strict";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { eventually } from "tidegate-test-support/eventually";
import { followPage } from "tidegate-test-support/follow-page";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import type { Terminal } from "tidegate-test-support/terminal";
import { test } from "vitest";
import { POLICIES } from "../../../packages/server/test/config/support.ts";
import { startReceiver } from "../../../packages/server/test/node/webhook/support.ts";
import { ROOT, read } from "../../tidy/repository-files.ts";
import { listedPaths } from "./listed-paths.ts";

const LOGIN = `curl -s localhost:8080/v1/check -H content-type:application/json -d '{"policy":"login","key":"ada"}'`;
const GRPC_PORT = "8081";
const ADMIN_PORT = "8082";
/** The W3C header of a sampled trace: version, trace id, span id and flags. */
const SAMPLED_TRACE = `traceparent:00-${"a".repeat(32)}-${"b".repeat(16)}-01`;

type FindBlock = (text: string) => string;

async function assertLocalTokenWorks(terminal: Terminal, block: FindBlock): Promise<void> {
  await terminal.start("tidegate serve", ADMIN_PORT);
  const status = "curl -fsS localhost:8082/admin/v1/status";
  await assert.rejects(terminal.run(status), /error: 401/);

  const token = (await terminal.run(block("token show"))).trim();
  assert.match(
    await terminal.run(`${status} -H "authorization: Bearer ${token}"`),
    /"caller":"local"/,
  );
  await terminal.stop();
}

async function assertAdminCallsNeedToken(terminal: Terminal, block: FindBlock): Promise<void> {
  await terminal.start(block("token new"), ADMIN_PORT);
  await eventually(async () => assert.match(await terminal.run(LOGIN), /"allowed":true/));
  await assert.rejects(terminal.run("curl -fsS localhost:8082/admin/v1/status"), /error: 401/);
  await terminal.stop();
}

async function assertCommandCallsOverTls(terminal: Terminal, block: FindBlock): Promise<void> {
  const token = "the-token-of-alice-in-this-test";
  const fixtureByFile = { server: "certificate", "server-key": "key", ca: "ca" };
  for (const [file, fixture] of Object.entries(fixtureByFile)) {
    await terminal.write(`${file}.pem`, read(`test/fixtures/tls/nodes/${fixture}.pem`));
  }

  const access = block("ALICE_TOKEN").replace("[admin]", "[check]");
  await terminal.write("tidegate.yaml", block("tls:") + access + POLICIES.replace("api", "login"));
  await terminal.start(`ALICE_TOKEN=${token} tidegate serve`);

  const check = block("TIDEGATE_CA").replace("…", token).replace("limits.example.org", "127.0.0.1");
  await eventually(() => terminal.run(check));
}

test("an admin token protects admin calls, and a command calls over TLS", { tags: "release" }, () =>
  followPage("docs/access.md", async (terminal, block) => {
    await assertLocalTokenWorks(terminal, block);
    await assertAdminCallsNeedToken(terminal, block);
    await assertCommandCallsOverTls(terminal, block);
  }),
);

test("the id of a denial leads to its key", () =>
  followPage("docs/admin.md", async (terminal, block) => {
    await terminal.start("tidegate serve", ADMIN_PORT);
    // Logs in until a response is a denial, whose id begins with "tgd_".
    const id = await eventually(async () => /:tgd_([^"]+)/.exec(await terminal.run(LOGIN))![1]!);
    assert.match(await terminal.run(block("tgd_…").replace("…", id)), /\bada\b/);
  }));

test("the service sends spans to the collector", { tags: "release" }, (t) =>
  followPage("docs/monitoring.md", async (terminal, block) => {
    const collector = createServer((_, response) => response.end()).listen(0, "127.0.0.1");
    t.onTestFinished(() => {
      collector.close();
    });
    await once(collector, "listening");
    const address = `127.0.0.1:${(collector.address() as AddressInfo).port}`;
    await terminal.start(block("TIDEGATE_TRACING_URL").replace("collector:4318", address));

    const paths: unknown[] = [];
    collector.on("request", ({ url }) => paths.push(url));
    await terminal.run(`${LOGIN} -H ${SAMPLED_TRACE}`);
    await eventually(() => assert.equal(paths[0], "/v1/traces"));
  }),
);

test(
  "files of envoyproxy/ratelimit are checked, served and imported",
  { tags: "release", skip: withoutRedis },
  (t) =>
    followPage("docs/coming-from/envoy-ratelimit.md", async (terminal, block) => {
      const redis = await startRedis();
      t.onTestFinished(redis.stop);
      terminal.ports[6379] = redis.port;
      await terminal.write(
        "ratelimit/config/edge.yaml",
        "{ domain: edge, descriptors: [{ key: user, rate_limit: { unit: day, requests_per_unit: 2 } }] }",
      );
      await terminal.start(block("tidegate ratelimit"));
      const body = '{"domain":"edge","descriptors":[{"entries":[{"key":"user","value":"a"}]}]}';
      await eventually(() => terminal.run(`curl -sf 127.0.0.1:8080/json -d '${body}'`));
      await terminal.stop();

      await terminal.write("tidegate.yaml", block("files:").replace("0.0.0.0", "127.0.0.1"));
      const log = await terminal.start(block("tidegate serve"), GRPC_PORT);
      await eventually(() => assert.match(log(), /edge\.user/));

      await terminal.run(block("config import"));
      assert.match(await terminal.run("tidegate config check imported.yaml"), /edge\.user/);
    }),
);

test("the nightly job sends the periods of the last week", async (context) => {
  const receiver = await startReceiver(context);
  await followPage("docs/recipes/plans.md", async (terminal, block) => {
    await terminal.write("tidegate.yaml", block("policies:\n"));
    await terminal.start("tidegate serve", ADMIN_PORT);

    // Today's range is not final in the first two minutes of the day.
    const script = block("# send-usage.sh").replace("date -u +", "date -u -d yesterday +");
    await terminal.write("send-usage.sh", script.replaceAll("/tmp/", ""));
    await terminal.run(
      `ADMIN_URL=http://127.0.0.1:8082 BILLING_URL=${receiver.url} sh send-usage.sh`,
    );

    const { from, to, rows, losses } = JSON.parse(receiver.received[0]!.body);
    assert.equal(Date.parse(to) - Date.parse(from), 6 * 86_400_000);
    assert.partialDeepStrictEqual({ rows, losses }, { rows: [], losses: [{ kind: "before" }] });
  });
});

test("a wrong configuration gives the errors of the page", () =>
  followPage("docs/configuration.md", async (terminal, block) => {
    const wrongPolicies = block("policies:")
      .replace("capacity: 100", "capacity: 1.5")
      .replace("refill: 10/s", "refill: 10");
    // The page's errors have line numbers, by which the store is in line 2.
    await terminal.write("tidegate.yaml", ["", "store: memroy", wrongPolicies].join("\n"));

    const output = await terminal.run(
      "TIDEGATE_LOG_LEVEL=INFO tidegate config check tidegate.yaml 2>&1 || test $? = 2",
    );

    const errorsOfPage = block("memroy");
    for (const part of errorsOfPage.split("…")) assert.ok(output.includes(part), output);
  }));

test("the listed folders and files exist", () =>
  followPage("ARCHITECTURE.md", async (_, block) => {
    const layerDiagram = block("an application  ");
    for (const [folder] of layerDiagram.matchAll(/\w+\//g)) {
      assert.ok(existsSync(join(ROOT, "packages/tidegate/src", folder)), `there is no ${folder}`);
    }

    const fileListing = block("src/index.ts");
    for (const path of listedPaths(fileListing)) {
      assert.ok(existsSync(path), `there is no ${path}`);
    }
  }));

test("steps that leave out a block fail", () =>
  assert.rejects(
    followPage("docs/admin.md", async () => {}),
    /no step uses this block/,
  ));
