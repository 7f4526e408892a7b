// Envoy's ShouldRateLimit. A request has descriptors, which are lists of entries such as "path=/login user=ann". A rule
// matches each one to a policy, and the request is allowed only if all its descriptors are. ask() returns the code and
// the remaining units of each, such as "OK 2, OVER_LIMIT 0". A bare "OK" means that no limit was counted. In the shared
// file below, a user has 3 units and a team has 10.

import assert from "node:assert/strict";
import { status } from "@grpc/grpc-js";
import { fc } from "tidegate-test-support/fast-check";
import { freePort } from "tidegate-test-support/free-port";
import { extendTimeouts } from "tidegate-test-support/patient";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { sized } from "tidegate-test-support/size";
import { type TestContext, test } from "vitest";
import { hashToken } from "../../../src/access/token.ts";
import { buildDescriptorKey, toBytes } from "../../../src/frontends/envoy/descriptor-key.ts";
import { createRuleTree, findRule } from "../../../src/frontends/envoy/rule-tree.ts";
import { createHttpClient } from "../../service-support.ts";
import { descriptor, requestOf, serveFiles } from "./support.ts";

const limits = (limit: number) =>
  `limits: [{ algorithm: fixed-window, limit: ${limit}, window: 36500d }]`;
const YAML = `
policies:
  user: { ${limits(3)}, overrides: [{ key: bot, blocked: true }, { key: vip, unlimited: true }] }
  team: { ${limits(10)}, onStoreFailure: deny }
  plans: { ${limits(1)} }
  monthly: { limits: [{ algorithm: calendar-window, limit: 5000000000, per: month, name: quota }] }
envoy:
  domains:
    edge:
      descriptors:
        - { key: user, policy: user }
        - { key: team, policy: team }
        - { key: month, policy: monthly }
        - { key: address, policy: user, ipv6Prefix: 64 }
        - { key: path, value: /login, descriptors: [{ key: user, policy: user }] }
`;

/** Starts a service from YAML and more lines. A line that is indented by six spaces belongs to the domain "edge". */
const serve = (context: TestContext, more = "") =>
  serveFiles(context, { "tidegate.yaml": YAML + more });
const costing = (entries: string, value: number | string) =>
  descriptor(entries, { hitsAddend: { value } });
const refund = (entries: string) => descriptor(entries, { isNegativeHits: true });
/** A descriptor of Ann that brings a limit of its own. It applies only if the domain has an `overridePolicy`. */
const override = (requestsPerUnit: number, years = 100) =>
  descriptor("user=ann", {
    limit: { requestsPerUnit, unit: "YEAR", unitMultiplier: { value: years } },
  });

test("statuses are in the order asked, and a denied request takes nothing", async (context) => {
  const { ask } = await serve(context);
  // Ann is named twice, and so pays twice. No rule matches "other".
  assert.equal(await ask("user=ann", "other=1", "team=a", "user=ann"), "OK 1, OK, OK 9, OK 1");
  assert.equal(await ask("team=a", costing("user=ann", 2)), "OK 9, OVER_LIMIT 1");
  assert.equal(await ask("team=a", "user=bot"), "OK, OVER_LIMIT 0");
  assert.equal(await ask("team=a", "user=vip", `user=${"x".repeat(70_000)}`), "OK 8, OK, OK 2");
});

test("the key has the values that no rule fixes, and other frontends share its count", async (context) => {
  const { ask, http } = await serve(context);
  await http("POST", "/v1/check", { policy: "user", key: "zoë" });

  assert.equal(await ask("path=/login user=zoë"), "OK 1");
  // The two addresses are in one /64 network, so they share a count.
  assert.equal(await ask("address=2001:db8::1"), "OK 2");
  assert.equal(await ask("address=2001:db8::2", "user="), "OK 1, OK 2");
});

test("the cost is that of the descriptor, or else that of the request", async (context) => {
  const { ask, call } = await serve(context);

  const { statuses } = await call({ ...requestOf("team=a", costing("team=b", 2)), hitsAddend: 5 });
  assert.deepEqual(
    statuses.map(({ limitRemaining }) => limitRemaining),
    [5, 8],
  );

  const largestCost = costing("user=ann", `${2n ** 64n - 1n}`);
  assert.equal(await ask(largestCost, largestCost), "OVER_LIMIT 3, OVER_LIMIT 3");
});

test("a cost of 0 is denied if nothing is left, until a refund", async (context) => {
  const { ask } = await serve(context);
  assert.equal(await ask(costing("user=ann", 0), "team=a"), "OK 3, OK 9");

  await ask(costing("user=ann", 3));
  assert.equal(await ask(costing("user=ann", 0), "team=a"), "OVER_LIMIT 0, OK 9");

  assert.equal(await ask(costing("user=ann", 0), "team=a", refund("user=ann")), "OK 1, OK 8, OK 1");
});

test("chargeDenied takes the named costs of a denied request", async (context) => {
  const { ask } = await serve(context, "      chargeDenied: true");

  assert.equal(
    await ask(costing("user=ann", 4), costing("team=a", 4), "team=b"),
    "OVER_LIMIT 0, OK 6, OK 10",
  );

  await ask("user=bot", costing("team=a", 2));
  assert.equal(await ask("user=ann", "team=a"), "OVER_LIMIT 0, OK 4");
});

