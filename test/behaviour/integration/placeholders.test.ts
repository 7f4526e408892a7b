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
const REJECTED = /^(?!.*S3CRET).*has a placeholder/s;

test("finds the placeholders of Compose, Spring, Kubernetes, Helm, GitHub and shells", () => {
  for (const rest of [
    "{A}",
    "{A:-x}",
    "{A:?set it}",
    "{a.b:c}",
    "(A)",
    "{{ secrets.a }}",
    "(cat a)",
    "MY_SECRET",
    "K8S_SECRET",
  ])
    for (const value of [`$${rest}`, `$${rest}\n`, `Bearer $${rest}`, `new,$${rest},old`])
      assert.ok(hasPlaceholder(value), value);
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

test("the library and the client reject a placeholder, and do not show it", async () => {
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
  assert.throws(() => createClient({ url: "http://h", token: VALUE }), REJECTED);
  const transport = { address: "a:1", open() {}, send() {}, members() {}, close() {} } as never;
  for (const secret of [VALUE, ["0123456789abcdef", VALUE]])
    assert.throws(() => gossip({ transport, secret }), REJECTED);
  const password = new RotatingPassword(() => VALUE);
  await password.refresh();
  assert.match(password.failure!, REJECTED);
});

test("the command rejects a placeholder, and does not show it", async () => {
  for (const [text, environment] of [
    [`peers:\n  secret: ${VALUE}`, {}],
    [`history:\n  secret: ${VALUE}`, {}],
    [`store: redis://:${VALUE}@h`, {}],
    ["store: redis://h\nredis: { passwordFile: password }", {}],
    [`envoy: { xds: { url: "http://h:1", headers: { authorization: "Bearer ${VALUE}" } } }`, {}],
    [
      "access: { callers: { shop: { tokenVariable: SHOP, permissions: [check] } } }",
      { SHOP: VALUE },
    ],
    ["tracing: { url: http://h }", { OTEL_EXPORTER_OTLP_HEADERS: `key=${VALUE}` }],
    ["", { TIDEGATE_ADMIN_TOKEN: VALUE }],
    ["", { TIDEGATE_HISTORY_SECRET: VALUE }],
    ["coordination: gossip", { TIDEGATE_PEERS_SECRET: `0123456789abcdef,${VALUE}` }],
    ["", { TIDEGATE_STORE: `redis://:${ENCODED}@h` }],
  ] as const) {
    await inDirectory({ "a.yaml": POLICIES + text, password: VALUE }, async (directory) => {
      const { code, stderr } = await runHere(["config", "check", "a.yaml"], environment, directory);
      assert.match(stderr, REJECTED);
      assert.equal(code, 2);
    });
  }
  assert.match((await runHere(["check", "api", "k"], { TIDEGATE_TOKEN: VALUE })).stderr, REJECTED);
});
