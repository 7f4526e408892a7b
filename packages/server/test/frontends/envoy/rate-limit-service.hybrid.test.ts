import assert from "node:assert/strict";
import { eventually } from "tidegate-test-support/eventually";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { test } from "vitest";
import { createHttpClient } from "../../service-support.ts";
import { serveFiles } from "./support.ts";

const LIMITS = "[{ algorithm: fixed-window, limit: 100000, window: 36500d }]";
const POLICY = `{ timeout: 1s, limits: ${LIMITS} }`;

test("with hybrid, a request with several descriptors is decided on credit", {
  skip: withoutRedis,
}, async (context) => {
  const redis = await startRedis();
  context.onTestFinished(() => redis.stop());
  const yaml = `
store: ${redis.url}
coordination: hybrid
policies: { users: ${POLICY}, teams: ${POLICY} }
envoy: { domains: { edge: { descriptors: [{ key: user, policy: users }, { key: team, policy: teams }] } } }
`;
  const { ask, service } = await serveFiles(context, { "tidegate.yaml": yaml });
  const admin = createHttpClient(service.addresses.admin.port);
  await eventually(async () => {
    assert.match(await ask("user=ann", "team=a"), /^OK \d+, OK \d+$/);
    assert.match((await admin("GET", "/metrics")).text, /request_total\{.*source="credit"\} [1-9]/);
  });
});
