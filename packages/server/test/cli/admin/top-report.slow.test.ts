// `tidegate top` lists the busiest and the most denied keys of a time range, and `tidegate nodes` the nodes.
// Each test starts a service on a manual clock at 03:00 on 2 February 2027. Most use a limit of 12 a year: of six
// requests of cost 5, two are allowed and four denied, and a cost of 13 never fits.
// Needs its own process: it sets the time zone.

import assert from "node:assert/strict";
import { test } from "vitest";
import { at } from "../../../../control/test/history/support.ts";
import type { Configuration } from "../../../src/configuration.ts";
import { AROUND_THREE, start, YEARLY } from "./reports-support.ts";

process.env.TZ = "UTC";

test("top lists the keys and events of a past range", async (context) => {
  const { outputOf, send, jump, override } = await start(context);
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

test("a past range has the keys that shadow mode would deny, also from a list", async (context) => {
  const policies = { api: { limits: [YEARLY], shadow: true }, other: { limits: [YEARLY] } };
  const { outputOf, send, http, jump, explain } = await start(context, { policies });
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
  const { outputOf, send, jump } = await start(context);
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
  const { outputOf, send } = await start(context, { history });
  await send("a", { times: 6, cost: 5 });

  assert.match(
    await outputOf("top"),
    /^The last minute\n\napi: 2 allowed, 4 denied.*Most denied +4 {2}"a" by yearly, at a cost of 5\n/s,
  );
  assert.match(await outputOf(`top ${AROUND_THREE}`), /history is turned off/);
});

test("no control character of a key reaches the terminal, also as JSON", async (context) => {
  const { outputOf, send } = await start(context);
  const key = "\u001b\u009b\u202e\u2028\u{e0041}";
  await send(key, { times: 1, cost: 13 });

  for (const line of [`top ${AROUND_THREE}`, `explain api ${key}`])
    for (const json of ["", " --json"])
      assert.ok(
        (await outputOf(line + json)).includes('"\\u001b\\u009b\\u202e\\u2028\\udb40\\udc41"'),
      );
});

test("commands print times in the time zone in which they read them, and leave keys alone", async (context) => {
  // This zone is 3:30 behind UTC, so 03:00 is 23:30 of the day before.
  process.env.TZ = "America/St_Johns";
  context.onTestFinished(() => {
    process.env.TZ = "UTC";
  });
  const { outputOf, send, override, jump } = await start(context);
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

test("nodes lists each node with its store", async (context) => {
  const { outputOf } = await start(context);
  assert.match(
    await outputOf("nodes"),
    /:\d+ +ready, version .*, revision 0, policy hash \w{8}\n +store memory: reachable\n\nDeployment: \w{8}\n$/,
  );
});
