// The demands of the frontends on the policies of the file.

import assert from "node:assert/strict";
import { test } from "vitest";
import { problemsOf } from "./config/support.ts";

test("each forward auth endpoint and rule with an unsuitable policy is reported", async () => {
  const problems = await problemsOf(`policies:
  jobs: { limits: [{ algorithm: concurrency, limit: 1, ttl: 1s }] }
forwardAuth: { a: { policy: jobs, key: path }, b: { policy: jobs, key: path } }
envoy:
  domains:
    c: { descriptors: [{ key: x, policy: jobs }, { key: y, policy: jobs }] }
    d: { overridePolicy: jobs }
`);

  const paths = problems.map((one) => /(\S+) must be a policy without concurrency/.exec(one)?.[1]);
  assert.deepEqual(paths, [
    "forwardAuth.a.policy",
    "forwardAuth.b.policy",
    "envoy.domains.c.descriptors[0].policy",
    "envoy.domains.c.descriptors[1].policy",
    "envoy.domains.d.overridePolicy",
  ]);
});

test("a quota with a wrong or missing policy gives a problem, not an exception", async () => {
  const quotas = "envoy: { quotas: [{ domain: edge, policy: api }] }\n";
  const limits = "[{ algorithm: token-bucket, capacity: 9, refill: 9/s }]";
  const policies = `policies: { api: { limits: ${limits}, regions: { eu: 1 } } }`;

  assert.match((await problemsOf(quotas)).join(), /policies is missing/);
  assert.match((await problemsOf(quotas + policies)).join(), /2:\d+: policies.api.regions must be/);
});
