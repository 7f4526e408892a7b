// Plans and units at forward auth, Envoy, the Redis protocol and the command line. A plan is another set of limits for
// a policy, and a key keeps its counts when its plan changes. A limit with a unit counts only costs in that unit. All
// tests use the policy API below, whose limits count calls and tokens.

import assert from "node:assert/strict";
import { type TestContext, test } from "vitest";
import { runHere } from "../cli/support.ts";
import { problemsOf } from "../config/support.ts";
import { adminOf } from "./admin/support.ts";
import { descriptor, serveFiles } from "./envoy/support.ts";
import { startResp } from "./resp/support.ts";

const centuryLimit = (name: string, limit: number, unit?: string) => {
  return { algorithm: "fixed-window", window: "36500d", name, limit, unit };
};
const API = {
  limits: [centuryLimit("calls", 2), centuryLimit("tokens", 100, "tokens")],
  plans: {
    free: [centuryLimit("calls", 3), centuryLimit("tokens", 200, "tokens")],
    pro: [centuryLimit("calls", 10), centuryLimit("tokens", 1_000, "tokens")],
  },
};
const ENDPOINT = { policy: "api", key: "header:user", planHeader: "X-Plan" };
/** Envoy's rule for the descriptor "tier=VALUE user=...", with more settings such as a plan. */
const rule = (value: string, more: object) => {
  return { key: "tier", value, descriptors: [{ key: "user", policy: "api", ...more }] };
};
const edge = (...descriptors: object[]) => ({ envoy: { domains: { edge: { descriptors } } } });
const ACCESS = {
  anonymous: { permissions: ["check", "choose", "reset", "block"] },
  callers: {},
} as const;

async function serve(context: TestContext, sections: object = {}) {
  const file = JSON.stringify({ policies: { api: API }, ...sections });
  const started = await serveFiles(context, { "tidegate.yaml": file });
  const { port } = started.service.addresses.admin;
  await started.service.ready();

  const askForwardAuth = (name: string, headers: object) =>
    started.http("GET", `/forward-auth/${name}`, undefined, {
      headers: { user: "ann", ...headers },
    });

  /** Returns the output of an admin command, or its error. */
  const runAdminCommand = async (line: string) => {
    const words = [...line.split(" "), "--url", `http://127.0.0.1:${port}`];
    const { stdout, stderr } = await runHere(words, { USER: "ada" });
    return stdout + stderr;
  };

  return { ...started, askForwardAuth, runAdminCommand, admin: adminOf(port) };
}

test("a forward auth endpoint takes the plan from its header, and an upgrade keeps the count", async (context) => {
  const { askForwardAuth, runAdminCommand } = await serve(context, {
    forwardAuth: { web: ENDPOINT },
  });

  const statuses = [];
  for (let count = 0; count < 4; count += 1) {
    statuses.push((await askForwardAuth("web", { "x-plan": "free" })).status);
  }
  assert.deepEqual(statuses, [200, 200, 200, 429]);

  // The three allowed calls and this one leave 6 of 10.
  const { headers } = await askForwardAuth("web", { "x-plan": "pro" });
  assert.match(String(headers["ratelimit-policy"]), /^"calls";q=10;.*"tokens";q=1000;/);
  assert.match(String(headers.ratelimit), /^"calls";r=6;/);
  assert.match(await runAdminCommand("explain api ann"), /Plan +pro\n.*calls: 6 of 10 left,/s);
});

test("the id of a denial explains the plan that denied", async (context) => {
  const { askForwardAuth, admin } = await serve(context, { forwardAuth: { web: ENDPOINT } });
  // Four calls are within the 10 of pro, but beyond the 3 of free.
  for (let count = 0; count < 4; count += 1) await askForwardAuth("web", { "x-plan": "pro" });
  const denial = await askForwardAuth("web", { "x-plan": "free" });
  const { instance } = denial.json as { instance: string };

  const explanation = await admin.explain({ id: instance });

  assert.partialDeepStrictEqual(explanation, { plan: "free", allowed: false });
});

