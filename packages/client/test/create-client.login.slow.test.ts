// "tidegate/login" through a client, whose policies are those of the service.

import assert from "node:assert/strict";
import { slidingLog } from "tidegate";
import { attemptLogin, loginPolicies } from "tidegate/login";
import { suiteScope } from "tidegate-test-support/suite-scope";
import { test } from "vitest";
import { loginContract } from "../../../test/behaviour/integration/login-contract.ts";
import { connect, createNetwork, serve } from "./support.ts";

const ADA = { account: "ada", ip: "203.0.113.9", maxWait: 0 } as const;

/** The service of each set of policies. The contract opens two clients for it. */
const urls = new Map<object, string>();
const scope = suiteScope();

loginContract(async (policies) => {
  const url = urls.get(policies) ?? (await serve(scope, { policies })).url;
  urls.set(policies, url);
  return connect(scope, { url });
}, 1);

test("an outage denies, even if the service's policies would allow", async (t) => {
  const limits = [slidingLog({ limit: 5, window: "1h" })];
  const policy = { limits, onStoreFailure: "allow" } as const;
  const policies = { "login-pair": policy, "login-address": policy, "login-account": policy };
  const { url } = await serve(t, { policies });
  const network = createNetwork();
  const connected = connect(t, { url, fetch: network.fetch });
  await connected.ping();

  network.isDown = true;
  const startedInOutage = connect(t, { url, fetch: network.fetch });
  for (const limiter of [connected, startedInOutage]) {
    const result = await attemptLogin({ limiter, ...ADA, verify: assert.fail });
    assert.deepEqual(result, { outcome: "unavailable" });
  }
});

test("a login succeeds if the service fails during the password check", async (t) => {
  const { url } = await serve(t, { policies: loginPolicies() });
  const network = createNetwork();
  const limiter = connect(t, { url, fetch: network.fetch });
  function verify() {
    network.isDown = true;
    return true;
  }

  assert.deepEqual(await attemptLogin({ limiter, ...ADA, verify }), { outcome: "right" });
});

test("the name of an account does not reach a service without keys of 0.1", async (t) => {
  const { url } = await serve(t, { policies: loginPolicies() });
  let sent = "";
  const limiter = connect(t, {
    url,
    fetch(address: string, init: RequestInit) {
      sent += init.body;
      return fetch(address, init);
    },
  });

  for (const isRight of [false, true])
    await attemptLogin({ limiter, ...ADA, account: "my secret", verify: () => isRight });

  assert.match(sent, /0:my:/);
  assert.doesNotMatch(sent, /secret/);
});

test("an override of 0.1 for a plain name still locks its account", async (t) => {
  const policies = loginPolicies();
  const overrides = [{ key: "0:ada", blocked: true } as const];
  const { url } = await serve(t, {
    policies: { ...policies, "login-account": { ...policies["login-account"], overrides } },
  });

  const result = await attemptLogin({ limiter: connect(t, { url }), ...ADA, verify: assert.fail });

  assert.equal(result.outcome, "locked");
});
