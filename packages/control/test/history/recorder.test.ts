// The history of traffic: what is recorded, for how long, and who may read it. The history keeps the traffic in steps.
// Each request is counted in one step of each tier: 10 seconds, a minute, 10 minutes and an hour. Steps of a minute are
// kept for two days, and longer ones for seven. A step has a tally for each policy.
//
// The clock is manual, and starts at 03:00 on day 2; `at("02:00", 4)` is 02:00 on day 4. Some tests start a node, whose
// policy "login" allows two requests. The others drive a bare Recorder.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { eventually } from "tidegate-test-support/eventually";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { type TestContext, test } from "vitest";
import { hashToken } from "../../../server/src/access/token.ts";
import { writeTop } from "../../../server/src/cli/admin/top-report.ts";
import { createConfiguration } from "../../../server/src/configuration.ts";
import { Database } from "../../../server/src/node/database/database.ts";
import { findEvents } from "../../../server/src/node/history/events.ts";
import { stepsInDatabase, stepsInMemory } from "../../../server/src/node/history/own-steps.ts";
import type { History } from "../../../server/src/node/history-resources.ts";
import { adminOf, bucket } from "../../../server/test/frontends/admin/support.ts";
import { query } from "../../../server/test/node/counts/support.ts";
import {
  decisionWith,
  POLICIES,
  TEST_CONFIGURATION,
} from "../../../server/test/service-support.ts";
import { systemTimers } from "../../src/base/timers.ts";
import { HISTORY_DEFAULTS } from "../../src/cluster/shared-history-settings.ts";
import type { StepStore } from "../../src/cluster/step-store.ts";
import { Recorder } from "../../src/history/recorder.ts";
import { EMPTY, nameOf, TIERS } from "../../src/history/step.ts";
import { MAX_STEP_BYTES, pack, unpack } from "../../src/history/step-codec.ts";
import { TALLY_KEYS } from "../../src/traffic/key-rankings.ts";
import { collectPolicyFacts } from "../../src/traffic/policy-facts.ts";
import { ServiceTelemetry } from "../../src/traffic/service-telemetry.ts";
import { totalsOf } from "../../src/traffic/tally.ts";
import { at, createClock, startRecording } from "./support.ts";

const neverExpires = () => false;
const facts = collectPolicyFacts({ limits: [] }, "local");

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