test("a forward auth endpoint still limits if its header is missing or wrong, and reports that", async (context) => {
  const forwardAuth = { web: ENDPOINT, app: { ...ENDPOINT, plan: "free" } };
  const { askForwardAuth, admin } = await serve(context, { forwardAuth });
  const limitOf = async (name: string, plan?: string) => {
    const { headers } = await askForwardAuth(name, plan === undefined ? {} : { "x-plan": plan });
    return /q=(\d+)/.exec(String(headers["ratelimit-policy"]))![1];
  };

  // "app" falls back to its plan free, with 3 calls, and "web" to the policy's own 2.
  assert.equal(await limitOf("app"), "3");
  assert.equal(await limitOf("app", "constructor"), "3");
  assert.equal(await limitOf("web"), "2");
  assert.equal(await limitOf("web", "free, pro"), "2");

  assert.deepEqual((await admin.status()).nodes[0]!.problems, [
    '/forward-auth/app received "constructor" in X-Plan, which is not a plan of api; the plan free applies',
    "/forward-auth/web received no X-Plan; the limits of the policy apply",
    '/forward-auth/web received "free, pro" in X-Plan, which is not a plan of api; the limits of the policy apply',
  ]);
});

test("a rule of Envoy chooses a plan, and the unit of its hits", async (context) => {
  const rules = edge(rule("free", { plan: "free" }), rule("pro", { plan: "pro", unit: "tokens" }));
  const { ask, call } = await serve(context, rules);
  const hits = (value: number) => descriptor("tier=pro user=ann", { hitsAddend: { value } });

  assert.equal(await ask("tier=free user=ann", "tier=free user=bob"), "OK 2, OK 2");
  // Ann's first call has also cost a token, so 1,000 - 1 - 900 are left.
  assert.equal(await ask(hits(900)), "OK 99");
  assert.match(await ask(hits(100), "tier=free user=bob"), /^OVER_LIMIT 99, OK/);
  assert.equal(await ask("tier=free user=bob"), "OK 1", "the denied list took nothing");

  const { responseHeadersToAdd } = await call({ domain: "edge", descriptors: [hits(1)] });
  assert.match(responseHeadersToAdd![0]!.value, /^"calls";q=10;/);
});

test("the Redis protocol takes plans and units, and resets and blocks", async (context) => {
  const { configuration } = await serve(context);
  const { open } = await startResp(context, { policies: configuration.policies, access: ACCESS });
  const call = open();

  // A decision begins with: allowed, limit, remaining, time to retry.
  for (const [line, reply] of [
    ["CHECK api a UNIT tokens 150", /^0,100,100,-1,.*tokens,/],
    ["CHECK api a UNIT tokens 150 PLAN free AND api b UNIT tokens 1", /^1,/],
    ["PEEK api a UNIT tokens 51 PLAN free", /^0,200,50,/],
    ["CHECK api a PLAN por", /ERR plan must be/],
    ["RESET api a", /^OK$/],
    ["PEEK api a UNIT tokens 100", /^1,/],
    ["BLOCK api a 1h", /^OK$/],
    ["CHECK api a PLAN pro", /^0,0,0,.*blocked,/],
  ] as const) {
    assert.match(await call(`TIDEGATE.${line}`), reply, line);
  }
});

test("tidegate check takes a plan and a cost by unit", async (context) => {
  const { service } = await serve(context, { access: ACCESS });
  const url = `http://127.0.0.1:${service.addresses.http.port}`;
  const check = (plan: string) =>
    runHere(["check", "api", "a", "--cost", "tokens=900", "--plan", plan, "--url", url]);

  assert.match((await check("free")).stdout, /900 tokens is above the limit of 200/);
  assert.match((await check("pro")).stdout, /^allowed, 100 of 1,000 remaining/);
});

