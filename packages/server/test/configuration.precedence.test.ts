// A setting comes from its TIDEGATE_ variable, or else from the file, or else from its default. The file is that of
// --config, or else of TIDEGATE_CONFIG, or else tidegate.yaml. These tests cover that order, and the errors and
// warnings about variables and files that cannot be used.

import assert from "node:assert/strict";
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { test } from "vitest";
import type { Environment } from "../src/config/environment.ts";
import { EXAMPLE_POLICIES } from "../src/config/read-data.ts";
import type { Configuration } from "../src/configuration.ts";
import { loadConfiguration } from "../src/configuration.ts";
import { accepted, inDirectory, load, OPEN_ACCESS, POLICIES, rejected } from "./config/support.ts";

const FULL_FILE = `
store: redis://127.0.0.1:6379
coordination: central
host: 0.0.0.0
defaultPolicy: api
expectedNodes: 3
maxMemory: 64MiB
ports: { http: 1, grpc: 2, admin: 3 }
log: { level: debug }
drain: { timeout: 1m }
${OPEN_ACCESS}${POLICIES}`;

/** The defaults of settings that FULL_FILE leaves out. */
const OTHER_DEFAULTS = {
  reusePort: false,
  redis: { prefix: "tidegate" },
  resp: {},
  forwardAuth: {},
  tls: { clientCertificate: "required" },
  gossip: { interval: 100, fanout: 2, regionInterval: 1_000, maxMessageSize: 1_048_576 },
};

test("without a file, the configuration has the example policies in memory", async () => {
  const loaded = await load(undefined);
  assert.deepEqual(accepted(loaded), {
    host: "127.0.0.1",
    ports: { http: 8080, grpc: 8081, admin: 8082 },
    store: "memory",
    log: { level: "info" },
    drain: { timeout: 10_000 },
    data: { counts: true },
    history: {},
    ...OTHER_DEFAULTS,
    policies: EXAMPLE_POLICIES,
  });
  assert.ok("file" in loaded && loaded.file === undefined);
});

test("a file can set every option", async () => {
  const { policies, ...settings } = accepted(await load(FULL_FILE));
  assert.deepEqual(settings, {
    store: "redis://127.0.0.1:6379",
    coordination: "central",
    defaultPolicy: "api",
    expectedNodes: 3,
    maxMemory: 67_108_864,
    host: "0.0.0.0",
    access: { anonymous: { permissions: ["check", "reserve"] }, callers: {}, isDefault: false },
    ports: { http: 1, grpc: 2, admin: 3 },
    log: { level: "debug" },
    drain: { timeout: 60_000 },
    data: { counts: true },
    history: {},
    ...OTHER_DEFAULTS,
  });
  assert.deepEqual(Object.keys(policies), ["api"]);
});

test("a file with policies only uses the defaults for the rest", async () => {
  const { policies, ...settings } = accepted(await load(POLICIES));
  const { policies: _, ...defaults } = accepted(await load(undefined));
  assert.deepEqual(settings, defaults);
  assert.equal(policies.api?.limits.length, 1);
});

/** Each variable is set over FULL_FILE, and must change only the `expected` settings. */
const VALID_VARIABLES: readonly {
  variable: string;
  text: string;
  expected: Partial<Configuration>;
}[] = [
  {
    variable: "TIDEGATE_STORE",
    text: "redis://other:6380",
    expected: { store: "redis://other:6380" },
  },
  {
    variable: "TIDEGATE_STORE",
    text: " redis://other:6380 ",
    expected: { store: "redis://other:6380" },
  },
  { variable: "TIDEGATE_COORDINATION", text: "central", expected: { coordination: "central" } },
  { variable: "TIDEGATE_COORDINATION", text: "hybrid", expected: { coordination: "hybrid" } },
  { variable: "TIDEGATE_DEFAULT_POLICY", text: "api", expected: { defaultPolicy: "api" } },
  { variable: "TIDEGATE_EXPECTED_NODES", text: "20", expected: { expectedNodes: 20 } },
  { variable: "TIDEGATE_MAX_MEMORY", text: "512MiB", expected: { maxMemory: 536_870_912 } },
  { variable: "TIDEGATE_HOST", text: "::", expected: { host: "::" } },
  { variable: "TIDEGATE_DATA_COUNTS", text: "false", expected: { data: { counts: false } } },
  {
    variable: "TIDEGATE_HTTP_PORT",
    text: "9001",
    expected: { ports: { http: 9001, grpc: 2, admin: 3 } },
  },
  {
    variable: "TIDEGATE_GRPC_PORT",
    text: "9002",
    expected: { ports: { http: 1, grpc: 9002, admin: 3 } },
  },
  {
    variable: "TIDEGATE_ADMIN_PORT",
    text: "0",
    expected: { ports: { http: 1, grpc: 2, admin: 0 } },
  },
  { variable: "TIDEGATE_LOG_LEVEL", text: "silent", expected: { log: { level: "silent" } } },
  { variable: "TIDEGATE_DRAIN_TIMEOUT", text: "500ms", expected: { drain: { timeout: 500 } } },
];