/** The settings of each mode. serveInMode() fills in REDIS and PORT. */
const MODES = {
  memory: "",
  central: "store: REDIS",
  hybrid: "store: REDIS\ncoordination: hybrid",
  gossip:
    "coordination: gossip\npeers: { members: [127.0.0.1:PORT], port: PORT, secret: a-secret-for-this-test }",
  "an outage": "store: redis://127.0.0.1:1",
};

/** Starts a service with `chargeDenied` and 10,000 units for each user, and a Redis if the settings need one. */
async function serveInMode(context: TestContext, settings: string) {
  const redis = settings.includes("REDIS") ? await startRedis() : undefined;
  context.onTestFinished(() => redis?.stop());

  const failure = settings.includes("store") ? ", timeout: 1s, onStoreFailure: local" : "";
  const yaml = `
policies: { user: { ${limits(10_000)}${failure} } }
envoy: { domains: { edge: { chargeDenied: true, descriptors: [{ key: user, policy: user }] } } }
${settings.replace("REDIS", `${redis?.url}`).replaceAll("PORT", `${await freePort()}`)}`;
  return serveFiles(context, { "tidegate.yaml": yaml });
}

for (const [name, settings] of Object.entries(MODES)) {
  const skip = settings.includes("REDIS") && withoutRedis;
  test(`chargeDenied loses no charge beside another call: ${name}`, { skip }, async (context) => {
    context.onTestFinished(extendTimeouts());
    const { ask } = await serveInMode(context, settings);

    for (let user = 0; user < 20; user += 1) {
      await ask(costing(`user=${user}`, 9_000));
      // The 5,000 are denied while another call is in flight. If they were lost, about 1,000 would be left.
      await Promise.all([ask(costing(`user=${user}`, 5_000)), ask(`user=${user}`)]);
      assert.equal(await ask(`user=${user}`), "OVER_LIMIT 0");
    }
  });
}

test("an override keeps its count if its number changes, and has one for each window", async (context) => {
  const { ask } = await serve(context, "      overridePolicy: plans");
  // Three counts: the window of 100 years, that of 99 years, and the rule's own.
  assert.equal(await ask(override(5), override(7, 99), "user=ann"), "OK 4, OK 6, OK 2");
  assert.equal(await ask(override(50)), "OK 48");
  assert.equal(await ask(override(2)), "OVER_LIMIT 0");
  assert.equal(await ask(override(0), "user=ann"), "OVER_LIMIT 0, OK 2");
  assert.equal(await ask(override(50, 1_000)), "OK 1", "the rule decides an invalid override");
});

test("trap 40: a denial that no wait helps has no short reset, and tells the client not to retry", async (context) => {
  const { call } = await serve(context, "      overridePolicy: plans\n      headers: false");
  const twentyDaysInSeconds = 20 * 86_400;

  // A blocked key, a limit of 0, and a cost above the limit.
  for (const denied of ["user=bot", override(0), costing("user=ann", 4)]) {
    const { statuses, responseHeadersToAdd } = await call(requestOf(denied));
    assert.deepEqual(statuses[0]!.durationUntilReset, { seconds: twentyDaysInSeconds });
    assert.deepEqual(responseHeadersToAdd, [
      { key: "X-Should-Retry", value: "false" },
      { key: "Cache-Control", value: "no-store" },
    ]);
  }
});

test("with gossip, the rule of an imported file decides instead of an override", async (context) => {
  const peers = "peers: { members: [127.0.0.1:1], port: 0, secret: a-secret-for-this-test }";
  const { ask, log } = await serveFiles(context, {
    "tidegate.yaml": `coordination: gossip\nenvoy: { files: edge.yaml }\n${peers}`,
    "edge.yaml":
      "{ domain: edge, descriptors: [{ key: user, rate_limit: { unit: year, requests_per_unit: 3 } }] }",
  });

  assert.equal(await ask(override(5)), "OK 2");
  assert.match(JSON.stringify(log.lines), /ignored a limit override/);
});

test("a status has a calendar month as MONTH, and at most 32 bits", async (context) => {
  const { call } = await serve(context);

  const [monthly] = (await call(requestOf("month=a"))).statuses;

  assert.deepEqual(monthly!.currentLimit, {
    requestsPerUnit: 2 ** 32 - 1,
    unit: "MONTH",
    name: "quota",
  });
  assert.equal(monthly!.limitRemaining, 2 ** 32 - 1);
});

