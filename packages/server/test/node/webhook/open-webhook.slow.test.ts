// The webhook of a running service. The official library of Standard Webhooks verifies its deliveries.

import assert from "node:assert/strict";
import { Webhook } from "standardwebhooks";
import { eventually } from "tidegate-test-support/eventually";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { type TestContext, test } from "vitest";
import { createConfiguration } from "../../../src/configuration.ts";
import { startNode } from "../../frontends/admin/support.ts";
import { createAdminClient, until } from "../../service-support.ts";
import { SECRET, startReceiver } from "./support.ts";

const OTHER_SECRET = `whsec_${Buffer.alloc(24, "another").toString("base64")}`;
const limits = [{ algorithm: "calendar-window", name: "year", limit: 10, per: "year" }];
const policies = { api: { limits, thresholds: { year: ["80%"] } } };
const ports = { http: 0, grpc: 0, admin: 0 };

async function start(t: TestContext, url: string, more = {}) {
  const webhook = { url, secret: SECRET };
  return startNode(t, await createConfiguration({ policies, ports, webhook, ...more }));
}

test("a threshold is delivered with a signature for each secret", async (t) => {
  const { url, received } = await startReceiver(t);
  const node = await start(t, url, { webhook: { url, secret: `${SECRET}, ${OTHER_SECRET}` } });
  await node.check("äda", 7);
  const { crossed } = await node.check("äda", 2);
  await until(() => received.length === 1);

  const { body, headers } = received[0]!;
  const event = {
    type: "threshold.reached",
    timestamp: JSON.parse(body).timestamp,
    data: crossed![0],
  };
  assert.deepEqual(new Webhook(SECRET).verify(body, headers), event);
  assert.deepEqual(new Webhook(OTHER_SECRET).verify(body, headers), event);
  assert.throws(() => new Webhook(SECRET).verify(body.replace("äda", "eve"), headers));

  const { text } = await createAdminClient(node.service.addresses.admin.port)("GET", "/metrics");
  assert.match(text, /^rate_limiter_webhooks_total\{outcome="failed"\} 0$/m);
});

test("all nodes give a crossing the same id; another key or a raised limit has its own", async (t) => {
  const { url, received } = await startReceiver(t);
  const [first, second] = [await start(t, url), await start(t, url)];
  const steps = [
    () => first.check("ada", 8),
    () => second.check("ada", 9),
    () => first.check("bob", 8),
    async () => {
      await first.call("POST", "/policies/api/grants", { key: "ada", units: 10 });
      await first.check("ada", 8);
    },
  ];
  for (const [index, step] of steps.entries()) {
    await step();
    await until(() => received.length === index + 1);
  }

  const ids = received.map(({ headers }) => headers["webhook-id"]);
  assert.equal(ids[0], ids[1]);
  assert.equal(new Set(ids).size, 3);
});

test("a credential is sent as its hash", async (t) => {
  const { url, received } = await startReceiver(t);
  const forwardAuth = { gate: { policy: "api", key: "header:x-api-key" } };
  const node = await start(t, url, { forwardAuth });
  await node.check("sk-live-0123456789", 8);
  await until(() => received.length === 1);
  assert.doesNotMatch(received[0]!.body, /0123456789/);
});

test("a waiting webhook outlasts a reload and a restart, and is delivered once", async (t) => {
  const receiver = await startReceiver(t);
  const data = { directory: temporaryFolder("webhook") };
  receiver.answer = { status: 500 };
  const first = await start(t, receiver.url, { data });
  await first.check("ada", 8);
  await until(() => receiver.received.length === 1);
  await first.service.reload({ configuration: await createConfiguration({ policies, ports }) });
  assert.match(
    (await first.status()).nodes[0]!.problems.join(),
    /webhook.url was changed .* restart/,
  );
  await first.service.drain();

  const next = await startReceiver(t);
  await (await start(t, next.url, { data })).service.drain();
  await (await start(t, next.url, { data })).service.drain();
  assert.deepEqual(
    next.received.map(({ body, headers }) => [body, headers["webhook-id"]]),
    [[receiver.received[0]!.body, receiver.received[0]!.headers["webhook-id"]]],
  );
});

