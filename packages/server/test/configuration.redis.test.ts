// The section `redis` has the options of a Redis store: a prefix for all keys, the number of replicas that must confirm
// a write, and certificates for TLS. The file names the certificates by their paths, and the loaded configuration has
// their contents. No test needs a running Redis.

import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { test } from "vitest";
import type { Environment } from "../src/config/environment.ts";
import { loadConfiguration } from "../src/configuration.ts";
import { accepted, load, POLICIES, rejected } from "./config/support.ts";
import { serveFiles } from "./frontends/envoy/support.ts";

const TLS_FIXTURES = new URL("../../../test/fixtures/tls/nodes/", import.meta.url);
const pemPath = (name: string) => fileURLToPath(new URL(`${name}.pem`, TLS_FIXTURES));
const readPem = (name: string) => readFileSync(pemPath(name), "utf8");
const TLS_STORE = "store: rediss://h\n";

test("reads the prefix, the replicas and the certificates from the file, and from the environment", async () => {
  const files = `ca: ${pemPath("ca")}, cert: ${pemPath("certificate")}, key: ${pemPath("key")}`;
  const expected = {
    prefix: "shop",
    replicas: 2,
    tls: {
      ca: readPem("ca"),
      cert: readPem("certificate"),
      key: readPem("key"),
      name: "redis.test",
    },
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
        TIDEGATE_REDIS_TLS_CA: pemPath("ca"),
        TIDEGATE_REDIS_TLS_CERT: pemPath("certificate"),
        TIDEGATE_REDIS_TLS_KEY: pemPath("key"),
        TIDEGATE_REDIS_TLS_NAME: "redis.test",
      },
    },
  ];

  for (const { section, environment } of sources) {
    const loaded = await load(TLS_STORE + section + POLICIES, environment);
    assert.deepEqual(accepted(loaded).redis, expected);
    assert.deepEqual(loaded.warnings, []);
  }
});

test("a certificate authority alone is enough", async () => {
  const { redis } = accepted(
    await load(`${TLS_STORE}redis: { tls: { ca: ${pemPath("ca")} } }\n${POLICIES}`),
  );
  assert.deepEqual(redis.tls, { ca: readPem("ca") });
});

/** Each problem begins with its line and column. */
const WRONG_SECTIONS = [
  {
    yaml: `${TLS_STORE}redis: { prefix: "a b" }`,
    problem: '2:18: redis.prefix must be 1 to 64 letters, digits, ".", ":", "_" or "-", got "a b"',
  },
  {
    yaml: `store: redis://h\nredis: { tls: { ca: ${pemPath("ca")} } }`,
    problem: "2:21: redis.tls.ca must be left out unless store starts with rediss://",
  },
  {
    yaml: `${TLS_STORE}redis: { tls: { cert: ${pemPath("certificate")} } }`,
    problem: "2:23: redis.tls.key must be set together with redis.tls.cert",
  },
  {
    yaml: `${TLS_STORE}redis: { tls: { ca: /none.pem } }`,
    problem:
      '2:21: redis.tls.ca must be a file that can be read, got "/none.pem": there is no such file',
  },
];

for (const { yaml, problem } of WRONG_SECTIONS) {
  test(`rejects: ${problem.slice(6, 60)}`, async () => {
    assert.deepEqual(rejected(await load(`${yaml}\n${POLICIES}`)), [`tidegate.yaml:${problem}`]);
  });
}

test("warns about a prefix for a store in memory", async () => {
  // The variable replaces the Redis of the file.
  const loaded = await load(`${TLS_STORE}redis: { prefix: shop }\n${POLICIES}`, {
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
    "ca.pem": readPem("ca"),
  });
  const reloadAsksForRestart = async () => {
    await service.reload(await loadConfiguration(source));
    return /redis\.tls\.ca was changed in the file; restart/.test(JSON.stringify(log.lines));
  };

  assert.equal(await reloadAsksForRestart(), false);

  writeFileSync(join(source.directory, "ca.pem"), readPem("certificate"));
  assert.equal(await reloadAsksForRestart(), true);
});
