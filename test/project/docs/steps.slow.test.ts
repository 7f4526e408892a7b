// Blocks that start a service, or need input that their page does not show.

import assert from "node:assert/strict";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { dirname, join } from "node:path";
import { eventually } from "tidegate-test-support/eventually";
import { followPage } from "tidegate-test-support/follow-page";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { test } from "vitest";
import { POLICIES } from "../../../packages/server/test/config/support.ts";
import { ROOT, read } from "../../tidy/repository-files.ts";

const LOGIN = `curl -s localhost:8080/v1/check -H content-type:application/json -d '{"policy":"login","key":"ada"}'`;

test("an admin token protects admin calls, and a command calls over TLS", { tags: "long" }, () =>
  followPage("docs/access.md", async (terminal, block) => {
    await terminal.start(block("token new"), "8082");
    await eventually(async () => assert.match(await terminal.run(LOGIN), /"allowed":true/));
    await assert.rejects(terminal.run("curl -fsS localhost:8082/admin/v1/status"), /error: 401/);
    await terminal.stop();

    const token = "the-token-of-alice-in-this-test";
    const files = { server: "certificate", "server-key": "key", ca: "ca" };
    for (const [name, fixture] of Object.entries(files))
      await terminal.write(`${name}.pem`, read(`test/fixtures/tls/nodes/${fixture}.pem`));
    const access = block("ALICE_TOKEN").replace("[admin]", "[check]");
    await terminal.write(
      "tidegate.yaml",
      block("tls:") + access + POLICIES.replace("api", "login"),
    );
    await terminal.start(`ALICE_TOKEN=${token} tidegate serve`);

    const check = block("TIDEGATE_CA")
      .replace("…", token)
      .replace("limits.example.org", "127.0.0.1");
    await eventually(() => terminal.run(check));
  }),
);

test("the id of a denial leads to its key", () =>
  followPage("docs/admin.md", async (terminal, block) => {
    await terminal.start("tidegate serve", "8082");
    const id = await eventually(async () => /:tgd_([^"]+)/.exec(await terminal.run(LOGIN))![1]!);
    assert.match(await terminal.run(block("tgd_…").replace("…", id)), /\bada\b/);
  }));

test("the service sends spans to the collector", { tags: "long" }, (t) =>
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
    await terminal.run(`${LOGIN} -H traceparent:00-${"a".repeat(32)}-${"b".repeat(16)}-01`);
    await eventually(() => assert.equal(paths[0], "/v1/traces"));
  }),
);

test(
  "files of envoyproxy/ratelimit are checked, served and imported",
  { tags: "long", skip: withoutRedis },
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
      const log = await terminal.start(block("tidegate serve"), "8081");
      await eventually(() => assert.match(log(), /edge\.user/));

      await terminal.run(block("config import"));
      assert.match(await terminal.run("tidegate config check imported.yaml"), /edge\.user/);
    }),
);

test("a wrong configuration gives the errors of the page", () =>
  followPage("docs/configuration.md", async (terminal, block) => {
    const policies = block("policies:").replace("100", "1.5").replace("10/s", "10");
    await terminal.write("tidegate.yaml", `\nstore: memroy\n${policies}`);

    const output = await terminal.run(
      "TIDEGATE_LOG_LEVEL=INFO tidegate config check tidegate.yaml 2>&1 || test $? = 2",
    );

    for (const part of block("memroy").split("…")) assert.ok(output.includes(part), output);
  }));

test("the listed folders and files exist", () =>
  followPage("ARCHITECTURE.md", async (_, block) => {
    for (const [folder] of block("an application  ").matchAll(/\w+\//g))
      assert.ok(existsSync(join(ROOT, "packages/tidegate/src", folder)), `there is no ${folder}`);

    let parent = "";
    // A name after a single space is in the same folder as the name before it.
    const paths = /(?<=^| {2}| (?=src\/))[\w/-]+(\/|\.ts)( [\w-]+(\/|\.ts))*(?= )/gm;
    for (const [names] of block("src/index.ts").matchAll(paths)) {
      const [first = "", ...others] = names.split(" ");
      if (first.startsWith("packages/")) parent = first;
      const path = join(ROOT, first.startsWith("src/") ? parent : "", first);
      for (const one of [path, ...others.map((name) => join(dirname(path), name))])
        assert.ok(existsSync(one), `there is no ${one}`);
    }
  }));

test("steps that leave out a block fail", () =>
  assert.rejects(
    followPage("docs/admin.md", async () => {}),
    /no step uses this block/,
  ));