for (const { variable, text, expected } of VALID_VARIABLES) {
  test(`${variable}="${text}" overrides the file`, async () => {
    const before = accepted(await load(FULL_FILE));
    const loaded = await load(FULL_FILE, { [variable]: text });

    assert.deepEqual(accepted(loaded), { ...before, ...expected });
    assert.deepEqual("variables" in loaded && loaded.variables, [variable]);

    const empty = accepted(await load(FULL_FILE, { [variable]: "" }));
    assert.deepEqual(empty, before, "an empty variable counts as not set");
  });
}

const HOST = 'an IP address or host name without a port, such as 127.0.0.1, 0.0.0.0 or "::"';
const PORT = "must be a port from 1 to 65535, or 0 for any free one";
const BAD_VARIABLES = [
  {
    variable: "TIDEGATE_HTTP_PORT",
    text: "http",
    expected: `TIDEGATE_HTTP_PORT ${PORT}, got "http"`,
  },
  {
    variable: "TIDEGATE_HTTP_PORT",
    text: "70000",
    expected: `TIDEGATE_HTTP_PORT ${PORT}, got 70000`,
  },
  {
    variable: "TIDEGATE_HTTP_PORT",
    text: "0x1f90",
    expected: `TIDEGATE_HTTP_PORT ${PORT}, got "0x1f90"`,
  },
  {
    variable: "TIDEGATE_GRPC_PORT",
    text: "tcp://10.0.0.1:8081",
    expected:
      `TIDEGATE_GRPC_PORT ${PORT}, got "tcp://10.0.0.1:8081"; Kubernetes sets this value for a Service named ` +
      '"tidegate-grpc": set TIDEGATE_GRPC_PORT in the container yourself, set enableServiceLinks: false in the pod, ' +
      "or rename the Service",
  },
  {
    variable: "TIDEGATE_LOG_LEVEL",
    text: "INFO",
    expected:
      'TIDEGATE_LOG_LEVEL must be debug, info, warn, error or silent, got "INFO"; did you mean info?',
  },
  {
    variable: "TIDEGATE_DRAIN_TIMEOUT",
    text: "10",
    expected:
      'TIDEGATE_DRAIN_TIMEOUT must be a duration such as "500ms", "10s", "1m", "2h" or "1d", got "10"',
  },
  {
    variable: "TIDEGATE_EXPECTED_NODES",
    text: "2.5",
    expected: 'TIDEGATE_EXPECTED_NODES must be a whole number from 1 to 10000, got "2.5"',
  },
  {
    variable: "TIDEGATE_EXPECTED_NODES",
    text: "100000",
    expected: "TIDEGATE_EXPECTED_NODES must be a whole number from 1 to 10000, got 100000",
  },
  {
    variable: "TIDEGATE_HOST",
    text: "http://x",
    expected: `TIDEGATE_HOST must be ${HOST}, got "http://x"`,
  },
  {
    variable: "TIDEGATE_COORDINATION",
    text: "hibrid",
    expected:
      'TIDEGATE_COORDINATION must be local, central, hybrid or gossip, got "hibrid"; did you mean hybrid?',
  },
  {
    variable: "TIDEGATE_STORE",
    text: "redis://user:hunter2@host:99999",
    expected:
      "TIDEGATE_STORE must be a Redis URL such as redis://host:6379, rediss://user:password@host:6379/0, " +
      "unix:///run/redis.sock, " +
      "redis+cluster://host1:7000,host2:7000 or redis+sentinel://host1:26379,host2:26379/master-name, " +
      'got "redis://***@host:99999"',
  },
];

for (const { variable, text, expected } of BAD_VARIABLES) {
  test(`rejects ${variable}="${text}"`, async () => {
    assert.deepEqual(rejected(await load(FULL_FILE, { [variable]: text })), [expected]);
  });
}

test("problems of variables and of the file are reported together", async () => {
  const environment = { TIDEGATE_HTTP_PORT: "x", TIDEGATE_LOG_LEVEL: "y" };
  // The file has two problems: it lacks policies (1:1), and its host is invalid (1:7).
  const problems = rejected(await load("host: 1:2\n", environment));
  assert.deepEqual(
    problems.map((line) => line.split(" ")[0]),
    ["TIDEGATE_HTTP_PORT", "TIDEGATE_LOG_LEVEL", "tidegate.yaml:1:1:", "tidegate.yaml:1:7:"],
  );
});

