// Starts `tidegate ratelimit`, the replacement for envoyproxy/ratelimit, as a process on free ports. Like the original,
// it is configured by environment variables and a folder of rule files.

import assert from "node:assert/strict";
import { join } from "node:path";
import { eventually } from "tidegate-test-support/eventually";
import type { Scope } from "tidegate-test-support/suite-scope";
import { writeFiles } from "../frontends/envoy/support.ts";
import { readSeries } from "../telemetry/read-series.ts";
import { start } from "./support.ts";

const METRIC_PREFIX = "ratelimit_service_rate_limit_";
const RULES_FILE = "ratelimit/config/config.yaml";

type Addresses = Record<"http" | "grpc" | "admin" | "prometheus", { host: string; port: number }>;

/** Returns the YAML of a limit whose window does not end during a test. */
export const limit = (count: number) =>
  `rate_limit: { unit: year, unit_multiplier: 100, requests_per_unit: ${count} }`;

/** Resolves when the service is ready. Without REDIS_URL, the counts are in memory. */
export async function startRatelimit(
  context: Scope,
  rules: string,
  variables: Record<string, string> = {},
  args = ["ratelimit"],
) {
  const directory = writeFiles({ [RULES_FILE]: rules });
  const environment = {
    RUNTIME_ROOT: directory,
    RUNTIME_SUBDIRECTORY: "ratelimit",
    PORT: "0",
    GRPC_PORT: "0",
    DEBUG_PORT: "0",
    USE_PROMETHEUS: "true",
    PROMETHEUS_ADDR: "127.0.0.1:0",
    TIDEGATE_DRAIN_DELAY: "1ms",
    ...(variables.REDIS_URL ? { REDIS_TIMEOUT: "1s" } : { TIDEGATE_STORE: "memory" }),
    ...variables,
  };
  const running = start(args, { directory, environment });
  context.onTestFinished(() => {
    running.child.kill("SIGKILL");
  });

  // The log is JSON, and its line "started" has the ports that the system chose.
  const addresses: Addresses = await eventually(() => {
    const startLine = /^.*"started".*$/m.exec(running.stderr());
    assert.ok(startLine, running.stderr());
    return JSON.parse(startLine[0]).addresses;
  });
  const url = (frontend: keyof typeof addresses) => `http://127.0.0.1:${addresses[frontend].port}`;
  await eventually(async () => assert.ok((await fetch(`${url("http")}/readyz`)).ok));

  const health = async () => (await fetch(`${url("http")}/healthcheck`)).status;
  /** Asks for a decision at /json. The content type is text/plain, the default of `fetch`. */
  const post = (body: object) =>
    fetch(`${url("http")}/json`, { method: "POST", body: JSON.stringify(body) });
  /** Returns the series of the rules, without the prefix of their names. */
  const counts = async () => {
    const text = await (await fetch(`${url("prometheus")}/metrics`)).text();
    const ofRules = [...readSeries(text)].filter(([name]) => name.startsWith(METRIC_PREFIX));
    return Object.fromEntries(
      ofRules.map(([name, value]) => [name.slice(METRIC_PREFIX.length), value]),
    );
  };
  const file = join(directory, RULES_FILE);
  return { ...running, addresses, url, health, post, counts, file };
}
