// An override with limits replaces certain limits of its policy, and the next deployment may alter that policy. The
// override must stay with its limit, or else be reported as a problem. A limit is known by its name, or by its period,
// as in "/1d". Unless a test deploys another, the policy "api" has the limits "burst" of 10 and "month" of 100.
// `limits()` returns their sizes for a key, by default "ada". A test's first change is #1.

import assert from "node:assert/strict";
import { tokenBucket } from "tidegate";
import { eventually } from "tidegate-test-support/eventually";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import { test } from "vitest";
import { burst, month, setUp, slidingPer } from "./deployments.ts";

test("an override of a limit or unit that does not exist is reported, also after a deployment", async (t) => {
  const { override, deploy, problems } = await setUp(t);
  const overrideBurst = async (key: string, more: object) =>
    (await override({ key, limits: [burst(50, more)] })).summary;

  assert.match(await overrideBurst("a", { name: "bust" }), /but the policy has no limit "bust"/);
  await assert.rejects(overrideBurst("b", { unit: "token" }), /unit must be left out/);
  assert.match(
    await overrideBurst("b", { name: "more", unit: "token" }),
    /but the policy has no unit "token"/,
  );
  assert.doesNotMatch(await overrideBurst("c", {}), /but/);
  assert.equal(await problems(), "");

  await deploy({ limits: [month(100)] });
  assert.match(
    await problems(),
    /change #3 overrides the limit "burst", which policy api no longer has/,
  );
});

const PER_DAY_AND_MINUTE = { limits: [slidingPer("1d", 100), slidingPer("1m", 5)] };

test("an override of the only limit stays with it when a deployment adds another", async (t) => {
  const { override, batch, deploy, limits, problems } = await setUp(t);
  await deploy({ limits: [slidingPer("1m", 5)] });
  await override({ key: "ada", limits: [slidingPer("1d", 900)] });
  await batch({ set: [{ key: "bob", limits: [slidingPer("1d", 900)] }] });

  await deploy(PER_DAY_AND_MINUTE);

  assert.deepEqual(await limits({ key: "ada" }), [100, 900]);
  assert.deepEqual(await limits({ key: "bob" }), [100, 900]);
  assert.doesNotMatch(await problems(), /policy api/);
});

test("an override is rejected if it could mean either of two limits", async (t) => {
  const { override, batch, deploy } = await setUp(t);
  await deploy(PER_DAY_AND_MINUTE);
  const hourly = { key: "eve", limits: [slidingPer("1h", 1)] };

  await assert.rejects(override(hourly), /400 limits must match .*"\/1d" or "\/1m"/);
  await assert.rejects(batch({ set: [hourly] }), /400 set\[0\].limits must match/);
});

