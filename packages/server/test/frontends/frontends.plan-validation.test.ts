// A plan is another set of limits for a policy, and "api" has the plans free and pro. Whatever names a plan needs it to
// exist, both in the file and after a change at run time. A policy with gossip cannot be asked for a plan.

import assert from "node:assert/strict";
import { test } from "vitest";
import { problemsOf } from "../config/support.ts";
import { API, ENDPOINT, edge, rule, serve } from "./plans-support.ts";

for (const { user, sections, problem } of [
  {
    user: "a forward auth endpoint",
    sections: { forwardAuth: { web: { ...ENDPOINT, plan: "pro" } } },
    problem: /forwardAuth.web.plan must be a plan of the policy api/,
  },
  {
    user: "a rule of Envoy",
    sections: edge(rule("a", { plan: "pro" })),
    problem: /descriptors\[0\].plan must be a plan of the policy api/,
  },
  {
    user: "an override",
    sections: { policies: { api: { ...API, overrides: [{ key: "a", plan: "pro" }] } } },
    problem: /overrides.a.plan must be/,
  },
]) {
  test(`a change cannot remove a plan that ${user} uses`, async (context) => {
    const { admin } = await serve(context, sections);
    const keepOnlyPlans = (plans: object) => {
      // The round trip through JSON drops the units that are undefined.
      const body = JSON.parse(JSON.stringify({ definition: { ...API, plans } }));
      return admin.call("PUT", "/policies/api", body);
    };

    await assert.rejects(keepOnlyPlans({ free: API.plans.free }), problem);
    await keepOnlyPlans({ pro: API.plans.pro });
  });
}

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