test("the history can be without keys, shorter, or off", async (context) => {
  const short = await startWithFile(context, { keys: "off", keep: "1h" });
  const { key, policies, keptFrom } = await short.node.history(ANN);
  assert.equal(key, undefined);
  assert.equal(policies[0]!.denied, 1);
  assert.equal(keptFrom, at("02:00"));
  short.jump(at("04:02"));
  assert.deepEqual((await short.node.history({ from: at("00:00") })).policies, []);

  const off = await startWithFile(context, { enabled: false });
  assert.equal((await off.node.history()).isOn, false);
  await off.node.service.drain();
  assert.deepEqual(off.steps(), []);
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

test("a reader sees only its policies, with the denials of shadow mode", async (context) => {
  const { policies, access } = await createConfiguration({
    policies: { ...POLICIES, api: { limits: bucket(1), shadow: true } },
    access: {
      callers: {
        all: { permissions: ["check", "admin"], tokenHash: hashToken("all") },
        api: { permissions: ["read"], policies: ["api"], tokenHash: hashToken("api") },
      },
    },
  });
  const { service, http } = await startRecording(
    context,
    { policies, access: access! },
    systemTimers,
  );

  const headers = { authorization: "Bearer all" };
  for (const policy of ["api", "api", "login"])
    await http("POST", "/v1/check", { policy, key: "a" }, { headers });
  await adminOf(service.addresses.admin.port, "all").override({ key: "a", blocked: true }, "login");
  const { call } = adminOf(service.addresses.admin.port, "api");

  const visible = await call<History>("GET", "/history");
  assert.deepEqual(
    visible.policies.map(({ policy, shadowDenied }) => ({ policy, shadowDenied })),
    [{ policy: "api", shadowDenied: 1 }],
  );
  assert.deepEqual(
    visible.events.map((event) => event.kind),
    ["node"],
  );
  await assert.rejects(call("GET", "/history?policy=login&key=a"), /403/);
});

test("a wrong question names its field", async (context) => {
  const { history } = await startRecording(context, {}, systemTimers);
  await assert.rejects(history({ key: "a" }), /400 policy must be/);
  await assert.rejects(history({ fine: "yes" }), /400 fine must be true or false/);
  await assert.rejects(history({ from: "03:00" }), /400 from must be a time with its zone/);
  await assert.rejects(
    history({ from: at("04:00"), to: at("03:00") }),
    /400 from must be a time before/,
  );
});

/** Creates a recorder on `store`, without a service. `rotate` ends ten seconds; `read` returns the step at 03:00. */
function createRecorder(store: StepStore) {
  const { timers, jump } = createClock(at("03:00"));
  const telemetry = new ServiceTelemetry({ api: facts });
  const readiness = {
    check: () => ({ ready: true, draining: false, store: "reachable" as const, circuits: [] }),
  };
  const settings = HISTORY_DEFAULTS;
  const logLines: string[] = [];
  const log = (_: object, line: string) => void logLines.push(line);
  const logger = { info: log, warn: log };
  const recorder = new Recorder({
    node: "a",
    settings,
    store,
    telemetry,
    readiness,
    timers,
    logger,
  });
  const deny = (key: string, times = 1, limitName = "api") => {
    for (let count = 0; count < times; count += 1)
      telemetry.onDecision(decisionWith({ key, allowed: false, limitName }));
  };
  const rotate = async () => {
    jump(10_000);
    telemetry.rotate();
    await recorder.flush();
  };
  const read = async (stepMs = 3_600_000) =>
    (await recorder.read({ stepMs, starts: [Date.parse(at("03:00"))] })).steps[0]!;
  return { recorder, deny, rotate, read, logLines };
}

const flushTwice = (recorder: Recorder) => recorder.flush().then(recorder.flush);

test("a disk that cannot be written is logged once, and loses nothing", async () => {
  const directory = join(temporaryFolder("admin"), "history");
  // A file in the place of the folder makes every write fail.
  writeFileSync(directory, "");
  const { deny, rotate, read, recorder, logLines } = createRecorder(
    stepsInDatabase(await new Database().open(directory, ""), neverExpires),
  );

  for (let count = 0; count < 3; count += 1) {
    deny("a");
    await rotate();
  }

  rmSync(directory);
  await flushTwice(recorder);

  assert.match(
    logLines.join("|"),
    /^cannot write the history[^|]*\|writing the history works again$/,
  );
  assert.equal((await read()).tallies[0]!.denied, 3);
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

test("after a long outage, recent steps have no false peak, and older parts were merged", async () => {
  const store = stepsInMemory(neverExpires);
  let isDown = true;
  const written: string[] = [];
  const { deny, rotate, read, recorder } = createRecorder({
    get: store.get,
    async swap(name, change) {
      if (isDown) throw new Error("no answer");
      written.push(name);
      return store.swap(name, change);
    },
  });

  // The outage lasts 30 minutes, with one denial in every ten seconds.
  for (let count = 0; count < 180; count += 1) {
    deny("a");
    await rotate();
  }
  isDown = false;
  await flushTwice(recorder);

  // The last 20 minutes have kept their steps of ten seconds.
  const starts = Array.from({ length: 120 }, (_, step) => Date.parse(at("03:10")) + step * 10_000);
  const { steps } = await recorder.read({ stepMs: 10_000, starts });
  assert.deepEqual(new Set(steps.map(({ tallies }) => tallies[0]?.denied)), new Set([1]));
  assert.equal((await read()).tallies[0]!.denied, 180);
  const oldMinute = nameOf(60_000, Date.parse(at("03:05")));
  assert.equal(written.filter((name) => name === oldMinute).length, 1);
});

test("a changed key reaches no terminal, and no history without plain keys", async (context) => {
  for (const keys of ["plain", "off"]) {
    const { node } = await startWithFile(context, { keys });
    await node.override({ key: "eve\u001b[2J\n", blocked: true });
    const text = writeTop({ title: "", ...(await node.history()) }, 5);
    assert.ok(
      text.includes(keys === "off" ? "changed a key in" : "changed eve\\u001b[2J\\u000a in"),
    );
  }
});

test("a write whose answer is lost counts once", async () => {
  const store = stepsInMemory(neverExpires);
  let calls = 0;
  const { deny, rotate, read, recorder } = createRecorder({
    get: store.get,
    async swap(name, change) {
      await store.swap(name, change);
      calls += 1;
      if (calls % 2 === 0) throw new Error("no answer");
      return true;
    },
  });

  for (let count = 1; count <= 6; count += 1) {
    deny("a");
    await rotate();
    for (const { stepMs } of TIERS) {
      // The first step of ten seconds has only the first denial. Longer steps have all so far.
      assert.equal((await read(stepMs)).tallies[0]!.denied, stepMs < 60_000 ? 1 : count);
    }
  }

  await eventually(async () => {
    await recorder.flush();
    assert.equal(recorder.failure, undefined);
  });
  assert.equal((await read()).tallies[0]!.denied, 6);
});

test("a late heavy key displaces the keys that came before it", async () => {
  const { deny, rotate, read } = createRecorder(stepsInMemory(neverExpires));
  for (let key = 0; key < TALLY_KEYS.denied; key += 1) deny(`early-${key}`, 50);
  await rotate();

  for (let round = 0; round < 10; round += 1) {
    deny("late", 10, "hour");
    deny("late", 20, "day");
    await rotate();
  }

  const late = (await read()).tallies[0]!.keys.find(({ key }) => key === "late");
  // The key had 10 * (10 + 20) = 300 denials. Those before it passed the 50 of the others may be missing.
  assert.ok(late!.denied >= 250 && late!.denied <= 300);
  assert.equal(late!.denials!.limitName, "day");
});

test("distinct keys are estimated, and names of limits are bounded", async () => {
  const { deny, rotate, read } = createRecorder(stepsInMemory(neverExpires));
  // Two overlapping ranges of 15,000 keys: 30,000 denials of 20,000 distinct keys.
  for (const firstKey of [0, 5_000]) {
    for (let key = firstKey; key < firstKey + 15_000; key += 1)
      deny(`user:${key}`, 1, `limit-${key}`);
    await rotate();
  }

  const [tally] = (await read()).tallies;
  assert.ok(Math.abs(totalsOf(tally!).distinctKeys / 20_000 - 1) < 0.2);
  assert.equal(tally!.deniedBy.length, 16 + 1, "sixteen names, and one entry for all others");
  assert.equal(
    tally!.deniedBy.reduce((sum, [, count]) => sum + count, 0),
    30_000,
  );
});

test("a step keeps its size with many policies and long random keys", async () => {
  const keyOf = () => {
    const key = randomBytes(100).toString("hex");
    return { key, units: 1, allowed: 1, denied: 1, useScore: 1, denialScore: 1 };
  };
  const tallies = Array.from({ length: 1_200 }, (_, denied) => {
    const keys = [keyOf(), keyOf()];
    return {
      policy: `p${denied}`,
      allowed: 1,
      denied,
      degraded: 0,
      deniedBy: [],
      sketch: "",
      keys,
    };
  });

  const text = await pack({ ...EMPTY, tallies }, systemTimers);
  assert.ok(text.length <= MAX_STEP_BYTES);
  const step = await unpack(text);
  assert.equal(step.isCut, true);
  // The policies with the most denials are kept.
  assert.equal(step.tallies[0]!.policy, "p1199");

  // A truncated step is also marked as cut.
  assert.equal((await unpack(text.slice(0, 500))).isCut, true);
});

test("an old outage does not last, even if the range lacks its end", () => {
  // The events of the history are made from spans: this one began at 0, and was last seen after a minute.
  const outage = { kind: "outage" as const, node: "a", atMs: 0, seenMs: 60_000, isOver: false };
  const untilAt = (nowMs: number) =>
    findEvents([outage], { fromMs: 0, knownMs: 60_000, nowMs }).events[0]!.until;
  assert.equal(untilAt(70_000), undefined);
  assert.equal(untilAt(900_000), "1970-01-01T00:01:00.000Z");
});

test("a node that stops writing went silent", () => {
  const life = { kind: "node" as const, node: "a", atMs: 0, seenMs: 60_000, isOver: false };
  const silentAt = (knownMs: number) =>
    findEvents([life], { fromMs: 0, knownMs, nowMs: 900_000 }).silent;
  assert.deepEqual(silentAt(120_000), []);
  assert.deepEqual(silentAt(300_000), ["a"]);
});

test("a deployment is one event for each application", () => {
  const life = (node: string, startSecond: number, endSecond?: number) => ({
    kind: "node" as const,
    node,
    atMs: 1_000 * startSecond,
    seenMs: 1_000 * (endSecond ?? 900),
    isOver: endSecond !== undefined,
  });
  // A rolling update: each new process of "shop" starts five seconds before an old one stops.
  const spans = [1, 2, 3].flatMap((pid) => [
    life(`shop@old:${pid}`, 0, 100 * pid),
    life(`shop@new:${pid}`, 100 * pid - 5),
  ]);
  // These do not belong to it: another application, and a much later start.
  spans.push(life("blog@a:1", 150), life("shop@new:4", 800));

  const { events } = findEvents(spans, { fromMs: 60_000, knownMs: 900_000, nowMs: 900_000 });
  assert.deepEqual(
    events.map(({ text }) => text),
    [
      "Processes of shop: 3 started, 3 stopped.",
      "Node shop@new:4 started.",
      "Node blog@a:1 started.",
    ],
  );
});
