// Checks that the Grafana dashboard and the alerts also work for an application, which exports its metrics through
// OpenTelemetry. The application has a policy for each coordination, and a client whose service is down. A real
// Prometheus watches it.

import assert from "node:assert/strict";
import { createLimiter, tokenBucket } from "tidegate";
import { gossip, httpTransport } from "tidegate/gossip";
import { type OpenTelemetryMeter, openTelemetry } from "tidegate/opentelemetry";
import { redisStore } from "tidegate/redis";
import { createClient } from "tidegate-client";
import { eventually } from "tidegate-test-support/eventually";
import { freePort } from "tidegate-test-support/free-port";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import type { TestContext } from "vitest";
import { read } from "../../tidy/repository-files.ts";
import { alerts, fillIn, panels, startPrometheus, variables } from "../deploy/prometheus.ts";

interface Application {
  readonly meter: OpenTelemetryMeter;
  /** Of the exporter. */
  readonly port: number;
  /** Of Redis. */
  readonly url: string;
}

/** Starts the limiter and the client. Returns a function that sends a request to each policy. */
async function startApplication(
  t: TestContext,
  { meter, url }: Application,
): Promise<() => Promise<void>> {
  const telemetry = openTelemetry({ meter, onWarning() {} });
  const listen = `127.0.0.1:${await freePort()}`;
  const transport = await httpTransport({ listen, members: [listen] });
  const limits = [tokenBucket({ capacity: 1_000, refill: "100/s" })];
  const limiter = createLimiter({
    telemetry,
    store: redisStore({ url }),
    gossip: gossip({ transport, secret: "a secret that the nodes of this test share" }),
    policies: {
      central: { limits, timeout: "1s" },
      hybrid: { limits, timeout: "1s", coordination: "hybrid" },
      gossip: { limits, coordination: "gossip" },
      local: { limits, coordination: "local" },
    },
  });
  const client = createClient({
    telemetry,
    // Nothing listens there.
    url: `http://127.0.0.1:${await freePort()}`,
    initialPolicies: { remote: { limits } },
  });
  t.onTestFinished(async () => {
    await Promise.all([limiter.close(), client.close()]);
  });

  return async () => {
    for (const policy of ["central", "hybrid", "gossip"] as const) {
      await limiter.check({ policy, key: "ada" });
    }
    await limiter.schedule({ policy: "local", key: "ada" }, async () => undefined);
    await client.check({ policy: "remote", key: "ada" });
  };
}

/** Whether a query of Prometheus returns a number. */
type HasData = (query: string) => Promise<boolean>;

/** The page has a table of the panels that stay empty for an application. Its first column lists their titles. */
function readPanelsListedAsEmpty(): string[] {
  const [section] = /^### Panels that stay empty$.*?^## /ms.exec(read("docs/monitoring.md"))!;
  const rows = section.matchAll(/^\| ([A-Z\d].*?) \|/gm);
  return [...rows].flatMap(([, titles]) => titles!.split(", "));
}

/** Returns the titles of the panels with a query that has no data. "Nodes" is partly filled, and checked here. */
async function findEmptyPanels(hasData: HasData): Promise<string[]> {
  const empty: string[] = [];
  for (const { title, targets = [] } of panels) {
    const found = await Promise.all(targets.map(({ expr }) => hasData(expr)));
    // Its columns: version, uptime, the store's circuit, gossip peers, memory, and the certificate's expiry.
    if (title === "Nodes") assert.deepEqual(found, [false, false, true, true, false, false]);
    else if (found.includes(false)) empty.push(title);
  }
  return empty;
}

/** A variable that asks Prometheus has a query of the form label_values(SERIES, LABEL). */
async function assertVariablesHaveValues(hasData: HasData): Promise<void> {
  for (const { name, query } of variables) {
    if (typeof query === "string") continue;
    const series = /^label_values\((.+), \w+\)$/.exec(query.query)![1]!;
    assert.ok(await hasData(series), name);
  }
}

/** Asserts which panels of the dashboard have data, which alerts fire, and that each variable has values. */
export async function watchApplication(t: TestContext, application: Application): Promise<void> {
  const sendRequests = await startApplication(t, application);
  const directory = temporaryFolder("application");
  const { prometheus, api } = await startPrometheus(directory, [{ adminPort: application.port }]);
  t.onTestFinished(() => {
    prometheus.kill("SIGKILL");
  });
  const hasData = async (query: string) => {
    const response = await fetch(`${api}/query?${new URLSearchParams({ query: fillIn(query) })}`);
    const { data } = (await response.json()) as { data: { result: { value: string[] }[] } };
    return data.result.some(({ value }) => Number.isFinite(Number(value[1])));
  };
  const listedAsEmpty = readPanelsListedAsEmpty();

  await eventually(
    async () => {
      await sendRequests();

      const empty = await findEmptyPanels(hasData);
      assert.deepEqual(empty, listedAsEmpty);

      const firing: string[] = [];
      for (const { alert, expr } of alerts) if (await hasData(expr)) firing.push(alert!);
      assert.deepEqual(firing, ["TidegateDegraded", "TidegateStoreDown"]);
    },
    60_000,
    200,
  );

  await assertVariablesHaveValues(hasData);
}
