// compose.yaml and the settings that it mounts: Compose accepts them, and all that they name exists. The file describes
// two Tidegate nodes, their Valkey, Prometheus, Grafana and a load generator. No container starts here: the tests read
// the services as Compose resolves them, with absolute paths and in the long syntax.

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { TIDEGATE_COMMAND } from "tidegate-test-support/tidegate-process";
import { test } from "vitest";
import { parse } from "yaml";
import { ROOT, read } from "../../tidy/repository-files.ts";

interface Service {
  readonly image: string;
  readonly command?: string;
  readonly environment?: Readonly<Record<string, string>>;
  readonly healthcheck?: object;
  readonly ports?: readonly { readonly host_ip?: string; published: string; target: number }[];
  readonly volumes?: readonly { readonly type: string; source: string; target: string }[];
  readonly [key: string]: unknown;
}

/** Runs `cmd`, the command of compose-go: the library with which Docker Compose reads its files. */
function readServices(): Record<string, Service> {
  const { status, stdout, stderr } = spawnSync("cmd", ["-format", "json", "compose.yaml"], {
    cwd: ROOT,
    encoding: "utf8",
  });
  assert.equal(status, 0, `Compose rejects the file: ${stderr}`);
  return JSON.parse(stdout).services;
}

const services = readServices();

/** The mounted files. Of the service's folder, only the configuration counts. */
const mountedFiles = Object.values(services)
  .flatMap(({ volumes = [] }) => volumes.filter(({ type }) => type === "bind"))
  .map(({ source, target }) => {
    return { source: target === "/etc/tidegate" ? `${source}/tidegate.yaml` : source, target };
  });

const dockerfile = read("Dockerfile");
const tidegatePorts = /^EXPOSE (.+)$/m.exec(dockerfile)![1]!.split(" ").map(Number);

/** The ports that the images listen on. */
const PORTS: Readonly<Record<string, readonly number[]>> = {
  "tidegate-1": tidegatePorts,
  "tidegate-2": tidegatePorts,
  valkey: [6379],
  prometheus: [9090],
  grafana: [3000],
  load: [],
};

test("each service is limited in privileges and memory, and has a fixed version", () => {
  assert.deepEqual(Object.keys(services).sort(), Object.keys(PORTS).sort());

  for (const [name, service] of Object.entries(services)) {
    assert.match(service.image, /^[a-z/]+:v?\d+\.\d+\.\d+$/, name);
    assert.equal(service.read_only, true, name);
    assert.deepEqual(service.cap_drop, ["ALL"], name);
    assert.ok(service.mem_limit, name);
  }
});

test("each service is watched, and all but the load are restarted", () => {
  assert.match(dockerfile, /^HEALTHCHECK /m);

  for (const [name, service] of Object.entries(services)) {
    assert.equal(service.restart, name === "load" ? undefined : "unless-stopped", name);

    // The nodes have the health check of the Dockerfile.
    const hasOwnCheck = service.healthcheck !== undefined;
    assert.equal(hasOwnCheck, !name.startsWith("tidegate"), `${name} has one health check`);
  }
});

test("the first node builds our image, and no service downloads it", () => {
  for (const [name, service] of Object.entries(services)) {
    const isOurs = service.image.startsWith("tidegate:");
    const policy = name === "tidegate-1" ? "build" : "never";
    assert.equal(service.pull_policy, isOurs ? policy : undefined, `${name} is never downloaded`);
    assert.equal(service.build !== undefined, policy === "build", name);
  }
});

test("each mounted file exists, and settings name mounted files only", () => {
  for (const { source } of mountedFiles) assert.ok(existsSync(source), source);

  const targets = mountedFiles.map(({ target }) => target);
  const { rule_files: rules } = parse(read("deploy/compose/prometheus.yaml"));
  const { providers } = parse(read("deploy/compose/grafana-dashboards.yaml"));
  assert.ok(targets.includes(`/etc/prometheus/${rules[0]}`));
  assert.ok(targets.some((target) => target.startsWith(`${providers[0].options.path}/`)));
});

test("published ports are those of the service, and only this machine reaches them", () => {
  const published: string[] = [];
  for (const [name, { ports = [] }] of Object.entries(services)) {
    for (const port of ports) {
      assert.equal(port.host_ip, "127.0.0.1", name);
      assert.ok(PORTS[name]!.includes(port.target), `${name} has no port ${port.target}`);
      published.push(port.published);
    }
  }

  assert.equal(new Set(published).size, published.length);
});

test("each address in the settings is a port of a service", () => {
  const texts = mountedFiles.map(({ source }) => read(source.slice(ROOT.length)));
  const commands = Object.values(services).map(({ command = "" }) => command);
  const names = Object.keys(PORTS).join("|");
  const addresses = [...texts, ...commands].flatMap((text) => [
    ...String(text).matchAll(new RegExp(`\\b(${names}):(\\d+)\\b`, "g")),
  ]);

  assert.ok(addresses.length >= 6);
  for (const [address, name, port] of addresses)
    assert.ok(PORTS[name!]!.includes(Number(port)), address);
});

test("the page that Grafana opens is the dashboard", () => {
  const { uid } = JSON.parse(read("deploy/helm/monitoring/dashboard.json"));
  assert.equal(services.grafana!.environment!.GF_USERS_HOME_PAGE, `/d/${uid}`);
});

test("the services accept their settings, and have no token that others know", () => {
  const file = "deploy/compose/tidegate.yaml";
  const check = spawnSync(process.execPath, [TIDEGATE_COMMAND, "config", "check", file], {
    env: services["tidegate-1"]!.environment,
    cwd: ROOT,
    encoding: "utf8",
  });

  assert.equal(check.status, 0, check.stderr);
  assert.doesNotMatch(check.stdout, /admin:/);
  assert.equal(services["tidegate-1"]!.command, "serve --banner");
});
