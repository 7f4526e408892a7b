// `tidegate explain`, `top` and `nodes` tell an operator who was denied, and why, from the history of traffic. Each
// test starts a service on a manual clock at 03:00 on 2 February 2027, sends requests, and reads what a command prints.
// Most use a limit of 12 a year: of six requests of cost 5, two are allowed and four denied, and a cost of 13 never
// fits.

import assert from "node:assert/strict";
import type { Limit } from "tidegate";
import { type TestContext, test } from "vitest";
import { at, createClock, startRecording } from "../../../../control/test/history/support.ts";
import { parseTime } from "../../../src/cli/admin/time-range.ts";
import type { Configuration } from "../../../src/configuration.ts";
import type { Explanation } from "../../../src/node/reports/explanation-resources.ts";
import { runHere } from "../support.ts";

process.env.TZ = "UTC";

/** The options for a range around 03:00, when each test starts. */
const AROUND_THREE = `--from ${at("02:55")} --to ${at("03:10")}`;

/** Starts a service at 03:00 on a manual clock. `outputOf` returns all that a command prints. */
async function start(context: TestContext, limit: Limit, settings: Partial<Configuration> = {}) {
  const clock = createClock(at("03:00"));
  const policies = { api: { limits: [limit] } };
  const node = await startRecording(context, { policies, ...settings }, clock.timers);
  const url = `http://127.0.0.1:${node.service.addresses.admin.port}`;

  const outputOf = async (line: string) => {
    const { stdout, stderr } = await runHere([...line.split(" "), "--url", url]);
    return stdout + stderr;
  };
  const send = async (key: string, { times, cost = 1 }: { times: number; cost?: number }) => {
    for (let sent = 0; sent < times; sent += 1) await node.check(key, cost);
  };
  const explain = (key: string) =>
    node.call<Explanation>(
      "GET",
      `/explain?${new URLSearchParams({ policy: "api", key, from: at("02:55") })}`,
    );

  return { ...node, ...clock, outputOf, send, explain };
}

const YEARLY: Limit = { algorithm: "calendar-window", limit: 12, per: "year", name: "yearly" };

test("explain leads with the real denials, although a request of cost 1 would pass", async (context) => {
  const { outputOf, send, jump } = await start(context, YEARLY);
  await send("a", { times: 6, cost: 5 });
  jump(at("09:00"));

  const [facts, lineAfterFacts, prediction] = (
    await outputOf(`explain api a ${AROUND_THREE}`)
  ).split("\n");

  assert.equal(
    facts,
    'Since 2027-02-02T03:00:00Z, 4 requests were denied by the limit "yearly", at a cost of 5.',
  );
  assert.equal(lineAfterFacts, "", "no higher limit is proposed");
  assert.match(
    prediction!,
    /^The next request would be denied: .* 2 of 12 left, and the request costs 5/,
  );
  assert.match(
    await outputOf(`explain api a ${AROUND_THREE} --cost 1`),
    /The next request would be allowed/,
  );
  assert.match(await outputOf(`explain api a --from ${at("08:00")}`), /^Allowed/);
});

test("explain looks at the last 15 minutes by the clock of the service", async (context) => {
  const { outputOf, send, jump } = await start(context, YEARLY);
  await send("a", { times: 1, cost: 13 });

  jump(at("03:14"));
  assert.match(await outputOf("explain api a"), /^Since /);

  jump(at("03:16"));
  assert.match(await outputOf("explain api a"), /^Allowed/);
});

test("no control character of a key reaches the terminal, also as JSON", async (context) => {
  const { outputOf, send } = await start(context, YEARLY);
  const key = "\u001b\u009b\u202e\u2028\u{e0041}";
  await send(key, { times: 1, cost: 13 });

  for (const line of [`top ${AROUND_THREE}`, `explain api ${key}`])
    for (const json of ["", " --json"])
      assert.ok(
        (await outputOf(line + json)).includes('"\\u001b\\u009b\\u202e\\u2028\\udb40\\udc41"'),
      );
});

test("denials of a blocked key come with the way to lift the block", async (context) => {
  const { outputOf, send, override } = await start(context, YEARLY);
  await override({ key: "bad", blocked: true });
  await send("bad", { times: 2 });

  assert.match(
    await outputOf(`explain api bad ${AROUND_THREE}`),
    /2 requests were denied because the key was blocked.\n.*unblock it.\n\n/,
  );
});

test("explain shows a block that ends before the wait of the limit", async (context) => {
  const policies = { api: { limits: [YEARLY], blockFor: "1h" }, plain: { limits: [YEARLY] } };
  const { outputOf, check, call } = await start(context, YEARLY, { policies });
  for (const policy of ["api", "plain"]) for (const cost of [12, 1]) await check("a", cost, policy);

  assert.match(
    await outputOf("explain api a"),
    /0 of 12 left.* also blocked for (1 h|59 m).*blockFor/,
  );
  assert.doesNotMatch(await outputOf("explain plain a"), /blocked/);

  await call("POST", "/policies/api/reset", { key: "a" });
  assert.doesNotMatch(await outputOf("explain api a"), /blocked/);
});