test("the admin commands set and show plans, and the limits that an override leaves", async (context) => {
  const { runAdminCommand } = await serve(context);
  const limit = "--limit fixed-window,limit=50,window=1h,name=calls --reason r";

  for (const [line, output] of [
    ["policy list", /100 per 36500d \(tokens\).*plan free: 3 per.*plan pro: 10 per/s],
    // An override that chooses a plan.
    ["override set api a --plan pro --reason r", /"a" in api: plan pro\n/],
    ["explain api a --cost tokens=1001", /costs 1,001 tokens.*Plan +pro/s],
    ["override set api b --plan por --reason r", /plan must be .*did you mean pro/],
    // An override that replaces one limit, with or without the others.
    [`override set api b ${limit}`, /: 50 per 1h \(the other limits stay\)\n/],
    [
      "explain api b --plan free",
      /calls: 50 of 50 left \(50 per 1h\)\n +tokens: 200 of 200 left \(200 per/,
    ],
    [`override set api c --only ${limit}`, /: only 50 per 1h\n/],
    ["explain api c", /calls: 50 of 50 left \(50 per 1h\)\n +Override/],
    [`override set api d --plan pro ${limit}`, /: plan pro with 50 per 1h\n/],
    // The plans are exported, and outlast a change of the policy's own limits.
    ["policy export", /plans:\n +free:.*key: a, plan: pro.*key: c.*only: true/s],
    [
      "policy set api --only --limit fixed-window,limit=1,window=1h --reason r",
      /removes 2 per .*; removes .*; adds 1 per 1h/,
    ],
    ["policy list", /1 per 1h.*\n +plan free: 3 per/],
  ] as const) {
    assert.match(await runAdminCommand(line), output, line);
  }
});

test("a change cannot remove a plan that an override, a forward auth endpoint or a rule uses", async (context) => {
  const { free, pro } = API.plans;
  for (const [sections, problem] of [
    [
      { forwardAuth: { web: { ...ENDPOINT, plan: "pro" } } },
      /forwardAuth.web.plan must be a plan of the policy api/,
    ],
    [edge(rule("a", { plan: "pro" })), /descriptors\[0\].plan must be a plan of the policy api/],
    [
      { policies: { api: { ...API, overrides: [{ key: "a", plan: "pro" }] } } },
      /overrides.a.plan must be/,
    ],
  ] as const) {
    const { admin } = await serve(context, sections);
    const changePlans = (plans: object) => {
      // The round trip through JSON drops the units that are undefined.
      const body = JSON.parse(JSON.stringify({ definition: { ...API, plans } }));
      return admin.call("PUT", "/policies/api", body);
    };

    await assert.rejects(changePlans({ free }), problem);
    await changePlans({ pro });
  }
});

test("a reload that removes the plan of an override made at run time reports it", async (context) => {
  const { admin, service, configuration } = await serve(context);
  const { revision } = await admin.override({ key: "a", plan: "pro" });
  const api = { limits: configuration.policies.api!.limits };

  await service.reload({ configuration: { ...configuration, policies: { api } } });

  assert.match(
    (await admin.status()).nodes[0]!.problems.join(),
    RegExp(`change #${revision} could not be applied.*plan`),
  );
});

const GOSSIP = {
  coordination: "gossip",
  peers: { members: ["127.0.0.1:1"], secret: "a-secret-for-this-test" },
};

for (const [sections, problem] of [
  [
    { forwardAuth: { web: { ...ENDPOINT, plan: "por" } } },
    /forwardAuth.web.plan must be a plan .*did you mean pro/,
  ],
  [
    { forwardAuth: { web: ENDPOINT }, policies: { api: { limits: API.limits } } },
    /planHeader must be left out, because/,
  ],
  [
    { forwardAuth: { web: ENDPOINT }, ...GOSSIP },
    /planHeader must be left out for a policy with gossip/,
  ],
  [
    { ...edge(rule("a", { plan: "pro" })), ...GOSSIP },
    /plan must be left out for a policy with gossip/,
  ],
  [
    { envoy: { domains: { edge: { overridePolicy: "api" } } }, ...GOSSIP },
    /overridePolicy must be a policy without gossip/,
  ],
  [edge(rule("a", { unit: "token" })), /unit must be the unit of a limit .*did you mean tokens/],
  [edge({ key: "a", plan: "pro" }), /plan has no effect on a rule without a policy/],
  [
    { policies: { api: { ...API, overrides: [{ key: "a", plan: "x" }] } } },
    /:\d+: policies.api.overrides\[0\].plan must be/,
  ],
  [
    { policies: { api: { ...API, plans: { pro: [] } } } },
    /policies.api.plans.pro must be a list of 1 to 8/,
  ],
] as const) {
  test(`the file is rejected: ${problem.source}`, async () => {
    const problems = await problemsOf(JSON.stringify({ policies: { api: API }, ...sections }));

    assert.equal(problems.length, 1, problems.join("\n"));
    assert.match(problems[0]!, problem);
  });
}
