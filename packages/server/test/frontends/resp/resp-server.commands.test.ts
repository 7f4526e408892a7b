// The commands of the Redis protocol, sent with ioredis. call() joins a reply with commas. A reply of TIDEGATE.* begins
// with: allowed (1 or 0), limit, remaining, and time to retry (-1 for never). CL.THROTTLE is the command of redis-cell.
// It takes a key, a burst, a count and a period, and replies: denied (1 or 0), limit, remaining, time to retry, time to
// reset. The policy "api" has 100 units, and the limit "short" of "login" has 2.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { connect } from "node:net";
import { manualClock } from "tidegate";
import { InMemory } from "tidegate/internal";
import { test } from "vitest";
import { hashToken } from "../../../src/access/token.ts";
import { accepted, load, POLICIES as POLICIES_YAML, rejected } from "../../config/support.ts";
import { createHttpClient } from "../../service-support.ts";
import { encode, startResp } from "./support.ts";

test("CL.THROTTLE gives the recorded replies of redis-cell", async (context) => {
  const store = new InMemory({ clock: manualClock() });
  const call = (await startResp(context, { resp: { throttlePolicy: "api" } }, { store })).open();
  const recorded = readFileSync(
    new URL("../../../../../test/fixtures/redis-cell.txt", import.meta.url),
    "utf8",
  );
  // After two comments, each line is "ARGUMENTS => REPLY". A leading "!" marks a documented difference.
  const lines = recorded.trim().split("\n").slice(2);

  const wrong = [];
  for (const line of lines) {
    const [args, expected] = line.replace("! ", "").split(" => ");
    const reply = await call(`cl.throttle ${args}`);
    const differs = reply !== expected;
    const isKnownToDiffer = line.startsWith("!");
    if (differs !== isKnownToDiffer) wrong.push(`${line}, got ${reply}`);
  }

  assert.deepEqual(wrong, []);
});

test("CL.THROTTLE does not reuse the period of the call before", async (context) => {
  const call = (await startResp(context, { resp: { throttlePolicy: "api" } })).open();
  assert.equal(await call("cl.throttle a 4 1 60"), "0,5,4,-1,60");
  assert.equal(await call("cl.throttle b 4 1 90"), "0,5,4,-1,90");
});

test("a check replies with all fields of its decision", async (context) => {
  const call = (await startResp(context)).open();

  const reply = await call("TIDEGATE.CHECK api a");

  assert.match(reply, /^1,100,99,0,\d+,0,local,api,0,0,0,0,-1$/);
});

test("a repeated id takes nothing, in either case of the keywords", async (context) => {
  const call = (await startResp(context)).open();

  assert.match(await call("TIDEGATE.CHECK api a 10 ID once"), /^1,100,90,/);
  assert.match(await call("TIDEGATE.check api a 10 id once"), /^1,100,90,/);
});

test("a denial has a time to retry, or -1 if the cost never fits", async (context) => {
  const call = (await startResp(context)).open();
  await call("TIDEGATE.CHECK api a 10");

  assert.match(await call("TIDEGATE.CHECK api a 91"), /^0,100,90,[1-9]/);
  assert.match(await call("TIDEGATE.CHECK api a 101"), /^0,100,90,-1,/);
});

test("AND takes from all policies or from none, and replies with the tightest limit", async (context) => {
  const call = (await startResp(context)).open();

  assert.match(await call("TIDEGATE.CHECK api a 5 AND login a 3"), /^0,2,2,-1,.*short,/);
  assert.match(await call("TIDEGATE.CHECK api a 5 and login a ID both"), /^1,2,1,/);
  assert.match(await call("TIDEGATE.CHECK api a 5 AND login a ID both"), /^1,2,1,/);
  assert.match(await call("TIDEGATE.PEEK api a"), /^1,100,95,/);
});

test("a refund returns units, and its duration is recorded", async (context) => {
  const { open, service } = await startResp(context);
  const call = open();
  await call("TIDEGATE.CHECK api a 15");

  assert.match(await call("TIDEGATE.REFUND api a 5"), /^1,100,90,/);

  const metrics = await createHttpClient(service.addresses.admin.port)("GET", "/metrics");
  assert.match(metrics.text, /_count\{transport="resp",method="TIDEGATE.REFUND"\} 1/);
});