test("explain without a policy looks at all of them", async (context) => {
  const policies = {
    api: { limits: [YEARLY] },
    login: { limits: [YEARLY] },
    quiet: { limits: [YEARLY] },
  };
  const { outputOf, send, override } = await start(context, YEARLY, { policies });
  await send("my_tgd_key", { times: 3, cost: 5 });
  await override({ key: "my_tgd_key", blocked: true }, "login");

  const text = await outputOf("explain my_tgd_key");
  assert.match(text, /^The key "my_tgd_key" in all policies:\n/);
  assert.match(
    text,
    /\n +api +Since .*, 1 request was denied.*\n +The next request would be denied/,
  );
  assert.match(text, /\n +login +Denied: an override blocks the key/);
  assert.match(text, /\nNo counts for this exact key: quiet\.\n/);

  await send("other", { times: 1 });
  assert.match(await outputOf("explain other"), /\nAllowed, with no recorded denials: api\.\n/);
  assert.equal(JSON.parse(await outputOf("explain my_tgd_key --json")).length, 3);
  assert.match(await outputOf("explain a --plan pro"), /pass that policy before the key/);
});

test("commands print times in the time zone in which they read them, and leave keys alone", async (context) => {
  // This zone is 3:30 behind UTC, so 03:00 is 23:30 of the day before.
  process.env.TZ = "America/St_Johns";
  context.onTestFinished(() => {
    process.env.TZ = "UTC";
  });
  const { outputOf, send, override, jump } = await start(context, YEARLY);
  // A key that looks like a time must not be converted.
  await send(at("01:00"), { times: 1, cost: 13 });
  await override({ key: "c", blocked: true, until: at("12:00") });
  jump(at("03:12"));

  const top = await outputOf("top --from 2027-02-01T23:25 --to 2027-02-01T23:40");
  assert.match(top, /^From 2027-02-01T23:25:00-03:30 to 2027-02-01T23:40:00-03:30\n/);
  assert.ok(
    top.includes(`"${at("01:00")}" by yearly, at a cost of 13, since 2027-02-01T23:30:00-03:30`),
  );

  for (const line of ["changes", "override list", "explain api c", "nodes"]) {
    assert.match(await outputOf(line), /:\d\d-03:30/, line);
    assert.doesNotMatch(await outputOf(line), /\dZ/, line);
  }
  assert.match(await outputOf("changes --json"), /"2027-02-02T12:00:00.000Z"/);
});

