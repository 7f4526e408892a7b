// Without the setting `authority`, Envoy sends the name of its cluster as :authority. HTTP/2 forbids many such names.

import assert from "node:assert/strict";
import { startTidegate } from "tidegate-test-support/tidegate-process";
import { test } from "vitest";
import { stringify } from "yaml";
import { startEnvoy, typed } from "./envoy-process.ts";

const CONFIGURATION = stringify({
  policies: { api: { limits: [{ algorithm: "token-bucket", capacity: 2, refill: "1/1d" }] } },
  envoy: { domains: { edge: { descriptors: [{ key: "remote_address", policy: "api" }] } } },
});
const NAMES = ["outbound|8081||ratelimit.default.svc.cluster.local", "extension/default/tidegate"];

for (const name of NAMES) {
  test(`a limit holds if Envoy's cluster is named ${name}`, async (t) => {
    const service = await startTidegate(CONFIGURATION);
    t.onTestFinished(() => service.stop());
    const filter = {
      ...typed("filters.http.ratelimit.v3.RateLimit"),
      domain: "edge",
      timeout: "60s",
      failure_mode_deny: true,
      rate_limit_service: { grpc_service: { envoy_grpc: { cluster_name: name } } },
    };
    const route = { cluster: "app", rate_limits: [{ actions: [{ remote_address: {} }] }] };
    const envoy = await startEnvoy({
      grpcPorts: [service.grpcPort],
      // Envoy connects again after three calls.
      cluster: { name, max_requests_per_connection: 3 },
      filters: [{ name: "envoy.filters.http.ratelimit", typed_config: filter }],
      routes: [{ match: { prefix: "/" }, route }],
    });
    t.onTestFinished(() => envoy.stop());

    const statuses: number[] = [];
    for (let request = 0; request < 10; request += 1) {
      statuses.push((await fetch(envoy.url)).status);
    }

    assert.deepEqual(statuses, [200, 200, ...Array(8).fill(429)]);
  });
}
