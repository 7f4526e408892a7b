// The Grafana dashboard and the alert rules that we ship. The first tests only read the files. The others share a real
// Prometheus, which watches two services on one Redis, and whose alerts wait seconds instead of minutes. Their order
// matters: the last two stop Redis and then the services.

import assert from "node:assert/strict";
import { type ChildProcess, spawnSync } from "node:child_process";
import { join } from "node:path";
import { codeBlocks } from "tidegate-test-support/code-blocks";
import { eventually } from "tidegate-test-support/eventually";
import { freePort } from "tidegate-test-support/free-port";
import { type RedisServer, startRedis } from "tidegate-test-support/redis-server";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { startTidegate, type TidegateProcess } from "tidegate-test-support/tidegate-process";
import { afterAll, beforeAll, describe, test } from "vitest";
import { parse, stringify } from "yaml";
import { anchorsOf } from "../../tidy/document-rules.ts";
import { ROOT, read } from "../../tidy/repository-files.ts";
import {
  ALERTS,
  alerts,
  dashboard,
  fillIn,
  panels,
  promtool,
  rules,
  startPrometheus,
  variables,
} from "./prometheus.ts";

test("the alert rules fire when they should, and only then", () => {
  promtool(["check", "rules", "--lint=all", "--lint-fatal", ALERTS]);
  promtool(["test", "rules", "test/outside/deploy/alerts.test.yaml"]);
});

test("each alert links to its runbook", () => {
  assert.equal(alerts.length, 10);
  for (const { alert, annotations } of alerts) {
    const [file, anchor] = annotations!.runbook_url.split("#");
    assert.equal(anchor, alert!.toLowerCase());
    assert.ok(anchorsOf(read(file!)).includes(anchor!), `${file} has no heading ${alert}`);
  }
});

interface Series {
  readonly value: [time: number, value: string];
}

interface RuleGroup {
  readonly rules: { name: string; health: string }[];
}

/** Returns the queries of all panels, and those of docs/monitoring.md. */
function collectQueries(): { title: string; query: string }[] {
  const queries = panels.flatMap(({ title, targets = [] }) =>
    targets.map(({ expr }) => ({ title, query: fillIn(expr) })),
  );
  assert.ok(queries.length >= 20);
  for (const { language, code, line } of codeBlocks("docs/monitoring.md")) {
    if (language === "promql") queries.push({ title: `docs/monitoring.md:${line}`, query: code });
  }
  return queries;
}