test("an error explains the mistake of a command, or the permission that it lacks", async (context) => {
  const call = (await startResp(context)).open();

  for (const [line, reply] of [
    ["CHECK api", /ERR usage: TIDEGATE.CHECK policy key \[cost .* \[ID id\]/],
    ["CHECK api a 1 TTL 5", /ERR usage/],
    ["CHECK api a UNIT tokens", /ERR usage/],
    ["CHECK api a PLAN pro", /NOAUTH .*"choose"/],
    ["RESET api a", /NOAUTH .*"reset"/],
    ["BLOCK api a", /ERR usage/],
    ["PEEK api a ID once", /ERR usage/],
    ["CHECK api a AND login", /ERR usage/],
    ['CHECK api a ""', /ERR cost must be a whole number/],
    ["PEEK other a", /ERR unknown policy/],
    ["RESET\r\n+OK", /ERR unknown command/],
  ] as const) {
    assert.match(await call(`TIDEGATE.${line}`), reply, line);
  }

  assert.match(await call("CL.THROTTLE a 1 1 1"), /is off; set resp.throttlePolicy/);
});

test("HELLO returns a map in RESP3, and an array in RESP2", async (context) => {
  const { exchange } = await startResp(context);

  const replies = await exchange(
    encode("HELLO", "HELLO 3 SETNAME a", "HELLO 4", "HELLO", "SELECT 1", "QUIT", "PING"),
  );

  // A list of 14 ("*14"), a map of 7 ("%7"), an error, and a map again: the version stays. Nothing follows QUIT.
  assert.match(
    replies,
    /^\*14\r.*proto\r\n:2.*%7\r.*proto\r\n:3.*-NOPROTO.*%7\r.*only database 0.\r\n\+OK\r\n$/s,
  );
});

test("commands need the permissions of a token, until it is revoked", async (context) => {
  const shop = {
    tokenHash: [hashToken("secret")],
    permissions: ["check"],
    policies: ["api"],
  } as const;
  const { open, service } = await startResp(context, {
    resp: { throttlePolicy: "api" },
    access: { callers: { shop } },
  });

  const callWithToken = open({ password: "secret" });
  assert.match(await callWithToken("TIDEGATE.CHECK api a"), /^1,/);

  const call = open();
  for (const [line, reply] of [
    ["AUTH wrong", /WRONGPASS/],
    ["HELLO 3 AUTH default wrong", /WRONGPASS/],
    ["TIDEGATE.CHECK api a", /NOAUTH.*AUTH TOKEN/],
    ["CL.THROTTLE b 1 1 1", /NOAUTH/],
    ["AUTH secret", /^OK$/],
    ["CL.THROTTLE b 1 1 1", /^0,2,/],
    // The token permits neither refunds, such as this negative quantity, nor another policy.
    ["CL.THROTTLE b 1 1 1 -1", /NOPERM/],
    ["TIDEGATE.CHECK api a AND login a", /NOPERM/],
    ["TIDEGATE.REFUND api a", /NOPERM/],
  ] as const) {
    assert.match(await call(line), reply, line);
  }

  await service.reload({
    configuration: accepted(await load(`${POLICIES_YAML}access: { callers: {} }`)),
  });
  assert.match(await call("TIDEGATE.CHECK api a"), /NOAUTH.*revoked/);
});

test("a reload may not remove the policy of CL.THROTTLE", async (context) => {
  const { service, log } = await startResp(context, { resp: { throttlePolicy: "login" } });

  await service.reload({ configuration: accepted(await load(POLICIES_YAML)) });

  assert.match(JSON.stringify(log.lines), /not applied.*throttlePolicy/);
});

for (const [settings, problem] of [
  ["resp: { port: 8080 }", /resp.port must differ from ports.http/],
  ["resp: { throttlePolicy: api }", /needs resp.port/],
  ["resp: { port: 8084, throttlePolicy: apj }", /resp.throttlePolicy must be the name of a policy/],
  ["resp: { port: 8084, throttlePolicy: api }\ncoordination: gossip", /a policy without gossip/],
] as const) {
  test(`the file may not have ${JSON.stringify(settings)}`, async () => {
    assert.match(rejected(await load(POLICIES_YAML + settings)).join("\n"), problem);
  });
}

test("ECHO and PING return any bytes, also after an empty line as in redis-cli --pipe", async (context) => {
  const socket = connect((await startResp(context)).address);
  // One part of six bytes, which are not valid UTF-8.
  const text = "$6\r\n\xff\x00\xc3\xa4\r\x80\r\n";
  const input = `\r\n*2\r\n$4\r\nECHO\r\n${text}*2\r\n$4\r\nPING\r\n${text}${encode("ECHO", "QUIT")}`;

  socket.write(input, "latin1");
  const replies = Buffer.concat(await socket.toArray()).toString("latin1");

  assert.equal(replies, `${text}${text}-ERR usage: ECHO message\r\n+OK\r\n`);
});

test("RESET with a LIMIT keeps a block, and UNBLOCK keeps the counts", async (context) => {
  const password = "support-0123456789abcdef0123456789abcdef";
  const permissions = ["check", "block", "reset"] as const;
  const access = { callers: { support: { tokenHash: [hashToken(password)], permissions } } };
  const call = (await startResp(context, { access })).open({ password });

  for (const [line, reply] of [
    ["CHECK login a 2", /^1,2,0,/],
    ["UNBLOCK login a", /^OK$/],
    ["CHECK login a", /^0,2,0,/],
    ["BLOCK login a 1h", /^OK$/],
    ["RESET login a LIMIT shrot", /ERR limit must be one of/],
    ["RESET login a LIMIT short PREVIOUS", /^OK$/],
    ["CHECK login a", /^0,.*blocked,/],
    ["UNBLOCK login a", /^OK$/],
    ["CHECK login a", /^1,2,1,/],
  ] as const) {
    assert.match(await call(`TIDEGATE.${line}`), reply, line);
  }
});
