// Precedence of the sources: command line, variables, file, defaults.

import assert from "node:assert/strict";
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { test } from "vitest";
import { numbersOf } from "../../tidegate/test/support/numbers-of.ts";
import type { Environment } from "../src/config/environment.ts";
import { EXAMPLE_POLICIES } from "../src/config/read-data.ts";
import type { Configuration } from "../src/configuration.ts";
import { loadConfiguration } from "../src/configuration.ts";
import { accepted, inDirectory, load, POLICIES, rejected } from "./config/support.ts";

const FULL = `
store: redis://127.0.0.1:6379
coordination: central
host: 0.0.0.0
defaultPolicy: api
expectedNodes: 3
maxMemory: 64MiB
ports: { http: 1, grpc: 2, admin: 3 }
log: { level: debug }
drain: { timeout: 1m }
${POLICIES}`;

const EMPTY_SECTIONS = {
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
    ...EMPTY_SECTIONS,
    policies: EXAMPLE_POLICIES,
  });
  assert.ok("file" in loaded && loaded.file === undefined);
});

test("a file can set every option", async () => {
  const { policies, ...settings } = accepted(await load(FULL));
  assert.deepEqual(settings, {
    store: "redis://127.0.0.1:6379",
    coordination: "central",
    defaultPolicy: "api",
    expectedNodes: 3,
    maxMemory: 67_108_864,
    host: "0.0.0.0",
    ports: { http: 1, grpc: 2, admin: 3 },
    log: { level: "debug" },
    drain: { timeout: 60_000 },
    data: { counts: true },
    history: {},
    ...EMPTY_SECTIONS,
  });
  assert.deepEqual(Object.keys(policies), ["api"]);
});

test("a file with policies only uses the defaults for the rest", async () => {
  const { policies, ...settings } = accepted(await load(POLICIES));
  const { policies: _, ...defaults } = accepted(await load(undefined));
  assert.deepEqual(settings, defaults);
  assert.equal(policies.api?.limits.length, 1);
});

test("aliases, JSON and quoted values are accepted", async () => {
  const shared = await load(
    "policies:\n  a: &a { limits: [&l { algorithm: fixed-window, limit: 5, window: 1m }] }\n" +
      "  b: *a\n  c: { limits: [*l] }\n",
  );

  const { a, b, c } = accepted(shared).policies;
  assert.deepEqual(b, a);
  assert.deepEqual(c, a);

  const json = {
    policies: { a: { limits: [{ algorithm: "fixed-window", limit: 5, window: "1m" }] } },
  };
  assert.deepEqual(accepted(await load(JSON.stringify(json))).policies.a, a);
});

test("a policy may have a number as its name", async () => {
  const numbered = accepted(
    await load("policies: { 1: { limits: [{ algorithm: fixed-window, limit: 5, window: 1m }] } }"),
  );
  assert.deepEqual(Object.keys(numbered.policies), ["1"]);
});

test("a policy may be called constructor", async () => {
  const loaded = accepted(await load(POLICIES.replace("api", "constructor")));
  assert.deepEqual(Object.keys(loaded.policies), ["constructor"]);
});

test("accepts every kind of store", async () => {
  const stores = [
    "memory",
    "redis://127.0.0.1:6379",
    "rediss://user:p%40ss@host:6379/2",
    "redis://[::1]:6379",
    "redis+cluster://a:7000,b:7000",
    "rediss+cluster://:secret@a:7000,b:7000",
    "redis+sentinel://a:26379,b:26379/main",
    "rediss+sentinel://a,b/main/3",
  ];
  for (const store of stores) {
    assert.equal(accepted(await load(`${POLICIES}store: "${store}"\n`)).store, store);
  }
});

