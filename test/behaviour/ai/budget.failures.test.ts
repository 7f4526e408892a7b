// What limitModelFetch() does if its limiter, or a function of the application, fails. `call(provider)` sends a request
// through that fetch, and `reports` collects its warnings and errors. usage(input, output) is a provider's report.

import assert from "node:assert/strict";
import { it } from "vitest";
import { connect } from "../../../packages/client/test/support.ts";
import {
  policies,
  setUp,
  USER,
  usage,
} from "../../../packages/tidegate/test/outgoing/ai/support.ts";

const provider = () => Response.json(usage(5, 5));

it("a failed settlement is reported, and the call succeeds", async (t) => {
  const { call, limiter, reports } = setUp(t);
  limiter.settle = () => Promise.reject(new Error("closed"));

  const response = await call(provider);

  assert.deepEqual(await response.json(), usage(5, 5));
  assert.equal(reports[0], "Error: closed");
});

it("a lost settlement is reported, and the call succeeds", async (t) => {
  const { call, limiter, reports } = setUp(t);
  const { settle } = limiter;
  // Release the real reservation, but return the answer for one that the limiter does not know.
  limiter.settle = (held: never) =>
    settle(held).then(() => settle({ ...(held as object), id: "lost" } as never));

  const response = await call(provider);

  assert.deepEqual(await response.json(), usage(5, 5));
  assert.match(reports.join(), /was lost/);
});

for (const { onServiceFailure, status } of [
  { onServiceFailure: "allow", status: 200 },
  { onServiceFailure: "deny", status: 503 },
  { onServiceFailure: "local", status: 200 },
] as const) {
  it(`in an outage, onServiceFailure "${onServiceFailure}" gives the status ${status}`, async (t) => {
    const options = {
      // Nothing listens on this port.
      url: "http://127.0.0.1:1",
      initialPolicies: policies,
      onServiceFailure,
      expectedClients: 10,
    };
    const { call, reports } = setUp(t, {
      limiter: connect(t, options),
      budgets: { ...USER, plan: "free" },
    });

    const response = await call(provider);
    await response.text();

    assert.equal(response.status, status);
    assert.deepEqual(reports, []);
  });
}

it("if the function that chooses the budgets throws, that is reported, and the call fails for good", async (t) => {
  const { call, reports } = setUp(t, { budgets: () => assert.fail(new Error("secret")) });

  const response = await call(assert.fail);

  assert.equal(response.status, 500);
  assert.equal(response.headers.get("x-should-retry"), "false");
  assert.deepEqual(reports, ["Error: secret"]);
  assert.doesNotMatch(await response.text(), /secret/);
});