test("misses are answered, counted and logged", async (context) => {
  const { ask, call, log, service } = await serve(context);
  const truncatedMessage = Buffer.from([0x12, 0x05]);

  assert.equal(await ask(override(50), "other=1"), "OK 2, OK");
  assert.equal((await call({ ...requestOf("user=bot"), domain: "egde" })).overallCode, "OK");
  assert.equal((await call(truncatedMessage)).overallCode, "OVER_LIMIT");

  // One miss of each kind: an ignored override, no rule, an unknown domain, and an error.
  const { text } = await createHttpClient(service.addresses.admin.port)("GET", "/metrics");
  assert.equal(text.match(/^rate_limiter_envoy_misses_total.* 1$/gm)?.length, 4);
  assert.match(text, /duration_seconds_count.*ShouldRateLimit.* 3$/m);
  assert.match(JSON.stringify(log.lines), /overridePolicy must be set.*egde.*cannot be decoded/);

  const tooMany = await call(requestOf(...Array(5_000).fill("other=1")));
  assert.equal(tooMany.overallCode, "OVER_LIMIT");
});

test("the policy answers if the store is down", async (context) => {
  const { ask } = await serve(context, "store: redis://127.0.0.1:1");
  // The policy of users fails open, and that of teams denies.
  assert.equal(await ask("user=ann", refund("team=a")), "OK 3, OK");
  assert.equal(await ask("user=ann", "team=a"), "OK 3, OVER_LIMIT 0");
});

test("256 descriptors are decided as one, and a request with more is denied", async (context) => {
  const { ask, log } = await serve(context);
  const users = Array.from({ length: 255 }, (_, index) => `user=${index}`);

  assert.match(await ask(...users, "user=bot"), /^(OK, ){255}OVER_LIMIT 0$/);
  assert.match(await ask(...users, "user=ann"), /^(OK 2, ){255}OK 2$/);
  assert.equal(await ask(...users, "user=ann", "user=bob"), "OVER_LIMIT");
  assert.match(JSON.stringify(log.lines), /descriptors must be at most 256 with a limit, got 257/);
});

test("a message that is too large is denied, because Envoy would allow after an error", {
  tags: "long",
}, async (context) => {
  const { ask, log } = await serve(context);
  // 80 values of 58,000 bytes exceed the 4 MiB of a message.
  assert.equal(await ask(...Array(80).fill(`user=${"x".repeat(58_000)}`)), "OVER_LIMIT");
  assert.match(JSON.stringify(log.lines), /a message must have at most 4194304 bytes/);
  assert.equal(await ask("user=ann"), "OK 2");
});

test("a wrong token or permission is a gRPC error, and the dashboard shows it", async (context) => {
  const caller = (token: string, grant: string) => `{ tokenHash: "${hashToken(token)}", ${grant} }`;
  const envoy = caller("secret", "permissions: [check], policies: [user]");
  const access = `access: { callers: { envoy: ${envoy}, ops: ${caller("ops", "permissions: [admin]")} } }`;
  const { call, log, service } = await serve(context, access);

  await assert.rejects(call(requestOf("user=bot"), "wrong"), { code: status.UNAUTHENTICATED });
  await assert.rejects(call(requestOf("other=1")), { code: status.UNAUTHENTICATED });
  await assert.rejects(call(requestOf("user=ann", "team=a"), "secret"), {
    code: status.PERMISSION_DENIED,
  });

  const headers = { authorization: "Bearer ops" };
  const admin = createHttpClient(service.addresses.admin.port);
  const shown = /Envoy allows the request unless it has failure_mode_deny: The token is unknown/;
  assert.match((await admin("GET", "/admin/v1/status", undefined, { headers })).text, shown);
  assert.match(JSON.stringify(log.lines), shown);

  // A refund without the permission `hold` is left out, and the check beside it is decided.
  await call(requestOf("user=ann"), "secret");
  const { statuses } = await call(requestOf(refund("user=ann"), "user=ann"), "secret");
  assert.equal(statuses[1]!.limitRemaining, 1);
});

test("a wrong token is reported also if its message is too large to be read first", async (context) => {
  const { call, log } = await serve(context, "access: { callers: {} }");

  await assert.rejects(call(requestOf(`user=${"a".repeat(100_000)}`), "wrong"), {
    code: status.UNAUTHENTICATED,
  });
  assert.match(JSON.stringify(log.lines), /a call from Envoy was rejected.*The token is unknown/);
});

test("trap 1: different values of descriptors never share a key", () => {
  // Characters with a meaning in keys, their escapes, and bytes that are not UTF-8.
  const values = [
    "",
    "*",
    "%2A",
    "%empty",
    "|",
    "%7C",
    "a",
    "a|a",
    "\xff",
    "\xfe",
    "%FF",
    toBytes("ÿ"),
  ];
  // All lists of up to two values.
  const lists = [[], ...values.flatMap((head) => [[head], ...values.map((tail) => [head, tail])])];

  assert.equal(new Set(lists.map(buildDescriptorKey)).size, lists.length);
});

test("a pattern matches the same values as a regular expression", async () => {
  const text = (letters: string) => fc.string({ unit: fc.constantFrom(...letters), maxLength: 5 });
  const property = fc.property(text("ab*"), text("ab"), (pattern, value) => {
    const found = findRule(createRuleTree([{ key: "k", value: pattern }]), [{ key: "k", value }]);
    const expression = new RegExp(`^${pattern.replaceAll("*", ".*")}$`);
    return (found !== undefined) === expression.test(value);
  });

  await fc.assert(property, { numRuns: sized(3_000) });
});
