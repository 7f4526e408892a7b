// A variable that no program has expanded is rejected as a credential, wherever it comes from.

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

const VALUE = `\${PASSWORD:-S3CRET-default}`;
const ENCODED = encodeURIComponent(VALUE);
/** An error that names the problem, and does not show the secret. */
const REJECTED = /^(?!.*S3CRET).*has a placeholder/s;

test("finds the placeholders of Compose, Spring, Kubernetes, Helm, GitHub and shells", () => {
  const afterDollar = [
    "{A}",
    "{A:-x}",
    "{A:?set it}",
    "{a.b:c}",
    "(A)",
    "{{ secrets.a }}",
    "(cat a)",
    "MY_SECRET",
    "K8S_SECRET",
  ];
  for (const rest of afterDollar) {
    for (const value of [`$${rest}`, `$${rest}\n`, `Bearer $${rest}`, `new,$${rest},old`]) {
      assert.ok(hasPlaceholder(value), value);
    }
  }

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

test("the stores reject a placeholder, and do not show it", () => {
  for (const value of [VALUE, ENCODED]) {
    for (const url of [
      `redis://:${value}@h`,
      `redis://${ENCODED}:p@h`,
      `redis+sentinel://h/m?sentinelPassword=${value}`,
    ])
      assert.throws(() => redisStore({ url }), REJECTED);
    for (const url of [
      `postgres://u:${value}@h/d`,
      `postgres://${ENCODED}@h/d`,
      `postgres://h/d?password=${value}`,
    ]) {
      assert.throws(() => postgresStore({ url }), REJECTED);
      assert.throws(() => postgresStore({ config: { connectionString: url } }), REJECTED);
    }
  }
  assert.throws(() => postgresStore({ config: { password: VALUE } }), REJECTED);
});

test("the client rejects a placeholder as its token", () => {
  assert.throws(() => createClient({ url: "http://h", token: VALUE }), REJECTED);
});

test("gossip rejects a placeholder among its secrets", () => {
  const transport = { address: "a:1", open() {}, send() {}, members() {}, close() {} } as never;
  for (const secret of [VALUE, ["0123456789abcdef", VALUE]])
    assert.throws(() => gossip({ transport, secret }), REJECTED);
});

test("a placeholder from a password function is a failure", async () => {
  const password = new RotatingPassword(() => VALUE);
  await password.refresh();
  assert.match(password.failure!, REJECTED);
});

test("the command rejects a placeholder, and does not show it", async () => {
  const cases: { text?: string; environment?: Record<string, string> }[] = [
    { text: `peers:\n  secret: ${VALUE}` },
    { text: `history:\n  secret: ${VALUE}` },
    { text: `store: redis://:${VALUE}@h` },
    { text: "store: redis://h\nredis: { passwordFile: password }" },
    {
      text: `envoy: { xds: { url: "http://h:1", headers: { authorization: "Bearer ${VALUE}" } } }`,
    },
    {
      text: "access: { callers: { shop: { tokenVariable: SHOP, permissions: [check] } } }",
      environment: { SHOP: VALUE },
    },
    {
      text: "tracing: { url: http://h }",
      environment: { OTEL_EXPORTER_OTLP_HEADERS: `key=${VALUE}` },
    },
    { environment: { TIDEGATE_ADMIN_TOKEN: VALUE } },
    { environment: { TIDEGATE_HISTORY_SECRET: VALUE } },
    {
      text: "coordination: gossip",
      environment: { TIDEGATE_PEERS_SECRET: `0123456789abcdef,${VALUE}` },
    },
    { environment: { TIDEGATE_STORE: `redis://:${ENCODED}@h` } },
  ];

  for (const { text = "", environment = {} } of cases) {
    await inDirectory({ "a.yaml": POLICIES + text, password: VALUE }, async (directory) => {
      const { code, stderr } = await runHere(["config", "check", "a.yaml"], environment, directory);
      assert.match(stderr, REJECTED);
      assert.equal(code, 2);
    });
  }

  assert.match((await runHere(["check", "api", "k"], { TIDEGATE_TOKEN: VALUE })).stderr, REJECTED);
});
