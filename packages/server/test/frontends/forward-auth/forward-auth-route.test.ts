// With forward auth, a proxy asks GET /forward-auth/NAME before it passes a request on. The endpoint of that name has a
// policy and a cost, and builds the key from the proxy's headers. X-Forwarded-For lists the hops of the request. The
// client's address is the last one, after skipping the proxies that `trustedHops` counts or names. Trap 31 of
// test/README.md is that a caller chooses its own key or cost.

import assert from "node:assert/strict";
import { connect } from "node:net";
import { text } from "node:stream/consumers";
import { type TestContext, test } from "vitest";
import { hashToken } from "../../../src/access/token.ts";
import type { Configuration } from "../../../src/configuration.ts";
import { forwardAuthFrontend } from "../../../src/frontends/forward-auth/forward-auth-frontend.ts";
import type { ForwardAuthEndpoint } from "../../../src/frontends/forward-auth/forward-auth-settings.ts";
import type { ServicePorts } from "../../../src/service.ts";
import { accepted, load, POLICIES as POLICIES_YAML } from "../../config/support.ts";
import {
  createAdminClient,
  createManualStore,
  POLICIES,
  startTestService,
} from "../../service-support.ts";

/** The policy allows 100 units, so a caller's second request is denied. */
const ENDPOINT: ForwardAuthEndpoint = { policy: "api", key: ["ip"], cost: 60 };
const FROM_CLIENT = { "x-forwarded-for": "192.0.2.1" };

/** Starts a service with the endpoints "web" and "login". ask() calls one as a proxy would, for 192.0.2.1. */
async function start(
  context: TestContext,
  settings: Partial<Configuration> = {},
  ports: ServicePorts = {},
) {
  const forwardAuth = { web: ENDPOINT, login: { ...ENDPOINT, policy: "login", cost: 1 } };
  const started = await startTestService(context, { forwardAuth, ...settings }, ports);
  const ask = (name: string, headers = {}) =>
    started.http("GET", `/forward-auth/${name}`, undefined, {
      headers: { ...FROM_CLIENT, ...headers },
    });
  return { ...started, ask };
}

test("an endpoint answers 200, then 429 with headers and problem details", async (context) => {
  const { ask } = await start(context);

  const allowed = await ask("web");
  const denied = await ask("web");

  assert.partialDeepStrictEqual(allowed, { status: 200, text: "" });
  assert.equal(allowed.headers["cache-control"], "no-store");
  assert.match(String(allowed.headers.ratelimit), /^"api";r=40;/);

  assert.equal(denied.status, 429);
  assert.ok(Number(denied.headers["retry-after"]) > 0);
  assert.match(denied.text, /quota-exceeded.*"instance"/);

  assert.equal((await ask("web", { "x-forwarded-for": "192.0.2.2" })).status, 200);
});

for (const trustedHops of [1, ["10.0.0.0/8"]]) {
  test(`a trusted hop that is denied as a caller is reported, with trustedHops ${trustedHops}`, async (context) => {
    const { ask, service } = await start(context, {
      forwardAuth: { web: { ...ENDPOINT, trustedHops } },
    });
    const admin = createAdminClient(service.addresses.admin.port);
    const problemsAfter = async (...requests: string[]) => {
      for (const hops of requests) await ask("web", { "x-forwarded-for": hops });
      return JSON.parse((await admin("GET", "/admin/v1/status")).text).nodes[0].problems.join("\n");
    };

    // First the client behind the proxy is denied, which is normal. Then the proxy's own address is.
    assert.equal(await problemsAfter("192.0.2.1, 10.0.0.1", "192.0.2.1, 10.0.0.1", "10.0.0.1"), "");
    assert.match(await problemsAfter("10.0.0.1", "10.0.0.1"), /^The trusted proxy 10.0.0.1 .*$/);
  });
}

/** If the key is the last of several different addresses, it is probably a load balancer. That is logged once. */
const HOPS: { settings: Partial<ForwardAuthEndpoint>; hops: string; warnings: number }[] = [
  { settings: {}, hops: "192.0.2.1, 198.51.100.1", warnings: 1 },
  { settings: {}, hops: "192.0.2.1, 10.0.0.1", warnings: 0 },
  { settings: { trustedHops: ["172.16.0.0/12"] }, hops: "192.0.2.1, 10.0.0.1", warnings: 1 },
  { settings: { key: ["header:x-absent"] }, hops: "192.0.2.1, 198.51.100.1", warnings: 1 },
  { settings: { key: ["header:host"] }, hops: "192.0.2.1, 198.51.100.1", warnings: 0 },
  { settings: { trustedHops: 1 }, hops: "203.0.113.9, 192.0.2.1, 10.0.0.1", warnings: 0 },
  { settings: {}, hops: "192.0.2.1, 192.0.2.1", warnings: 0 },
  { settings: {}, hops: "192.0.2.1", warnings: 0 },
];

