// What a node keeps of its traffic, in which detail, and for how long.
// The history keeps the traffic in steps. Each request is counted in one step of each tier: 10 seconds, a minute, 10
// minutes and an hour. Steps of a minute are kept for two days, and longer ones for seven.
//
// The clock is manual, and starts at 03:00 on day 2; `at("02:00", 4)` is 02:00 on day 4. The policy "login" allows two
// requests.

import assert from "node:assert/strict";
import { join } from "node:path";
import { eventually } from "tidegate-test-support/eventually";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { type TestContext, test } from "vitest";
import { writeTop } from "../../../server/src/cli/admin/top-report.ts";
import { createConfiguration } from "../../../server/src/configuration.ts";
import { startNode } from "../../../server/test/frontends/admin/support.ts";
import { query } from "../../../server/test/node/counts/support.ts";
import { POLICIES, TEST_CONFIGURATION } from "../../../server/test/service-support.ts";
import { nameOf, TIERS } from "../../src/history/step.ts";
import { unpack } from "../../src/history/step-codec.ts";
import { at, createClock, startRecording } from "./support.ts";

/** Starts a node that keeps its history in a file. It has allowed ANN twice and denied her once. */
async function startWithFile(context: TestContext, historyOptions: object = {}) {
  const parent = temporaryFolder("admin");
  const clock = createClock(at("03:00"));
  const { history } = await createConfiguration({ policies: POLICIES, history: historyOptions });
  const settings = { history, data: { directory: parent, counts: false } };
  const start = (changed: object = {}) =>
    startRecording(context, { ...settings, history: { ...history, ...changed } }, clock.timers);
  const node = await start();
  for (let count = 0; count < 3; count += 1) await node.check("ann@example.com", 1, "login");
  const steps = () =>
    query(join(parent, "port-0/tidegate.db"), "SELECT * FROM history ORDER BY name");
  const storedText = async () =>
    JSON.stringify(await Promise.all(steps().map(({ step }) => unpack(String(step)))));
  return { ...clock, node, start, steps, storedText };
}

const ANN = { policy: "login", key: "ann@example.com" };

test("the files keep the unfinished minute over a restart, and get coarser with age", async (context) => {
  const { node, start, jump, storedText } = await startWithFile(context);
  assert.equal((await node.history(ANN)).key?.denied, 1);

  await node.service.reload({
    configuration: { ...TEST_CONFIGURATION, policies: { api: POLICIES.api! } },
  });
  assert.deepEqual(
    (await node.history()).events.map((event) => event.kind),
    ["node", "reload"],
  );

  await node.check("bob");
  await node.service.drain();
  assert.match(await storedText(), /"bob"/);

  const restarted = await start();
  const ask = async () => {
    const { stepMs, key } = await restarted.history({
      policy: "api",
      key: "bob",
      from: at("03:00"),
      to: at("03:05"),
    });
    return { stepMs, allowed: key?.allowed };
  };

  // After 47 hours the minute is still there, and after 49 only the step of ten minutes.
  jump(at("02:00", 4));
  assert.deepEqual(await ask(), { stepMs: 60_000, allowed: 1 });
  jump(at("04:00", 4));
  assert.deepEqual(await ask(), { stepMs: 600_000, allowed: 1 });
  assert.equal((await restarted.history({ from: at("00:00", 1) })).policies[0]!.allowed, 1);

  // After more than a week, nothing is left.
  jump(at("05:00", 9));
  assert.equal((await ask()).allowed, undefined);
  await restarted.service.drain();
  assert.doesNotMatch(await storedText(), /"bob"/);
});

test("a recent range has steps of ten seconds on request, and names the first start", async (context) => {
  const { timers, jump } = createClock("2027-02-02T03:00:47.000Z");
  const node = await startRecording(context, {}, timers);
  await node.check("ann");
  jump(3_000);
  await node.check("bob");
  await node.check("eve");

  const ask = async (fine: string) => {
    const range = { from: at("03:00"), to: at("03:01") };
    const { policies, firstStartAt } = await node.history({ ...range, fine });
    assert.equal(firstStartAt, "2027-02-02T03:00:47.000Z");
    return policies[0]!.points.map(({ allowed }) => allowed);
  };

  // Ann came in the fifth step of ten seconds, at 03:00:47, and the other two in the sixth.
  assert.deepEqual(await ask("true"), [0, 0, 0, 0, 1, 2]);
  assert.deepEqual(await ask("false"), [3]);
  // Steps of ten seconds are gone by now.
  jump(at("03:21"));
  assert.deepEqual(await ask("true"), [3]);
});

test("a start deletes the steps that are too old now, or all if the history is off", async (context) => {
  const { node, start, jump, steps } = await startWithFile(context);
  jump(at("06:00"));
  await node.check("bob");
  await node.service.drain();

  const namesAt = (time: string) =>
    TIERS.map(({ stepMs }) => nameOf(stepMs, Date.parse(at(time)))).sort();
  const hasOnly = (names: string[]) =>
    eventually(() =>
      assert.deepEqual(
        steps().map(({ name }) => name),
        names,
      ),
    );

  const shorter = await start({ keep: 3_600_000 });
  await hasOnly(namesAt("06:00"));
  await shorter.service.drain();

  await start({ enabled: false });
  await hasOnly([]);
});

test("hashed keys are not stored, and can be looked up", async (context) => {
  const { node, storedText } = await startWithFile(context, {
    keys: "hashed",
    secret: "sixteen characters",
  });

  const { key, policies } = await node.history(ANN);
  assert.equal(key?.key, ANN.key);
  assert.equal(key?.denied, 1);
  assert.match(policies[0]!.mostDenied[0]!.key, /^hash:[0-9a-f]{16}$/);

  await node.service.drain();
  assert.doesNotMatch(await storedText(), /ann@/);
});

test("hashed keys need a secret", async () => {
  await assert.rejects(
    createConfiguration({ policies: POLICIES, history: { keys: "hashed" } }),
    /history.secret is missing/,
  );
});

test("the history can be without keys, and shorter", async (context) => {
  const short = await startWithFile(context, { keys: "off", keep: "1h" });
  const { key, policies, keptFrom } = await short.node.history(ANN);
  assert.equal(key, undefined);
  assert.equal(policies[0]!.denied, 1);
  assert.equal(keptFrom, at("02:00"));
  short.jump(at("04:02"));
  assert.deepEqual((await short.node.history({ from: at("00:00") })).policies, []);
});

test("a history that is off stores nothing", async (context) => {
  const off = await startWithFile(context, { enabled: false });
  assert.equal((await off.node.history()).isOn, false);
  await off.node.service.drain();
  assert.deepEqual(off.steps(), []);
});

for (const { keys, expected } of [
  { keys: "plain", expected: "changed eve\\u001b[2J\\u000a in" },
  { keys: "off", expected: "changed a key in" },
]) {
  test(`with keys: ${keys}, the report of a change escapes or omits its key`, async (context) => {
    const { node } = await startWithFile(context, { keys });
    await node.override({ key: "eve\u001b[2J\n", blocked: true });

    const text = writeTop({ title: "", ...(await node.history()) }, 5);

    assert.ok(text.includes(expected), text);
  });
}

test("a reload that changes the history asks for a restart", async (context) => {
  const { service, status } = await startNode(context);
  const history = { ...TEST_CONFIGURATION.history, keys: "off" as const };

  await service.reload({ configuration: { ...TEST_CONFIGURATION, history } });

  assert.deepEqual((await status()).nodes[0]!.problems, [
    "history.keys was changed in the file; restart to apply it",
  ]);
});
