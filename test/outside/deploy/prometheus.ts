// Reads the Grafana dashboard and the alert rules that we ship, and starts a real Prometheus for them. Tests use it to
// ask whether the query of each panel and alert finds the metrics that Tidegate really exports.

import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { eventually } from "tidegate-test-support/eventually";
import { freePort } from "tidegate-test-support/free-port";
import { parse, stringify } from "yaml";
import { ROOT, read } from "../../tidy/repository-files.ts";

interface Panel {
  readonly title: string;
  readonly targets?: readonly { readonly expr: string }[];
  /** A collapsed row is a panel that contains other panels. */
  readonly panels?: readonly Panel[];
}

interface Variable {
  readonly name: string;
  readonly allValue?: string;
  readonly query: string | { readonly query: string };
}

/** A rule without `alert` only records a series. */
interface Rule {
  alert?: string;
  expr: string;
  annotations?: { runbook_url: string };
}

export const ALERTS = "deploy/helm/monitoring/alerts.yaml";
export const dashboard = JSON.parse(read("deploy/helm/monitoring/dashboard.json"));
export const variables: readonly Variable[] = dashboard.templating.list;

/** All panels, also those in collapsed rows. */
export const panels: readonly Panel[] = dashboard.panels.flatMap((panel: Panel) => [
  panel,
  ...(panel.panels ?? []),
]);

export const rules: Rule[] = parse(read(ALERTS)).groups.flatMap(
  (group: { rules: object[] }) => group.rules,
);
export const alerts = rules.filter(({ alert }) => alert !== undefined);

/** Replaces the variables as Grafana does if nothing is chosen. */
export function fillIn(query: string): string {
  return variables.reduce(
    (text, { name, allValue = "" }) => text.replaceAll(`$${name}`, allValue),
    query.replaceAll("$__rate_interval", "1m"),
  );
}

/** Runs Prometheus's own checker, and fails with its output if it finds a fault. */
export function promtool(args: readonly string[], input = ""): void {
  const options = { cwd: ROOT, encoding: "utf8", input } as const;
  const { status, stdout, stderr } = spawnSync("promtool", args, options);
  assert.equal(status, 0, `${stdout}${stderr}`);
}

/** Writes the settings and the alert rules, in which `for: 5m` becomes `for: 5s`. Returns the file of the settings. */
function writeSettings(directory: string, services: readonly { adminPort: number }[]): string {
  const settings = parse(read("deploy/compose/prometheus.yaml"));
  settings.global = { scrape_interval: "1s", evaluation_interval: "1s" };
  settings.scrape_configs[0].static_configs[0].targets = services.map(
    ({ adminPort }) => `127.0.0.1:${adminPort}`,
  );

  const file = join(directory, "prometheus.yaml");
  writeFileSync(file, stringify(settings));
  writeFileSync(join(directory, "alerts.yaml"), read(ALERTS).replace(/(for: \d+)m/g, "$1s"));
  return file;
}

/** Starts Prometheus with the settings of Compose, but it scrapes each second, and alerts fire 60 times sooner. */
export async function startPrometheus(
  directory: string,
  services: readonly { adminPort: number }[],
) {
  const file = writeSettings(directory, services);
  promtool(["check", "config", file]);

  const port = await freePort();
  const prometheus = spawn(
    "prometheus",
    [
      `--config.file=${file}`,
      `--storage.tsdb.path=${join(directory, "data")}`,
      `--web.listen-address=127.0.0.1:${port}`,
    ],
    { stdio: "ignore" },
  );
  process.on("exit", () => prometheus.kill("SIGKILL"));

  await eventually(async () => {
    assert.equal((await fetch(`http://127.0.0.1:${port}/-/ready`)).status, 200);
  }, 60_000);
  return { prometheus, api: `http://127.0.0.1:${port}/api/v1` };
}