test("an override whose limit is removed does not move to the remaining one, nor into an export", async (t) => {
  const { override, deploy, limits, problems, cli } = await setUp(t);
  await deploy(PER_DAY_AND_MINUTE);
  await override({ key: "ada", limits: [slidingPer("1m", 900)] });
  await override({ key: "bob", limits: [slidingPer("1m", 900)] });

  await deploy({ limits: [slidingPer("1d", 100)] });

  assert.deepEqual(await limits({ key: "ada" }), [100]);
  assert.deepEqual(await limits({ key: "bob" }), [100]);
  assert.match(await problems(), /#2 overrides the limit "\/1m".*\n.*#3 overrides/);
  assert.doesNotMatch((await cli("policy export")).stdout, /overrides:/);
});

test("an added limit asks first if overrides could no longer follow a changed window", async (t) => {
  const { call, override, overrides, deploy, limits } = await setUp(t);
  const edit = async (keepCounts: boolean, ...limits: object[]) => {
    const { revision } = await overrides();
    return call("PUT", "/policies/api", { definition: { limits }, keepCounts, revision });
  };
  await deploy({ limits: [slidingPer("1m", 5)] });
  await override({ key: "ada", limits: [slidingPer("1m", 900)] });
  await edit(false, slidingPer("1h", 5));
  assert.deepEqual(await limits(), [900]);

  const both = [slidingPer("1h", 5), slidingPer("1d", 100)];
  await assert.rejects(edit(true, ...both), /409 .*that for "ada" lose the limit/);

  await edit(false, ...both);
  assert.match((await overrides()).overrides[0]!.summary, /has no limit "\/1m" to replace/);
});

test("a change of the policy cannot redirect an override of the file", async (t) => {
  const { deploy, limits, problems, cli } = await setUp(t);
  await deploy({
    limits: [slidingPer("1m", 5), slidingPer("1d", 5)],
    overrides: [{ key: "ada", limits: [slidingPer("1m", 900)] }],
  });
  assert.deepEqual(await limits(), [900, 5]);

  const { stdout } = await cli(
    "policy set api --reason r --only --limit sliding-window,limit=5,window=1d",
  );
  assert.match(stdout, /but overrides of the limit "\/1m" replace nothing/);
  assert.deepEqual(await limits(), [5]);
  assert.match(await problems(), /the override for "ada" replaces nothing/);
});

type Node = Awaited<ReturnType<typeof setUp>>;

const dailyBucket = (capacity: number) => [tokenBucket({ capacity, refill: "1/d" })];

/** Returns a policy with one limit, and an override of it in the file. */
const policyWithOneLimit = (limitOptions = {}) => ({
  limits: [{ ...tokenBucket({ capacity: 10, refill: "10/s" }), ...limitOptions }],
  overrides: [{ key: "file", limits: dailyBucket(70) }],
});

/** Takes a unit of each overridden key. Its override must still replace the only limit, and have kept its count. */
async function checkOverriddenKeys({ check, limits, problems }: Node, { used }: { used: number }) {
  for (const [key, size] of Object.entries({ ada: 50, "vip-1": 60, file: 70 })) {
    assert.deepEqual(await limits({ key }), [size], key);
    assert.equal((await check(key)).remaining, size - used, key);
  }
  assert.doesNotMatch(await problems(), /policy api/);
}

/** Overrides the only limit, and then alters it in each possible way. Every deployment has the `policyOptions`. */
async function assertOverridesFollowLimit(node: Node, policyOptions = {}) {
  await node.override({ key: "ada", limits: dailyBucket(50) });
  await node.override({ key: "vip-*", limits: dailyBucket(60) });
  await checkOverriddenKeys(node, { used: 1 });

  const { stdout } = await node.cli("policy set api --reason r --limit token-bucket,refill=600/m");
  // A warning would begin with "but".
  assert.match(stdout, /^Change #3(?!.*but)/);
  await checkOverriddenKeys(node, { used: 2 });
  assert.doesNotMatch((await node.cli("policy export")).stdout, /Left out/);
  await node.cli("undo 3 --reason r");

  await node.deploy({ ...policyWithOneLimit({ name: "burst" }), ...policyOptions });
  await checkOverriddenKeys(node, { used: 3 });

  await node.deploy({ ...policyWithOneLimit({ refill: "600/m" }), ...policyOptions });
  await checkOverriddenKeys(node, { used: 4 });

  const { revision } = await node.overrides();
  await node.undo(await node.override({ key: "ada", blocked: true, revision }));
  await checkOverriddenKeys(node, { used: 5 });
}

test("overrides follow the only limit in memory", async (t) => {
  const node = await setUp(t, { store: "memory", policies: { api: policyWithOneLimit() } });
  await assertOverridesFollowLimit(node);
});

test("overrides follow the only limit on Redis, also on a node that never had the earlier file", {
  skip: withoutRedis,
}, async (t) => {
  t.onTestFinished(extendTimeouts());
  const redis = await startRedis();
  t.onTestFinished(() => redis.stop());
  const patient = { timeout: "1s" };
  const startWith = (policy: object) =>
    setUp(t, { store: redis.url, policies: { api: { ...policy, ...patient } } });

  await assertOverridesFollowLimit(await startWith(policyWithOneLimit()), patient);

  const newNode = await startWith(policyWithOneLimit({ refill: "600/m" }));
  await eventually(async () => assert.deepEqual(await newNode.limits(), [50]));
  await checkOverriddenKeys(newNode, { used: 6 });
});