test("a misspelt variable causes a warning; variables of other programs do not", async () => {
  const environment = {
    TIDEGATE_LOGLEVEL: "debug",
    tidegate_http_port: "1",
    // An empty variable counts as not set.
    TIDEGATE_HTTP_PORTS: "",
    // Kubernetes sets these three for a Service named "tidegate".
    TIDEGATE_SERVICE_HOST: "10.0.0.1",
    TIDEGATE_PORT: "tcp://10.0.0.1:8080",
    TIDEGATE_PORT_8080_TCP_ADDR: "10.0.0.1",
    PATH: "/bin",
  };

  assert.deepEqual((await load(undefined, environment)).warnings, [
    "TIDEGATE_LOGLEVEL is not a Tidegate variable; did you mean TIDEGATE_LOG_LEVEL?",
    "tidegate_http_port is not a Tidegate variable; did you mean TIDEGATE_HTTP_PORT?",
  ]);
});

test("variables without effect cause a warning, and change nothing", async () => {
  const environment = {
    TIDEGATE_PEERS_SECRET: "0123456789abcdef",
    TIDEGATE_GOSSIP_FANOUT: "3",
    TIDEGATE_EXPECTED_NODES: "1_000",
  };

  const loaded = await load(POLICIES, environment);
  assert.deepEqual(accepted(loaded), accepted(await load(POLICIES)));
  assert.deepEqual(loaded.warnings, [
    "TIDEGATE_EXPECTED_NODES has no effect, because the store is in memory",
    "TIDEGATE_PEERS_SECRET has no effect, because no policy uses gossip",
    "TIDEGATE_GOSSIP_FANOUT has no effect, because no policy uses gossip",
  ]);

  const withRedis = await load(`store: redis://h\n${POLICIES}`, environment);
  assert.equal(accepted(withRedis).expectedNodes, 1_000);
});

test("--config comes before TIDEGATE_CONFIG, and both before tidegate.yaml", async () => {
  const files = {
    "tidegate.yaml": `host: default.file\n${OPEN_ACCESS}${POLICIES}`,
    "variable.yaml": `host: variable.file\n${OPEN_ACCESS}${POLICIES}`,
    "named.yaml": `host: named.file\n${OPEN_ACCESS}${POLICIES}`,
  };
  await inDirectory(files, async (directory) => {
    const loadWithConfigOption = async (file: string | undefined, environment: Environment) => {
      const loaded = await loadConfiguration({ file, environment, directory });
      return { host: accepted(loaded).host, file: "file" in loaded && loaded.file };
    };
    const variable = { TIDEGATE_CONFIG: "variable.yaml" };
    const absolute = join(directory, "named.yaml");

    assert.deepEqual(await loadWithConfigOption("named.yaml", variable), {
      host: "named.file",
      file: "named.yaml",
    });
    assert.deepEqual(await loadWithConfigOption(undefined, variable), {
      host: "variable.file",
      file: "variable.yaml",
    });
    assert.deepEqual(await loadWithConfigOption(undefined, { TIDEGATE_CONFIG: "" }), {
      host: "default.file",
      file: "tidegate.yaml",
    });
    assert.deepEqual(await loadWithConfigOption(absolute, {}), {
      host: "named.file",
      file: absolute,
    });
  });
});

test("an unreadable file is an error even if tidegate.yaml exists", async () => {
  await inDirectory({ "tidegate.yaml": POLICIES }, async (directory) => {
    mkdirSync(join(directory, "folder"));
    const problems = async (file: string | undefined, environment: Environment) =>
      rejected(await loadConfiguration({ file, environment, directory }));
    assert.deepEqual(await problems("no.yaml", {}), [
      'the file "no.yaml" cannot be read: there is no such file',
    ]);
    assert.deepEqual(await problems("folder", {}), [
      'the file "folder" cannot be read: it is a directory',
    ]);
    assert.deepEqual(
      await problems(undefined, { TIDEGATE_CONFIG: "no.yaml", TIDEGATE_HOST: "a b" }),
      [
        'the file "no.yaml" (from TIDEGATE_CONFIG) cannot be read: there is no such file',
        `TIDEGATE_HOST must be ${HOST}, got "a b"`,
      ],
    );
  });
});

test("a file with a similar name causes a warning", async () => {
  await inDirectory({ "tidegate.yml": POLICIES }, async (directory) => {
    const { warnings } = await loadConfiguration({ environment: {}, directory });
    assert.deepEqual(warnings, [
      "tidegate.yml is ignored; rename it to tidegate.yaml, or pass --config tidegate.yml",
    ]);
  });
});