test("with Redis and no data directory, another node delivers the webhooks of a stopped one, once", {
  skip: withoutRedis,
}, async (t) => {
  const redis = await startRedis();
  t.onTestFinished(() => redis.stop());
  const [failing, working] = [await startReceiver(t), await startReceiver(t)];
  failing.answer = { status: 500 };

  const first = await start(t, failing.url, { store: redis.url });
  const second = await start(t, working.url, { store: redis.url });
  await first.check("ada", 8);
  await until(() => failing.received.length > 0);
  await first.service.drain();

  await until(() => working.received.length > 0);
  await second.service.drain();
  assert.deepEqual(
    working.received.map(({ body, headers }) => [body, headers["webhook-id"]]),
    [[failing.received[0]!.body, failing.received[0]!.headers["webhook-id"]]],
  );
  assert.doesNotMatch(JSON.stringify(first.log.lines), /webhooks were lost/);
});

test("a node on Redis delivers the webhooks on its disk, once", {
  skip: withoutRedis,
}, async (t) => {
  const redis = await startRedis();
  t.onTestFinished(() => redis.stop());
  const data = { directory: temporaryFolder("webhook") };
  const [failing, working] = [await startReceiver(t), await startReceiver(t)];
  failing.answer = { status: 500 };
  const first = await start(t, failing.url, { data });
  await first.check("ada", 8);
  await until(() => failing.received.length > 0);
  await first.service.drain();

  await (await start(t, working.url, { data, store: redis.url })).service.drain();
  await (await start(t, working.url, { data, store: redis.url })).service.drain();
  assert.deepEqual(
    working.received.map(({ body }) => body),
    [failing.received[0]!.body],
  );
});

test("a node reports that Redis cannot save its webhooks, beside a failed delivery", {
  skip: withoutRedis,
}, async (t) => {
  const redis = await startRedis();
  t.onTestFinished(() => redis.stop());
  const receiver = await startReceiver(t);
  receiver.answer = { status: 500 };
  const node = await start(t, receiver.url, { store: redis.url });
  const problems = async () => JSON.stringify(await node.status());

  // The saver needs this command, and the check does not.
  await redis.client.call("ACL", "SETUSER", "default", "-zadd");
  await node.check("ada", 8);
  await eventually(async () => {
    const shown = await problems();
    assert.match(shown, /webhooks cannot be saved in Redis/);
    assert.match(shown, /will be retried/);
  });

  await redis.client.call("ACL", "SETUSER", "default", "+zadd");
  await eventually(async () => assert.doesNotMatch(await problems(), /webhooks cannot be saved/));
  assert.match(await problems(), /will be retried/);
});

test("without Redis and a data directory, the stop logs how many webhooks it loses", async (t) => {
  const receiver = await startReceiver(t);
  receiver.answer = { status: 500 };
  const node = await start(t, receiver.url);
  await node.check("ada", 8);
  await node.service.drain();
  assert.partialDeepStrictEqual(node.log.lines, [
    { message: "webhooks were lost at the stop", fields: { count: 1 } },
  ]);
});

test.for([
  [{ url: "https://example.com/hook" }, /webhook.secret must be set together with webhook.url/],
  [{ secret: SECRET }, /webhook.url must be set together with webhook.secret/],
  [
    { url: "https://example.com", secret: "whsec_hunter22" },
    /webhook.secret must be "whsec_" and 24 to 64/,
  ],
  [{ url: "https://ada:hunter22@example.com", secret: SECRET }, /without user or password/],
  [{ url: "example.com/hunter22", secret: SECRET }, /must be a URL with https/],
] as const)("%j is rejected, and its secret is not shown", async ([webhook, message]) => {
  await assert.rejects(createConfiguration({ policies, webhook }), (error: Error) => {
    assert.match(error.message, message);
    assert.doesNotMatch(error.message, /hunter22/);
    return true;
  });
});
