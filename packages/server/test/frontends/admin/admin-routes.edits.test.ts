// A policy edit through the admin API lies on top of the file, and the next deployment may alter that file. So the
// change saves which limit it edits, and must stay with that limit, or else be reported as a problem. A limit is known
// by its name, or by its period, as in "/1d". Unless a test deploys another, the policy "api" has the limits "burst" of
// 10 and "month" of 100. `limits()` returns their sizes for the key "ada". A test's first change is #1.

import assert from "node:assert/strict";
import { calendarWindow, slidingWindow, tokenBucket } from "tidegate";
import { test } from "vitest";
import { api, burst, month, setUp } from "./deployments.ts";

const RAISE_TO_50 = "policy set api --reason r --limit token-bucket,capacity=50,refill=1/d";

test("neither a misspelt limit nor a dry run is saved", async (t) => {
  const { cli, changes } = await setUp(t);

  const misspelt = await cli(`${RAISE_TO_50},name=bust`);
  const dryRun = await cli(`${RAISE_TO_50},name=burst --dry-run`);

  assert.match(misspelt.stderr, /matches none of the policy's limits/);
  assert.match(dryRun.stdout, /50.* instead of .*10/);
  assert.deepEqual(await changes(), []);
});

test("a change saves only the edit, and the names and periods of the limits that it was made for", async (t) => {
  const { cli, changes } = await setUp(t);

  await cli(`${RAISE_TO_50},name=burst`);

  const withoutPlan = "";
  assert.deepEqual((await changes())[0]!.after, {
    edits: [{ from: burst(10), to: burst(50) }],
    ids: {
      [withoutPlan]: [
        ["burst", "/1d"],
        ["month", "/month"],
      ],
    },
  });
});

test("a raised limit leaves later plans and the other limits to the file", async (t) => {
  const { cli, deploy, limits, problems } = await setUp(t);
  await cli(`${RAISE_TO_50},name=burst`);

  await deploy({ limits: [burst(10), month(200)], plans: { pro: [month(5_000)] } });
  assert.deepEqual(await limits(), [50, 200]);
  assert.deepEqual(await limits({ plan: "pro" }), [5_000]);
  assert.doesNotMatch(await problems(), /policy api/);
});

test("an edit of a limit that the file has dropped is reported, and can be replaced", async (t) => {
  const { cli, deploy, limits, problems } = await setUp(t);
  await cli(`${RAISE_TO_50},name=burst`);

  await deploy({ limits: [month(200)] });
  assert.deepEqual(await limits(), [200]);
  assert.match(await problems(), /change #1 edits a limit or unit that policy api no longer has/);

  await cli(`${RAISE_TO_50},name=other --only --revision 1`);
  assert.deepEqual(await limits(), [50]);
});

test("a form that was opened before a deployment does not undo it", async (t) => {
  const { call, deploy, limits } = await setUp(t);
  // `base` is the policy as the form showed it. Only the difference from it is saved.
  const save = () =>
    call("PUT", "/policies/api", { base: api, definition: { limits: [burst(50), month(100)] } });

  await deploy({ limits: [month(200)] });
  await assert.rejects(save(), /409 A limit that you edited no longer exists/);

  await deploy({ limits: [burst(10), month(200)] });
  await save();
  assert.deepEqual(await limits(), [50, 200]);
});

test("a sliding window keeps its count through edits, an undo and an override", async (t) => {
  const { check, cli, deploy, override, explain, problems } = await setUp(t);
  const request = { policy: "api", key: "ada" };
  const left = async () =>
    (await explain({ ...request, cost: "0" })).limits.map(({ remaining }) => remaining);
  const sliding = (limit: number) => slidingWindow({ limit, window: "30d" });

  await deploy({ limits: [sliding(10), month(100)] });
  await check("ada", 3);
  await cli("policy set api --reason r --limit sliding-window,limit=50,window=30d");
  await check("ada", 1);
  assert.deepEqual(await left(), [50 - 4, 100 - 4]);

  await deploy({ limits: [month(100), sliding(10)] });
  assert.deepEqual(await left(), [100 - 4, 50 - 4]);
  await check("ada", 1);

  await cli("undo 2 --reason r");
  assert.deepEqual(await left(), [100 - 5, 10 - 5]);

  await override({ key: "ada", limits: [sliding(30)] });
  assert.deepEqual(await left(), [100 - 5, 30 - 5]);
  assert.doesNotMatch(await problems(), /policy api/);
});

test("policy set keeps the options that are not given, and removes an empty one", async (t) => {
  const { deploy, policies, cli } = await setUp(t);
  const monthly = calendarWindow({ limit: 1, per: "month", startsOn: 15, timeZone: "Asia/Tokyo" });
  const daily = { algorithm: "fixed-window", limit: 1, window: "1d" };
  await deploy({ limits: [monthly, { ...daily, start: "first-request" }] });
  const saved = async () => (await policies())[0]!.definition.limits;

  await cli(
    "policy set api --reason r --limit fixed-window,limit=2,window=1d --limit calendar-window,limit=3,per=month",
  );
  assert.deepEqual(await saved(), [
    { ...monthly, limit: 3 },
    { ...daily, limit: 2, start: "first-request" },
  ]);

  await cli("policy set api --reason r --revision 2 --limit fixed-window,name=/1d,start=");
  assert.deepEqual((await saved())[1], { ...daily, limit: 2 });
});

const tenPerSecond = tokenBucket({ capacity: 10, refill: "10/s" });

test("an edit follows the only limit of the file, and is reported because it hides the new one", async (t) => {
  const { deploy, cli, policies, problems } = await setUp(t);
  await deploy({ limits: [tenPerSecond] });

  await cli("policy set api --reason r --limit token-bucket,capacity=50");

  await deploy({ limits: [{ ...tenPerSecond, name: "burst", refill: "600/m" }] });
  assert.deepEqual((await policies())[0]!.definition.limits, [
    { ...tenPerSecond, name: "burst", capacity: 50 },
  ]);
  assert.match(await problems(), /was edited in the file, but a change/);
});
