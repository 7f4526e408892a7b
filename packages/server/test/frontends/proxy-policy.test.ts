// A proxy only asks whether a request may pass. It can neither delay the request, as a queue needs, nor return a permit
// afterwards. So no file, reload or change through the admin API may give it such a policy. Nor may gossip count the
// limits that a caller sends, in Envoy's `overridePolicy` or in the `throttlePolicy` of CL.THROTTLE.

import assert from "node:assert/strict";
import { type TestContext, test } from "vitest";
import { loadConfiguration } from "../../src/configuration.ts";
import { createAdminClient } from "../service-support.ts";
import { descriptor, serveFiles, writeFiles } from "./envoy/support.ts";

const ONE_CALL = [{ algorithm: "fixed-window", limit: 1, window: "36500d" }];
const QUEUE = [{ algorithm: "leaky-bucket", rate: "1/h", queue: 100 }];
const PERMITS = [{ algorithm: "concurrency", limit: 1, ttl: "1m" }];
const FORWARD_AUTH = { forwardAuth: { web: { policy: "api", key: "ip" } } };
const WITH_GOSSIP_PEERS = {
  policies: { api: { limits: ONE_CALL }, other: { limits: ONE_CALL, coordination: "gossip" } },
  peers: { members: ["127.0.0.1:1"], port: 0, secret: "a-secret-for-this-test" },
};
const UNSUITABLE = /a proxy can neither/;

const edge = (domain: object) => ({ envoy: { domains: { edge: domain } } });

/** Starts a service with the policy "api". put() changes a policy or its overrides through the admin API. */
async function serve(context: TestContext, sections: object) {
  const file = { policies: { api: { limits: ONE_CALL } }, ...sections };
  const started = await serveFiles(context, { "tidegate.yaml": JSON.stringify(file) });
  const admin = createAdminClient(started.service.addresses.admin.port);
  const put = (path: string, fields: object) =>
    admin("PUT", `/admin/v1/policies/${path}`, { author: "ann", reason: "a test", ...fields });
  return { ...started, put };
}

for (const [name, sections] of Object.entries({
  "forward auth": FORWARD_AUTH,
  Envoy: edge({ descriptors: [{ key: "a", descriptors: [{ key: "b", policy: "api" }] }] }),
})) {
  test(`a change at run time cannot give ${name} a queue or permits`, async (context) => {
    const { put } = await serve(context, sections);

    for (const limits of [QUEUE, PERMITS]) {
      const inPolicy = await put("api", { definition: { limits } });
      assert.match(inPolicy.text, UNSUITABLE);
    }

    const inOverride = await put("api/overrides", { key: "ann", limits: QUEUE });
    assert.match(inOverride.text, UNSUITABLE);

    const inPlan = await put("api", { definition: { limits: ONE_CALL, plans: { pro: PERMITS } } });
    assert.match(inPlan.text, UNSUITABLE);

    // A policy that no proxy uses may have a queue.
    assert.equal((await put("other", { definition: { limits: QUEUE } })).status, 200);
  });
}

test("a new forward auth endpoint suspends an earlier change that it cannot enforce", async (context) => {
  const { put, service, configuration, http, log } = await serve(context, {});
  await put("api", { definition: { limits: PERMITS } });
  const endpoint = { policy: "api", key: ["ip" as const], cost: 2, trustedHops: 0 };

  await service.reload({ configuration: { ...configuration, forwardAuth: { web: endpoint } } });

  // The file's limit of 1 applies again, and denies the cost of 2.
  const headers = { "x-forwarded-for": "192.0.2.1" };
  assert.equal((await http("GET", "/forward-auth/web", undefined, { headers })).status, 429);
  assert.match(JSON.stringify(log.lines), /could not be applied.*a proxy can neither/);
});

test("a policy that replaces one of envoy.files must suit a proxy", async () => {
  const file = { policies: { "edge.user": { limits: PERMITS } }, envoy: { files: "edge.yaml" } };
  const directory = writeFiles({
    "tidegate.yaml": JSON.stringify(file),
    "edge.yaml": "{ domain: edge, descriptors: [{ key: user, rate_limit: { unit: day } }] }",
  });

  const loaded = await loadConfiguration({ directory, environment: {} });

  assert.match(JSON.stringify(loaded), /a proxy can neither.*edge\.user/);
});

test("a change at run time cannot break CL.THROTTLE", async (context) => {
  const { put } = await serve(context, {
    ...WITH_GOSSIP_PEERS,
    resp: { port: 8084, throttlePolicy: "api" },
  });
  const definition = { limits: ONE_CALL, coordination: "gossip" };

  assert.match((await put("api", { definition })).text, /resp.throttlePolicy must be/);
});

test("the overridePolicy cannot change to gossip", async (context) => {
  const domain = edge({ overridePolicy: "api", descriptors: [{ key: "user", policy: "api" }] });
  const { put, ask } = await serve(context, { ...WITH_GOSSIP_PEERS, ...domain });

  const { text } = await put("api", { definition: { limits: ONE_CALL, coordination: "gossip" } });

  assert.match(text, /overridePolicy must be a policy without gossip/);
  const withSentLimit = descriptor("user=ann", {
    limit: { requestsPerUnit: 5, unit: "YEAR" },
    hitsAddend: { value: 2 },
  });
  assert.equal(await ask(withSentLimit), "OK 3");
});
