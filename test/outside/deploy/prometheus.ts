// The shipped dashboard and alert rules, and a real Prometheus for them.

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
  /** Of a closed row. */
  readonly panels?: readonly Panel[];
}

interface Variable {
  readonly name: string;
  readonly allValue?: string;
  readonly query: string | { readonly query: string };
}

export const ALERTS = "deploy/helm/monitoring/alerts.yaml";
export const dashboard = JSON.parse(read("deploy/helm/monitoring/dashboard.json"));
export const variables: readonly Variable[] = dashboard.templating.list;
export const panels: readonly Panel[] = dashboard.panels.flatMap((panel: Panel) => [
  panel,
  ...(panel.panels ?? []),
]);
export const rules: { alert?: string; expr: string; annotations?: { runbook_url: string } }[] =
  parse(read(ALERTS)).groups.flatMap((group: { rules: object[] }) => group.rules);
export const alerts = rules.filter(({ alert }) => alert !== undefined);

/** Replaces the variables as Grafana does if nothing is chosen. */
export function fillIn(query: string): string {
  return variables.reduce(
    (text, { name, allValue = "" }) => text.replaceAll(`$${name}`, allValue),
    query.replaceAll("$__rate_interval", "1m"),
  );
}

export function promtool(args: readonly string[], input = ""): void {
  const options = { cwd: ROOT, encoding: "utf8", input } as const;
  const { status, stdout, stderr } = spawnSync("promtool", args, options);
  assert.equal(status, 0, `${stdout}${stderr}`);
}

/** Starts Prometheus with the settings of Compose, but it scrapes each second, and alerts fire 60 times sooner. */
export async function startPrometheus(
  directory: string,
  services: readonly { adminPort: number }[],
) {
  const settings = parse(read("deploy/compose/prometheus.yaml"));
  settings.global = { scrape_interval: "1s", evaluation_interval: "1s" };
  settings.scrape_configs[0].static_configs[0].targets = services.map(
    ({ adminPort }) => `127.0.0.1:${adminPort}`,
  );

  const file = join(directory, "prometheus.yaml");
  writeFileSync(file, stringify(settings));
  writeFileSync(join(directory, "alerts.yaml"), read(ALERTS).replace(/(for: \d+)m/g, "$1s"));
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