describe("with a Prometheus", () => {
  const directory = temporaryFolder("monitoring");
  let redis: RedisServer;
  let services: readonly TidegateProcess[] = [];
  let prometheus: ChildProcess;
  let api = "";

  beforeAll(async () => {
    redis = await startRedis();
    const peers = [await freePort(), await freePort()];
    services = await Promise.all(
      peers.map((port) => startTidegate(configurationOf(redis.url, port, peers))),
    );
    ({ prometheus, api } = await startPrometheus(directory, services));
  });
  afterAll(async () => {
    prometheus.kill("SIGKILL");
    await Promise.all([...services.map((service) => service.stop()), redis.stop()]);
  });

  async function askPrometheus<T>(path: string, query: Record<string, string> = {}): Promise<T> {
    const response = await fetch(`${api}/${path}?${new URLSearchParams(query)}`);
    const answer = (await response.json()) as { data: T; error?: string };
    assert.equal(answer.error, undefined, query.query);
    return answer.data;
  }

  test("each query of the panels and the docs returns data", async () => {
    const queries = collectQueries();

    await eventually(
      async () => {
        await sendChecks(services);
        const missing: string[] = [];
        for (const { title, query } of queries) {
          const { result } = await askPrometheus<{ result: Series[] }>("query", { query });
          const hasData = result.some(({ value: [, value] }) => Number.isFinite(Number(value)));
          if (!hasData) missing.push(`${title}: ${query}`);
        }
        assert.deepEqual(missing, []);
      },
      90_000,
      500,
    );
  });

  test("promtool finds no fault with the metrics", async () => {
    for (const { adminPort } of services) {
      const response = await fetch(`http://127.0.0.1:${adminPort}/metrics`);
      promtool(["check", "metrics"], await response.text());
    }
  });

  test("each variable has values, and the query of the alerts is right", async () => {
    for (const { name, query } of variables) {
      // Only a variable whose query is an object asks Prometheus: label_values(METRIC, LABEL).
      if (typeof query === "string") continue;
      const [, metric, label] = /^label_values\((.+), (\w+)\)$/.exec(fillIn(query.query))!;
      const values = await askPrometheus<string[]>(`label/${label}/values`, { "match[]": metric! });
      assert.ok(values.length > 0, name);
    }

    // These queries may find nothing, but Prometheus must accept them.
    for (const { target } of dashboard.annotations.list)
      await askPrometheus("query", { query: fillIn(target.expr) });
  });

  test("Prometheus evaluates all alert rules", async () => {
    await eventually(async () => {
      const { groups } = await askPrometheus<{ groups: RuleGroup[] }>("rules");

      const loaded = groups.flatMap((group) => group.rules);
      assert.equal(loaded.length, rules.length);
      const unhealthy = loaded.filter(({ health }) => health !== "ok");
      assert.deepEqual(unhealthy, []);
    }, 60_000);
  });

  test("the load of Compose has a client that is limited", () => {
    const urls = services.map(({ httpPort }) => `http://127.0.0.1:${httpPort}`);
    const seconds = "6";
    const args = [`${ROOT}deploy/compose/load.mjs`, seconds, ...urls];

    const { stdout, stderr } = spawnSync(process.execPath, args, { encoding: "utf8" });

    assert.ok(stdout, stderr);
    const { denied, failed } = JSON.parse(stdout);
    assert.equal(failed, 0);
    assert.ok(denied > 0);
  });

  const countSeries = async (query: string) =>
    (await askPrometheus<{ result: unknown[] }>("query", { query })).result.length;
  const waitForAlert = (alert: string) =>
    eventually(
      async () =>
        assert.equal(await countSeries(`ALERTS{alertname="${alert}", alertstate="firing"}`), 1),
      90_000,
    );

  test("an alert fires if Redis comes back empty", async () => {
    assert.equal(await countSeries('ALERTS{alertname="TidegateLostData"}'), 0);

    await redis.stop();
    await eventually(() => assert.match(services[0]!.log(), /the store is unavailable/));
    redis = await startRedis({ port: redis.port });

    await waitForAlert("TidegateLostData");
  });

  test("an alert fires when the last service is down", async () => {
    await services[0]!.stop();
    // Wait until Prometheus has missed that service for three seconds.
    await eventually(async () => assert.equal(await countSeries("max_over_time(up[3s]) == 0"), 1));
    assert.equal(await countSeries('ALERTS{alertname="TidegateDown"}'), 0);

    await services[1]!.stop();
    await waitForAlert("TidegateDown");
  });
});

/** The limits of Compose, one policy that gossips, a quota and a webhook, so that every panel has data. */
function configurationOf(redisUrl: string, peersPort: number, peers: readonly number[]): string {
  const settings = parse(read("deploy/compose/tidegate.yaml"));
  settings.store = redisUrl;
  // A busy machine may be late, and the policy would allow all.
  settings.policies.api.timeout = "1s";

  const tls = join(ROOT, "test/fixtures/tls/nodes");
  settings.peers = {
    members: peers.map((port) => `127.0.0.1:${port}`),
    port: peersPort,
    tls: {
      cert: join(tls, "certificate.pem"),
      key: join(tls, "key.pem"),
      ca: join(tls, "ca.pem"),
    },
  };

  settings.policies.mail = { ...settings.policies.search, coordination: "gossip" };
  delete settings.policies.mail.onStoreFailure;
  settings.envoy = { ...settings.envoy, quotas: [{ domain: "edge", policy: "api" }] };
  // No policy has thresholds, so nothing is sent.
  const secret = `whsec_${Buffer.alloc(32).toString("base64")}`;
  settings.webhook = { url: `http://127.0.0.1:${peersPort}/unused`, secret };
  return stringify(settings);
}

/** Sends each service a check of each policy. */
async function sendChecks(services: readonly TidegateProcess[]): Promise<void> {
  const policies = ["api", "login", "search", "mail"];
  for (const { httpPort } of services) {
    const response = await fetch(`http://127.0.0.1:${httpPort}/v1/check-each`, {
      method: "POST",
      headers: { "content-type": "application/json" },
      body: JSON.stringify({ requests: policies.map((policy) => ({ policy, key: "user:1" })) }),
    });
    assert.equal(response.status, 200, await response.text());
  }
}
