// Reading the history of traffic through the admin API. A caller may see only the policies for which it has the
// permission "read". A failed call rejects with "STATUS detail".

import assert from "node:assert/strict";
import { eventually } from "tidegate-test-support/eventually";
import { freePort } from "tidegate-test-support/free-port";
import { test } from "vitest";
import { ACCESS, TOKEN } from "../../../../test/behaviour/combinations/service-world.ts";
import { hashToken } from "../../../server/src/access/token.ts";
import { createConfiguration } from "../../../server/src/configuration.ts";
import type { History } from "../../../server/src/node/history-resources.ts";
import { adminOf, bucket } from "../../../server/test/frontends/admin/support.ts";
import { POLICIES, startTestService } from "../../../server/test/service-support.ts";
import { systemTimers } from "../../src/base/timers.ts";
import { at, createClock, startRecording } from "./support.ts";

const ports = { http: 0, grpc: 0, admin: 0 };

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

test("a reader finds no name of another policy in an outage, or by the id of a denial", async (context) => {
  const configuration = await createConfiguration({
    ports,
    // Nothing listens there, so the node starts in an outage.
    store: `redis://127.0.0.1:${await freePort()}`,
    policies: { ...POLICIES, login: { ...POLICIES.login, onStoreFailure: "deny" } },
    access: {
      callers: {
        ...ACCESS.callers,
        support: { permissions: ["read"], policies: ["api"], tokenHash: hashToken("api") },
      },
    },
  });
  const { service, http } = await startTestService(context, configuration);
  const headers = { authorization: `Bearer ${TOKEN}` };
  const { text } = await http("POST", "/v1/check", { policy: "login", key: "a" }, { headers });

  // The token "api" may read only the policy of that name.
  const { call, status, explain } = adminOf(service.addresses.admin.port, "api");
  await eventually(async () =>
    assert.match((await status()).degraded[0]!, /`api` is counted by each node/),
  );
  for (const path of ["/status", "/history", "/history?policy=", "/policies"])
    assert.doesNotMatch(JSON.stringify(await call("GET", path).catch(String)), /login/, path);
  await assert.rejects(explain({ id: JSON.parse(text).problem.instance }), /403/);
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

/** The bucket of the policy "api" holds 100 units, so a request of this cost is always denied. */
const TOO_COSTLY = 999;

test("a search puts the whole word first, and a count from an overfull step is a minimum", async (t) => {
  const { check, history, explain } = await startRecording(t, {}, createClock(at("03:00")).timers);
  const [ann, joann] = ["192.0.2.1 ann@example.com", "192.0.2.2 joann@example.com"];
  for (const key of [ann, ann, joann, joann, joann]) await check(key, TOO_COSTLY);
  await check("ann@example.com");

  const find = async (search: string) => (await history({ search })).matches!.map(({ key }) => key);
  assert.deepEqual(await find("Ann@example.com"), [ann, joann, "ann@example.com"]);
  assert.deepEqual(await find("ann 192.0.2.2"), [joann]);

  // A tally keeps 600 denied keys, so these overfill it.
  for (let key = 0; key < 600; key += 1) await check(`${key}`, TOO_COSTLY);
  const { recent } = await explain({ policy: "api", key: ann, to: "now" });
  assert.match(recent!.summary, /^At least 2 /);
});