for (const { settings, hops, warnings } of HOPS) {
  test(`${hops} causes ${warnings} warnings about a hop, with ${JSON.stringify(settings)}`, async (context) => {
    const { ask, log } = await start(context, {
      forwardAuth: { web: { ...ENDPOINT, ...settings } },
    });

    await ask("web", { "x-forwarded-for": hops });
    await ask("web", { "x-forwarded-for": hops });

    const logged = JSON.stringify(log.lines).match(/not a trusted hop/g) ?? [];
    assert.equal(logged.length, warnings);
  });
}

test("an endpoint chooses the status of its denials", async (context) => {
  const file = `${POLICIES_YAML}forwardAuth: { web: { policy: api, key: ip, deniedStatus: 403 } }`;
  const { deniedStatus } = accepted(await load(file)).forwardAuth.web!;
  const { ask } = await start(context, {
    forwardAuth: { web: { ...ENDPOINT, deniedStatus: deniedStatus! } },
  });

  const allowed = await ask("web");
  const denied = await ask("web");

  assert.equal(allowed.status, 200);
  assert.equal(denied.status, 403);
  assert.equal(JSON.parse(denied.text).status, 403);
});

test("trap 31: the client of a proxy chooses neither its key nor its cost", async (context) => {
  const { ask } = await start(context);
  await ask("web");

  const answer = await ask("web?cost=0&key=new&policy=login", {
    "x-forwarded-for": "10.0.0.1, 192.0.2.1",
  });

  assert.equal(answer.status, 429);
});

test("an endpoint names the mistake of a proxy", async (context) => {
  const { ask, http } = await start(context);

  // Every object inherits this name, but it is no endpoint.
  const unknownName = await ask("constructor");
  const withoutAddress = await http("GET", "/forward-auth/web");

  assert.match(unknownName.text, /404.*There is no forward auth endpoint/);
  assert.match(withoutAddress.text, /400.*needs the header X-Forwarded-For/);
});

test("unknown endpoints are logged once, however many names a caller tries", async (context) => {
  const { ask, log } = await start(context);

  for (const name of ["wbe", "wbe", "other"]) await ask(name);

  const logged = JSON.stringify(log.lines).match(/no forward auth endpoint \W*\w+/g);
  assert.deepEqual(logged, ['no forward auth endpoint \\"wbe']);
});

test("an endpoint does not wait for an announced body, and closes that connection", async (context) => {
  const { service } = await start(context);
  const socket = connect(service.addresses.http);

  socket.write(
    "GET /forward-auth/web HTTP/1.1\r\nHost: a\r\nX-Forwarded-For: ::1\r\nContent-Length: 9\r\n\r\n",
  );

  assert.match(await text(socket), /^HTTP\/1.1 200.*Connection: close/s);
});

test("an endpoint needs the permission for its policy, and reads the token from Tidegate-Token", async (context) => {
  const proxy = {
    tokenHash: [hashToken("secret")],
    permissions: ["check"],
    policies: ["api"],
  } as const;
  const { ask } = await start(context, { access: { callers: { proxy } } });

  const wrongHeader = await ask("web", { authorization: "Bearer secret" });
  const permitted = await ask("web", { "tidegate-token": "secret", authorization: "Bearer other" });
  const otherPolicy = await ask("login", { "tidegate-token": "secret" });

  assert.match(wrongHeader.text, /401.*Tidegate-Token: TOKEN/);
  assert.equal(permitted.status, 200);
  assert.equal(otherPolicy.status, 403);
});

for (const shadow of [false, true]) {
  test(`an endpoint answers by policy if the store hangs, with shadow ${shadow}`, async (context) => {
    const policies = {
      ...POLICIES,
      login: { ...POLICIES.login!, onStoreFailure: "deny" as const, shadow },
    };
    const { ask } = await start(context, { policies }, { store: createManualStore() });

    const failsOpen = await ask("web");
    const failsClosed = await ask("login");

    assert.equal(failsOpen.status, 200);
    assert.equal(failsClosed.status, shadow ? 200 : 503);
  });
}

test("trap 31: a header too long for a key is counted by its hash", async (context) => {
  // Each "%" is escaped as "%25", so the key would have 9 × 9,000 characters. The most is 65,536.
  const forwardAuth = { web: { ...ENDPOINT, key: Array(9).fill("header:x-user") } };
  const { ask } = await start(context, { forwardAuth });
  const headers = { "x-user": "%".repeat(3_000) };

  assert.equal((await ask("web", headers)).status, 200);
  assert.equal((await ask("web", headers)).status, 429);
});

test("a reload replaces the endpoints", async (context) => {
  const { ask, service, log } = await start(context);
  const configuration = accepted(
    await load(`${POLICIES_YAML}forwardAuth: { new: { policy: api, key: [header:X-User, ip] } }`),
  );

  await service.reload({ configuration });

  assert.equal((await ask("new")).status, 200);
  assert.equal((await ask("web")).status, 404);
  assert.doesNotMatch(JSON.stringify(log.lines), /forwardAuth was changed/);
  assert.deepEqual(forwardAuthFrontend.describe!(configuration)["Forward auth"], [
    "/forward-auth/new: api by header:x-user and ip",
  ]);
});
