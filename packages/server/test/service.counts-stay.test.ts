// Neither a peek nor an override and its undo hands out units (promise 8 of docs/promises.md), through any frontend or
// the command line. The risk is in callers that bring their own limit, as CL.THROTTLE and Envoy do. A peek uses the
// limit of the policy, which here refills much faster. If it saved what it saw, the caller would be free again.

import assert from "node:assert/strict";
import { fixedWindow, manualClock, memoryStore, tokenBucket } from "tidegate";
import { unwrapStore } from "tidegate/internal/service";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import { type TestContext, test } from "vitest";
import { runHere } from "./cli/support.ts";
import { adminOf } from "./frontends/admin/support.ts";
import { descriptor, serveFiles } from "./frontends/envoy/support.ts";
import { startResp } from "./frontends/resp/support.ts";

const burst = tokenBucket({ name: "burst", capacity: 300, refill: "100/s" });
const policies = {
  cell: { limits: [tokenBucket({ capacity: 100, refill: "100/s" })] },
  api: { limits: [burst, fixedWindow({ name: "daily", limit: 1_000, window: "36500d" })] },
};

const DAY_S = 86_400;
/** Brings its own limit: a burst of 2 + 1 units, refilled at one a day. Five calls use it up. */
const THROTTLE_BOB = `CL.THROTTLE bob 2 1 ${DAY_S}`;

/** Reads the first fields of a reply to a TIDEGATE command, which `send` returns with commas between them. */
function readDecision(reply: string) {
  const [allowed, limit, remaining] = reply.split(",").map(Number);
  return { allowed, limit, remaining };
}

/** Does the same for CL.THROTTLE, whose first field has the opposite meaning. */
function readThrottle(reply: string) {
  const [denied, limit, remaining] = reply.split(",").map(Number);
  return { denied, limit, remaining };
}

/** Starts a service on a manual clock. `send` speaks the Redis protocol, and `runCli` runs a command. */
async function start(context: TestContext) {
  const clock = manualClock();
  const settings = { policies, resp: { throttlePolicy: "cell" } };
  const started = await startResp(context, settings, {
    store: unwrapStore(memoryStore({ clock })),
  });
  await started.service.ready();

  const url = `http://127.0.0.1:${started.service.addresses.admin.port}`;
  const runCli = async (...words: string[]) => {
    const { code, stdout, stderr } = await runHere([...words, "--url", url], { USER: "ada" });
    assert.equal(code, 0, stderr);
    return stdout;
  };
  return { ...started, clock, runCli, send: started.open() };
}

test("no peek frees a caller of CL.THROTTLE, and explain shows the limit of its last charge", async (context) => {
  const { send, runCli, http, grpc, clock } = await start(context);
  for (let count = 0; count < 5; count += 1) await send(THROTTLE_BOB);

  assert.match(
    await runCli("explain", "cell", "bob"),
    /Over its limit as of its last request: .*0 of 3 left.*\(burst of 3, refilled at 1\/d\)/s,
  );

  // The other peeks show the 3 used units under the limit of the policy: 97 of 100 are left.
  const { json, headers } = await http("GET", "/v1/status?policy=cell&key=bob");
  assert.partialDeepStrictEqual(json, { limit: 100 });
  assert.equal(headers["ratelimit-policy"], '"cell";q=100;w=1');
  assert.equal((await grpc.call("GetStatus", { policy: "cell", key: "bob" })).limit, 100);
  assert.deepEqual(readDecision(await send("TIDEGATE.PEEK cell bob")), {
    allowed: 1,
    limit: 100,
    remaining: 97,
  });

  // By now, the policy's own bucket would be full again.
  clock.advanceMs(5_000);
  assert.deepEqual(readThrottle(await send(THROTTLE_BOB)), { denied: 1, limit: 3, remaining: 0 });
});

test("no peek changes a key in Redis, or its life", { skip: withoutRedis }, async (context) => {
  context.onTestFinished(extendTimeouts());
  const redis = await startRedis();
  context.onTestFinished(() => redis.stop());
  const cell = { ...policies.cell, timeout: "1s" };
  const { open, http, service } = await startResp(context, {
    store: redis.url,
    policies: { cell },
    resp: { throttlePolicy: "cell" },
  });
  await service.ready();

  const send = open();
  for (let count = 0; count < 5; count += 1) await send(THROTTLE_BOB);
  const [name] = await redis.client.keys("*bob*");
  const before = await redis.client.getBuffer(name!);

  const admin = adminOf(service.addresses.admin.port);
  const explanation = await admin.explain({ policy: "cell", key: "bob" });
  const status = await http("GET", "/v1/status?policy=cell&key=bob");

  assert.match(explanation.summary, /0 of 3 left/);
  assert.match(status.text, /"limit":100,"remaining":97/);
  assert.deepEqual(await redis.client.getBuffer(name!), before);
  assert.ok((await redis.client.ttl(name!)) > 2 * DAY_S);
});

test("no peek frees a caller under a limit that Envoy sends", async (context) => {
  const limits = "[{ algorithm: fixed-window, limit: 100, window: 1ms }]";
  const yaml = `policies: { sent: { limits: ${limits} } }\nenvoy: { domains: { edge: { overridePolicy: sent } } }`;
  const { ask, service } = await serveFiles(context, { "tidegate.yaml": yaml });
  const oncePerYear = descriptor("user=ann", { limit: { requestsPerUnit: 1, unit: "YEAR" } });
  assert.equal(await ask(oncePerYear), "OK 0");

  // The key of such a request is made of its descriptor and the window that Envoy sent.
  const { limits: shown } = await adminOf(service.addresses.admin.port).explain({
    policy: "sent",
    key: "user|ann|365d",
  });
  assert.partialDeepStrictEqual(shown[0], { limit: 1, remaining: 0 });
  assert.equal(await ask(oncePerYear), "OVER_LIMIT 0");
});

const OVERRIDE = "burst of 500, refilled at 50/s";

// Ann uses 200 of her daily 1,000 units, and then one under the override.
// With --only, the daily limit does not count the check that is made under the override.
for (const { flags, expectedSummary, dailyLeft } of [
  { flags: [], expectedSummary: `${OVERRIDE} (still in force: 1,000 per 36500d)`, dailyLeft: 799 },
  { flags: ["--only"], expectedSummary: `only ${OVERRIDE}`, dailyLeft: 800 },
]) {
  test(`"${["override set", ...flags].join(" ")}" and its undo keep the daily count`, async (context) => {
    const { send, runCli } = await start(context);
    await send("TIDEGATE.CHECK api ann 200");

    const limit = ["--limit", "token-bucket name=burst capacity=500 refill=50/s", ...flags];
    const { id, summary } = JSON.parse(
      await runCli("override", "set", "api", "ann", ...limit, "--reason", "r", "--json"),
    );
    assert.equal(summary, expectedSummary);
    assert.partialDeepStrictEqual(readDecision(await send("TIDEGATE.CHECK api ann")), {
      allowed: 1,
      limit: 500,
    });

    await runCli("undo", id, "--reason", "r");
    assert.match(
      await runCli("explain", "api", "ann"),
      RegExp(`daily: ${dailyLeft} of 1,000 left`),
    );
  });
}
