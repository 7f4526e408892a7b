// The rules under envoy.quotas in the configuration file. Envoy can enforce only one token bucket, so each rule needs
// a policy that has just that, for every key.

import assert from "node:assert/strict";
import { test } from "vitest";
import { runHere } from "../../../cli/support.ts";
import { inDirectory, problemsOf } from "../../../config/support.ts";
import { bucketYaml, fileOf } from "./support.ts";

const WINDOW = "{ algorithm: fixed-window, limit: 1, window: 1s }";
const NAMED_BUCKET = "{ name: second, algorithm: token-bucket, capacity: 5, refill: 5/s }";

const WRONG_RULES = [
  { name: "no domain", rule: "policy: api", problem: /quotas\[0\]\.domain is missing/ },
  {
    name: "an unknown policy",
    rule: "domain: a, policy: apy",
    problem: /must be the name of a policy, got "apy"; did you mean api/,
  },
  {
    name: "a list as an entry",
    rule: "domain: a, policy: api, bucket: { name: [] }",
    problem: /bucket\.name must be a string/,
  },
  {
    name: "a window in its policy",
    policy: `limits: [${WINDOW}]`,
    problem: /must be a policy with one token bucket/,
  },
  {
    name: "a window in an override",
    policy: `${bucketYaml(9)}, overrides: [{ key: a, limits: [${WINDOW}] }]`,
    problem: /also in each override/,
  },
  {
    name: "a window in the plan of an override",
    policy: `${bucketYaml(9)}, plans: { pro: [${WINDOW}] }, overrides: [{ key: a, plan: pro }]`,
    problem: /also in each override/,
  },
  {
    name: "a second token bucket in an override",
    policy: `${bucketYaml(9)}, overrides: [{ key: a, limits: [${NAMED_BUCKET}] }]`,
    problem: /also in each override/,
  },
  {
    name: "a unit",
    policy: "limits: [{ unit: tokens, algorithm: token-bucket, capacity: 9, refill: 9/s }]",
    problem: /has no unit/,
  },
];

for (const { name, policy, rule, problem } of WRONG_RULES) {
  test(`a rule with ${name} is rejected, with its line`, async () => {
    const problems = await problemsOf(fileOf(policy, rule));
    assert.match(problems.join(), new RegExp(`^f.yaml:2:.*${problem.source}`));
  });
}

test("config check states when a call per request fits better", async () => {
  const check = (policy?: string) =>
    inDirectory({ "a.yaml": fileOf(policy) }, (directory) =>
      runHere(["config", "check", "a.yaml"], {}, directory),
    );
  const { stdout, stderr } = await check();
  assert.match(
    stdout,
    // 100/s gives 50 Envoys 2/s each.
    /Quotas +api: for up to 50 Envoys; below 2\/s per Envoy, a call per request fits better/,
  );
  assert.equal(stderr, "");
  assert.match(
    (await check(`${bucketYaml(3)}, blockFor: 1m`)).stderr,
    /too low to share.*\n.*blockFor applies to checks/,
  );
});
