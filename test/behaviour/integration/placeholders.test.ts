// A placeholder is a variable that no program has expanded, such as "$MY_SECRET". Taken as a credential, it would be a
// password that anyone can read in the configuration. So the stores, the client, gossip and the command reject it.
// Their errors must not show it, because its default value may be a real secret.

import assert from "node:assert/strict";
import { hasPlaceholder } from "tidegate/internal/options";
import { postgresStore } from "tidegate/postgres";
import { redisStore } from "tidegate/redis";
import { createClient } from "tidegate-client";
import { test } from "vitest";
import { runHere } from "../../../packages/server/test/cli/support.ts";
import { inDirectory, POLICIES } from "../../../packages/server/test/config/support.ts";
import { gossip } from "../../../packages/tidegate/src/coordination/gossip/index.ts";
import { RotatingPassword } from "../../../packages/tidegate/src/stores/redis/connection/rotating-password.ts";

const PLACEHOLDER = `\${PASSWORD:-S3CRET-default}`;
const ENCODED = encodeURIComponent(PLACEHOLDER);
/** An error that names the problem. The lookahead fails if it shows the secret anywhere. */
const REJECTED = /^(?!.*S3CRET).*has a placeholder/s;

test("finds the placeholders of Compose, Spring, Kubernetes, GitHub and shells", () => {
  const afterDollar = [
    // Compose and shells
    "{A}",
    "{A:-x}",
    "{A:?set it}",
    // Spring
    "{a.b:c}",
    // Kubernetes
    "(A)",
    // GitHub
    "{{ secrets.a }}",
    // Only shells
    "(cat a)",
    "MY_SECRET",
    "K8S_SECRET",
  ];
  for (const rest of afterDollar) {
    for (const value of [`$${rest}`, `$${rest}\n`, `Bearer $${rest}`, `new,$${rest},old`]) {
      assert.ok(hasPlaceholder(value), value);
    }
  }
});

test("finds a placeholder inside a word or quotes, and that of Helm", () => {
  for (const value of [`prod-\${SECRET}-1`, '"$(SECRET)"', "{{ .Values.secret }}"])
    assert.ok(hasPlaceholder(value), value);
});

test("a random secret may contain a dollar sign", () => {
  for (const value of [
    "$2b$10$N9qo8uLO",
    "pa$$word",
    "$K7QX2M9Z",
    `k\${x}9!`,
    "$(a7)Zq",
    "a$(Qz;8)",
  ])
    assert.ok(!hasPlaceholder(value), value);
});

test("the Redis store rejects a placeholder, and does not show it", () => {
  for (const value of [PLACEHOLDER, ENCODED]) {
    for (const url of [
      `redis://:${value}@h`,
      `redis://${ENCODED}:p@h`,
      `redis+sentinel://h/m?sentinelPassword=${value}`,
    ])
      assert.throws(() => redisStore({ url }), REJECTED);
  }
});

test("the PostgreSQL store rejects a placeholder, and does not show it", () => {
  for (const value of [PLACEHOLDER, ENCODED]) {
    for (const url of [
      `postgres://u:${value}@h/d`,
      `postgres://${ENCODED}@h/d`,
      `postgres://h/d?password=${value}`,
    ]) {
      assert.throws(() => postgresStore({ url }), REJECTED);
      assert.throws(() => postgresStore({ config: { connectionString: url } }), REJECTED);
    }
  }
  assert.throws(() => postgresStore({ config: { password: PLACEHOLDER } }), REJECTED);
});

test("the client rejects a placeholder as its token", () => {
  assert.throws(() => createClient({ url: "http://h", token: PLACEHOLDER }), REJECTED);
});

test("gossip rejects a placeholder among its secrets", () => {
  const transport = { address: "a:1", open() {}, send() {}, members() {}, close() {} } as never;
  for (const secret of [PLACEHOLDER, ["0123456789abcdef", PLACEHOLDER]])
    assert.throws(() => gossip({ transport, secret }), REJECTED);
});

test("a placeholder from a password function is a failure", async () => {
  const password = new RotatingPassword(() => PLACEHOLDER);
  await password.refresh();
  assert.match(password.failure!, REJECTED);
});

test("the command rejects a placeholder, and does not show it", async () => {
  const cases: { yaml?: string; environment?: Record<string, string> }[] = [
    // In the configuration file, or in the file "password" that it names
    { yaml: `peers:\n  secret: ${PLACEHOLDER}` },
    { yaml: `history:\n  secret: ${PLACEHOLDER}` },
    { yaml: `store: redis://:${PLACEHOLDER}@h` },
    { yaml: "store: redis://h\nredis: { passwordFile: password }" },
    {
      yaml: `envoy: { xds: { url: "http://h:1", headers: { authorization: "Bearer ${PLACEHOLDER}" } } }`,
    },
    // In the environment
    {
      yaml: "access: { callers: { shop: { tokenVariable: SHOP, permissions: [check] } } }",
      environment: { SHOP: PLACEHOLDER },
    },
    {
      yaml: "tracing: { url: http://h }",
      environment: { OTEL_EXPORTER_OTLP_HEADERS: `key=${PLACEHOLDER}` },
    },
    { environment: { TIDEGATE_ADMIN_TOKEN: PLACEHOLDER } },
    { environment: { TIDEGATE_HISTORY_SECRET: PLACEHOLDER } },
    {
      yaml: "coordination: gossip",
      environment: { TIDEGATE_PEERS_SECRET: `0123456789abcdef,${PLACEHOLDER}` },
    },
    { environment: { TIDEGATE_STORE: `redis://:${ENCODED}@h` } },
  ];

  for (const { yaml = "", environment = {} } of cases) {
    await inDirectory({ "a.yaml": POLICIES + yaml, password: PLACEHOLDER }, async (directory) => {
      const { code, stderr } = await runHere(["config", "check", "a.yaml"], environment, directory);
      assert.match(stderr, REJECTED);
      assert.equal(code, 2, "the exit code");
    });
  }
});

test("the command rejects a placeholder as the token for a service", async () => {
  const { stderr } = await runHere(["check", "api", "k"], { TIDEGATE_TOKEN: PLACEHOLDER });

  assert.match(stderr, REJECTED);
});