test("denials for several reasons are not all blamed on one", async (context) => {
  const { outputOf, send, override } = await start(context, YEARLY);
  await send("a", { times: 6, cost: 5 });
  await override({ key: "a", blocked: true });
  await send("a", { times: 1 });

  assert.match(
    await outputOf(`explain api a ${AROUND_THREE}`),
    /5 requests were denied, mostly by the/,
  );
  assert.match(
    await outputOf(`top ${AROUND_THREE}`),
    /User local changed a in api: blocked \(#1\)/,
  );
});

test("top lists the keys and events of a past range", async (context) => {
  const { outputOf, send, jump, override } = await start(context, YEARLY);
  await Promise.all([send("a\u009b", { times: 6, cost: 5 }), send("b", { times: 3 })]);
  await override({ key: "c", blocked: true });
  jump(at("09:00"));

  const text = await outputOf(`top ${AROUND_THREE}`);
  assert.match(
    text,
    /^From 2027-02-02T02:55:00Z to 2027-02-02T03:10:00Z\n\napi: 5 allowed, 4 denied \(44.4 %\), about 2 keys/,
  );
  assert.match(
    text,
    /Most denied +4 {2}"a\\u009b" by yearly, at a cost of 5, since 2027-02-02T03:00:00Z/,
  );
  assert.match(text, /Most units +10 {2}"a\\u009b"\n +3 {2}"b"\n\nEvents\n.*blocked/s);

  assert.match(await outputOf(`top api --from ${at("08:00")}`), /to now\nNo requests/);
  assert.match(await outputOf(`top apo ${AROUND_THREE}`), /did you mean "api"/);
  assert.match(await outputOf("top --from yesterday"), /must be a time such as 03:00/);
});

const BY_UNIT: Limit[] = [
  { algorithm: "sliding-log", limit: 5, window: "1d", name: "requests" },
  { algorithm: "calendar-window", limit: 1_200, per: "year", name: "budget", unit: "tokens" },
];

test("a cost by unit is that of the limit that denied, and use is counted in one unit", async (context) => {
  const policies = { api: { limits: BY_UNIT } };
  const { outputOf, http, explain, jump } = await start(context, YEARLY, { policies });
  const send = async (key: string, amounts: number[]) => {
    for (const tokens of amounts)
      await http("POST", "/v1/check", { policy: "api", key, cost: { tokens } });
  };

  // Two fit into the 1,200 tokens, and three are denied.
  await send("large", [500, 500, 500, 500, 500]);
  // The sixth exceeds the five requests.
  await send("often", [10, 10, 10, 10, 10, 10]);
  // "budget" denies these keys three times, and "requests" once, at the end. For "later", that is in another interval.
  for (const key of ["mixed", "later"]) await send(key, [2_000, 2_000, 2_000, 1, 1, 1, 1, 1]);
  await send("mixed", [1]);
  jump(10_000);
  await send("later", [1]);

  const large = await explain("large");
  assert.equal(
    large.recent!.summary,
    '3 requests were denied by the limit "budget", at a cost of 500 tokens.',
  );
  assert.deepEqual(large.cost, { tokens: 500 });
  assert.equal(large.limitName, "budget");
  assert.deepEqual(
    large.limits.map(({ windowMs }) => windowMs !== undefined),
    [false, true],
  );

  assert.partialDeepStrictEqual((await explain("often")).recent, {
    limitName: "requests",
    cost: 1,
  });
  for (const key of ["mixed", "later"]) assert.equal((await explain(key)).recent!.cost, 2_000);
  assert.match(
    await outputOf(`top ${AROUND_THREE}`),
    /Most units +1,000 {2}"large"\n +50 {2}"often"/,
  );
});

test("a past range has the keys that shadow mode would deny, also from a list", async (context) => {
  const policies = { api: { limits: [YEARLY], shadow: true }, other: { limits: [YEARLY] } };
  const { outputOf, send, http, jump, explain } = await start(context, YEARLY, { policies });
  await send("a", { times: 6, cost: 5 });
  jump(10_000);
  await send("a", { times: 1, cost: 5 });
  const list = [
    { policy: "other", key: "c" },
    { policy: "api", key: "b", cost: 13 },
  ];
  await http("POST", "/v1/check", { requests: list });
  jump(at("09:00"));

  const text = await outputOf(`top api ${AROUND_THREE}`);
  // "a" sent seven requests, of which two fitted. The one of "b" did not fit.
  assert.match(text, /api: 8 allowed, 0 denied \(0 %\), 6 allowed only by shadow mode/);
  assert.match(text, /Shadow would deny +5 {2}"a"\n +1 {2}"b"\n/);
  assert.doesNotMatch(await outputOf(`top other ${AROUND_THREE}`), /shadow/i);
  assert.partialDeepStrictEqual(await explain("a"), {
    historyNote: "Without shadow mode, 5 of its requests would have been denied.",
  });
});

test("top and explain count the denials whose keys were not kept", async (context) => {
  const { outputOf, send, jump } = await start(context, YEARLY);
  // The history keeps 600 denied keys, so it has no room for "quiet".
  for (let key = 0; key < 600; key += 1) await send(`loud-${key}`, { times: 1, cost: 13 });

  assert.doesNotMatch(await outputOf(`explain api quiet ${AROUND_THREE}`), /History/);

  await send("quiet", { times: 1, cost: 13 });
  jump(at("09:00"));
  assert.match(
    await outputOf(`explain api quiet ${AROUND_THREE}`),
    /History .* did not record the key for 1 of the/,
  );
  assert.match(
    await outputOf(`top ${AROUND_THREE}`),
    // Of the 601 denials, five are listed.
    /\n +596 {2}more from keys that are not listed or were not/,
  );
});

test("without a history, top shows the last minute", async (context) => {
  const history = { enabled: false, keep: 86_400_000, keys: "plain" } as Configuration["history"];
  const { outputOf, send } = await start(context, YEARLY, { history });
  await send("a", { times: 6, cost: 5 });

  assert.match(
    await outputOf("top"),
    /^The last minute\n\napi: 2 allowed, 4 denied.*Most denied +4 {2}"a" by yearly, at a cost of 5\n/s,
  );
  assert.match(await outputOf(`top ${AROUND_THREE}`), /history is turned off/);
});

test("nodes lists each node with its store", async (context) => {
  const { outputOf } = await start(context, YEARLY);
  assert.match(
    await outputOf("nodes"),
    /:\d+ +ready, version .*, revision 0, policy hash \w{8}\n +store memory: reachable\n\nDeployment: \w{8}\n$/,
  );
});

test("a time is a time of day that has passed, a duration ago, or in ISO 8601", () => {
  const nowMs = new Date(2027, 1, 2, 9, 30).getTime();

  assert.equal(parseTime("3:00", nowMs), new Date(2027, 1, 2, 3).toISOString());
  assert.equal(parseTime("23:15", nowMs), new Date(2027, 1, 1, 23, 15).toISOString());
  assert.equal(parseTime("2h", nowMs), new Date(2027, 1, 2, 7, 30).toISOString());
  assert.equal(parseTime("2027-01-31T03:00+01:00", nowMs), "2027-01-31T02:00:00.000Z");
  for (const text of ["25:00", "2027-13-45", "soon"])
    assert.throws(() => parseTime(text, nowMs), /must be a time/);
});
