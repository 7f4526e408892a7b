// Promise 8 through the frontends and the command line: neither a peek nor an override and its undo hands out units.

import assert from "node:assert/strict";
import { fixedWindow, manualClock, memoryStore, tokenBucket } from "tidegate";
import { unwrapStore } from "tidegate/internal/service";
import { extendTimeouts } from "tidegate-test-support/patient";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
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

async function start(context: TestContext) {
  const clock = manualClock();
  const settings = { policies, resp: { throttlePolicy: "cell" } };
  const started = await startResp(context, settings, {
    store: unwrapStore(memoryStore({ clock })),
  });
  await started.service.ready();

  const url = `http://127.0.0.1:${started.service.addresses.admin.port}`;
  const run = async (...words: string[]) => {
    const { code, stdout, stderr } = await runHere([...words, "--url", url], { USER: "ada" });
    assert.equal(code, 0, stderr);
    return stdout;
  };
  return { ...started, clock, run, send: started.open() };
}

test("no peek frees a caller of CL.THROTTLE, and explain shows the limit of its last charge", async (context) => {
  const { send, run, http, grpc, clock } = await start(context);
  for (let count = 0; count < 5; count += 1) await send("CL.THROTTLE bob 2 1 86400");

  assert.match(
    await run("explain", "cell", "bob"),
    /The next request would be denied: .*0 of 3 left.*\(burst of 3, refilled at 1\/d\)/s,
  );

  const { json, headers } = await http("GET", "/v1/status?policy=cell&key=bob");
  assert.partialDeepStrictEqual(json, { limit: 100 });
  assert.equal(headers["ratelimit-policy"], '"cell";q=100;w=1');
  assert.equal((await grpc.call("GetStatus", { policy: "cell", key: "bob" })).limit, 100);
  assert.match(await send("TIDEGATE.PEEK cell bob"), /^1,100,97,/);

  clock.advanceMs(5_000);
  assert.match(await send("CL.THROTTLE bob 2 1 86400"), /^1,3,0,/);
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
  for (let count = 0; count < 5; count += 1) await send("CL.THROTTLE bob 2 1 86400");
  const [name] = await redis.client.keys("*bob*");
  const before = await redis.client.getBuffer(name!);

  const admin = adminOf(service.addresses.admin.port);
  const explanation = await admin.explain({ policy: "cell", key: "bob" });
  const status = await http("GET", "/v1/status?policy=cell&key=bob");

  assert.match(explanation.summary, /0 of 3 left/);
  assert.match(status.text, /"limit":100,"remaining":97/);
  assert.deepEqual(await redis.client.getBuffer(name!), before);
  assert.ok((await redis.client.ttl(name!)) > 2 * 86_400);
});

test("no peek frees a caller under a limit that Envoy sends", async (context) => {
  const limits = "[{ algorithm: fixed-window, limit: 100, window: 1ms }]";
  const yaml = `policies: { sent: { limits: ${limits} } }\nenvoy: { domains: { edge: { overridePolicy: sent } } }`;
  const { ask, service } = await serveFiles(context, { "tidegate.yaml": yaml });
  const sent = descriptor("user=ann", { limit: { requestsPerUnit: 1, unit: "YEAR" } });
  assert.equal(await ask(sent), "OK 0");

  const { limits: shown } = await adminOf(service.addresses.admin.port).explain({
    policy: "sent",
    key: "user|ann|365d",
  });
  assert.partialDeepStrictEqual(shown[0], { limit: 1, remaining: 0 });
  assert.equal(await ask(sent), "OVER_LIMIT 0");
});

const OVERRIDE = "burst of 500, refilled at 50/s";

// With --only, the daily limit does not count the check that is made under the override.
for (const { flags, expectedSummary, dailyLeft } of [
  { flags: [], expectedSummary: `${OVERRIDE} (still in force: 1,000 per 36500d)`, dailyLeft: 799 },
  { flags: ["--only"], expectedSummary: `only ${OVERRIDE}`, dailyLeft: 800 },
]) {
  test(`override set ${flags} and its undo keep the daily count`, async (context) => {
    const { send, run } = await start(context);
    await send("TIDEGATE.CHECK api ann 200");

    const limit = ["--limit", "token-bucket name=burst capacity=500 refill=50/s", ...flags];
    const { id, summary } = JSON.parse(
      await run("override", "set", "api", "ann", ...limit, "--reason", "r", "--json"),
    );
    assert.equal(summary, expectedSummary);
    assert.match(await send("TIDEGATE.CHECK api ann"), /^1,500,/);

    await run("undo", id, "--reason", "r");
    assert.match(await run("explain", "api", "ann"), RegExp(`daily: ${dailyLeft} of 1,000 left`));
  });
}
