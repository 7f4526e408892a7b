// The section `forwardAuth` of the file names endpoints, each with a policy and the parts of its key. Each mistake in
// an endpoint must cause exactly one problem.

import assert from "node:assert/strict";
import { test } from "vitest";
import { problemsOf } from "../../config/support.ts";

const POLICIES = `policies:
  api: { limits: [{ algorithm: fixed-window, limit: 1, window: 1s }] }
  jobs: { limits: [{ algorithm: concurrency, limit: 1, ttl: 1s }] }
`;

for (const [endpoint, problem] of [
  ["web: { policy: apj, key: path }", /forwardAuth.web.policy must be .*api/],
  ["web: { policy: api }", /forwardAuth.web.key is missing/],
  ["web: { policy: api, key: [] }", /a list of at least one/],
  ["web: { policy: api, key: { header: a } }", /header:X-Api-Key/],
  ["web: { policy: api, key: path, cost: 0 }", /forwardAuth.web.cost must be/],
  [
    "web: { policy: api, key: ip, deniedStatus: 200 }",
    /deniedStatus must be .*400 to 599.*got 200/,
  ],
  ["a/b: { policy: api, key: path }", /letters, digits/],
  ["web: { policy: jobs, key: path }", /without concurrency/],
] as const) {
  test(`the file may not have the endpoint ${endpoint}`, async () => {
    const problems = await problemsOf(`${POLICIES}forwardAuth: { ${endpoint} }`);

    assert.equal(problems.length, 1, problems.join("\n"));
    assert.match(problems[0]!, problem);
  });
}