const OVERRIDES: readonly { variable: string; text: string; expected: Partial<Configuration> }[] = [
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

for (const { variable, text, expected } of OVERRIDES) {
  test(`${variable}="${text}" overrides the file`, async () => {
    const before = accepted(await load(FULL));
    const loaded = await load(FULL, { [variable]: text });

    assert.deepEqual(accepted(loaded), { ...before, ...expected });
    assert.deepEqual("variables" in loaded && loaded.variables, [variable]);

    const empty = accepted(await load(FULL, { [variable]: "" }));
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
    assert.deepEqual(rejected(await load(FULL, { [variable]: text })), [expected]);
  });
}

test("problems of variables and of the file are reported together", async () => {
  const environment = { TIDEGATE_HTTP_PORT: "x", TIDEGATE_LOG_LEVEL: "y" };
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
    TIDEGATE_HTTP_PORTS: "",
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

  const shared = await load(`store: redis://h\n${POLICIES}`, environment);
  assert.equal(accepted(shared).expectedNodes, 1_000);
});

test("a fixed window as long as a week, month or year causes a warning", async () => {
  const windows = ["1d", "1w", "30d", "365d", "14d"];
  const limits = windows.map((window) => {
    return `{ algorithm: fixed-window, limit: 1, window: ${window} }`;
  });
  const other = "{ algorithm: sliding-window, name: other, limit: 1, window: 1w }";

  const { warnings } = await load(`policies: { api: { limits: [${limits}, ${other}] } }\n`);

  const path = (index: number) => `policies.api.limits[${index}].window: a fixed window of`;
  const write = "write algorithm: calendar-window and per:";
  assert.deepEqual(warnings, [
    `${path(1)} 7d starts on Thursdays; for calendar weeks, ${write} week`,
    `${path(2)} 30d does not start with the month; for calendar months, ${write} month`,
    `${path(3)} 365d does not start with the year; for calendar years, ${write} year`,
  ]);
});

test("names and keys that look like numbers stay as they are written", async () => {
  const text = `defaultPolicy: 01
region: 0x1
policies:
  01:
    limits: [{ algorithm: fixed-window, limit: 1, window: 1s, name: 007 }]
    overrides:
      - { key: 0123, blocked: true }
      - { key: 12345678901234567890, blocked: true }
      - { key: 1_000, blocked: true }
      - { key: true, blocked: true }
`;

  const { defaultPolicy, region, policies } = accepted(await load(text));
  const { limits, overrides } = policies["01"]!;
  assert.equal(defaultPolicy, "01");
  assert.equal(region, "0x1");
  assert.equal(limits[0]!.name, "007");
  const keys = ["0123", "12345678901234567890", "1_000", "true"];
  assert.deepEqual(
    overrides!.map(({ key }) => key),
    keys,
  );
});

test("numbers may have grouped digits, and a list or section may be empty", async () => {
  const text = `redis:
  # prefix: shop
policies:
  api:
    limits:
      - { algorithm: token-bucket, capacity: 1_000_000, refill: 1_000/s }
      - { algorithm: fixed-window, limit: 2_000, window: 1h }
      - { algorithm: leaky-bucket, rate: 60/m, queue: 3_000 }
    overrides:
      # - { key: a, blocked: true }
`;

  const { policies } = accepted(await load(text));
  const { limits, overrides } = policies.api!;
  // The limit of a leaky bucket is its queue, and the request that passes at once.
  assert.deepEqual(
    limits.map(numbersOf).map(({ limit }) => limit),
    [1_000_000, 2_000, 3_001],
  );
  assert.deepEqual(overrides, []);
});

test("a policy can have its own coordination", async () => {
  const other = "b: { limits: [{ algorithm: fixed-window, limit: 1, window: 1s }] }";
  const own = POLICIES.replace("{ limits", "{ coordination: local, limits");
  const text = `store: redis://h\n${own.trimEnd().slice(0, -1)}, ${other} }\n`;

  const { policies } = accepted(await load(text));
  assert.equal(policies.api?.coordination, "local");
  assert.equal(policies.b?.coordination, undefined);
});

test("ports of 0 may be equal", async () => {
  const { ports } = accepted(await load(`ports: { http: 0, grpc: 0 }\n${POLICIES}`));
  assert.equal(ports.http, 0);
  assert.equal(ports.grpc, 0);
});

test("--config comes before TIDEGATE_CONFIG, and both before tidegate.yaml", async () => {
  const files = {
    "tidegate.yaml": `host: default.file\n${POLICIES}`,
    "variable.yaml": `host: variable.file\n${POLICIES}`,
    "named.yaml": `host: named.file\n${POLICIES}`,
  };
  await inDirectory(files, async (directory) => {
    const chosen = async (file: string | undefined, environment: Environment) => {
      const loaded = await loadConfiguration({ file, environment, directory });
      return { host: accepted(loaded).host, file: "file" in loaded && loaded.file };
    };
    const variable = { TIDEGATE_CONFIG: "variable.yaml" };
    const absolute = join(directory, "named.yaml");

    assert.deepEqual(await chosen("named.yaml", variable), {
      host: "named.file",
      file: "named.yaml",
    });
    assert.deepEqual(await chosen(undefined, variable), {
      host: "variable.file",
      file: "variable.yaml",
    });
    assert.deepEqual(await chosen(undefined, { TIDEGATE_CONFIG: "" }), {
      host: "default.file",
      file: "tidegate.yaml",
    });
    assert.deepEqual(await chosen(absolute, {}), { host: "named.file", file: absolute });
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
