// The section `redis`: a prefix for all keys, replicas that must confirm, and certificates.

import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { test } from "vitest";
import type { Environment } from "../src/config/environment.ts";
import { loadConfiguration } from "../src/configuration.ts";
import { accepted, load, POLICIES, rejected } from "./config/support.ts";
import { serveFiles } from "./frontends/envoy/support.ts";

const FILES = new URL("../../../test/fixtures/tls/nodes/", import.meta.url);
const path = (name: string) => fileURLToPath(new URL(`${name}.pem`, FILES));
const pem = (name: string) => readFileSync(path(name), "utf8");
const STORE = "store: rediss://h\n";

test("reads the prefix, the replicas and the certificates from the file, and from the environment", async () => {
  const files = `ca: ${path("ca")}, cert: ${path("certificate")}, key: ${path("key")}`;
  const expected = {
    prefix: "shop",
    replicas: 2,
    tls: { ca: pem("ca"), cert: pem("certificate"), key: pem("key"), name: "redis.test" },
  };
  const sources: { section: string; environment: Environment }[] = [
    {
      section: `redis: { prefix: shop, replicas: 2, tls: { ${files}, name: redis.test } }\n`,
      environment: {},
    },
    {
      section: "",
      environment: {
        TIDEGATE_REDIS_PREFIX: "shop",
        TIDEGATE_REDIS_REPLICAS: "2",
        TIDEGATE_REDIS_TLS_CA: path("ca"),
        TIDEGATE_REDIS_TLS_CERT: path("certificate"),
        TIDEGATE_REDIS_TLS_KEY: path("key"),
        TIDEGATE_REDIS_TLS_NAME: "redis.test",
      },
    },
  ];

  for (const { section, environment } of sources) {
    const loaded = await load(STORE + section + POLICIES, environment);
    assert.deepEqual(accepted(loaded).redis, expected);
    assert.deepEqual(loaded.warnings, []);
  }
});

test("an authority alone is enough", async () => {
  const { redis } = accepted(
    await load(`${STORE}redis: { tls: { ca: ${path("ca")} } }\n${POLICIES}`),
  );
  assert.deepEqual(redis.tls, { ca: pem("ca") });
});

const WRONG = [
  {
    yaml: `${STORE}redis: { prefix: "a b" }`,
    problem: '2:18: redis.prefix must be 1 to 64 letters, digits, ".", ":", "_" or "-", got "a b"',
  },
  {
    yaml: `store: redis://h\nredis: { tls: { ca: ${path("ca")} } }`,
    problem: "2:21: redis.tls.ca must be left out unless store starts with rediss://",
  },
  {
    yaml: `${STORE}redis: { tls: { cert: ${path("certificate")} } }`,
    problem: "2:23: redis.tls.key must be set together with redis.tls.cert",
  },
  {
    yaml: `${STORE}redis: { tls: { ca: /none.pem } }`,
    problem:
      '2:21: redis.tls.ca must be a file that can be read, got "/none.pem": there is no such file',
  },
];

for (const { yaml, problem } of WRONG) {
  test(`rejects: ${problem.slice(6, 60)}`, async () => {
    assert.deepEqual(rejected(await load(`${yaml}\n${POLICIES}`)), [`tidegate.yaml:${problem}`]);
  });
}

test("warns about a prefix for a store in memory", async () => {
  const loaded = await load(`${STORE}redis: { prefix: shop }\n${POLICIES}`, {
    TIDEGATE_STORE: "memory",
  });

  accepted(loaded);
  assert.deepEqual(loaded.warnings, [
    "redis.prefix has no effect with the store in memory; set store to the URL of a Redis",
  ]);
});

test("a reload reports that a renewed certificate needs a restart", async (context) => {
  const { service, source, log } = await serveFiles(context, {
    "tidegate.yaml": `store: rediss://127.0.0.1:1\nredis: { tls: { ca: ca.pem } }\n${POLICIES}`,
    "ca.pem": pem("ca"),
  });
  const isReported = async () => {
    await service.reload(await loadConfiguration(source));
    return /redis\.tls\.ca was changed in the file; restart/.test(JSON.stringify(log.lines));
  };

  assert.equal(await isReported(), false);

  writeFileSync(join(source.directory, "ca.pem"), pem("certificate"));
  assert.equal(await isReported(), true);
});
