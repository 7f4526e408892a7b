// Several descriptors of a real Envoy, whose keys are in different slots of a Redis Cluster.

import { once } from "node:events";
import { connect } from "node:http2";
import { startRedisCluster } from "tidegate-test-support/redis-server";
import { assertDeniedListsHurtNobody, POLICIES } from "tidegate-test-support/shared-limits";
import { startTidegate } from "tidegate-test-support/tidegate-process";
import { test } from "vitest";
import { stringify } from "yaml";
import { startEnvoy, typed } from "./envoy-process.ts";

test("on a Cluster, a request that one descriptor denies hurts nobody else", async (t) => {
  const names = Object.keys(POLICIES);
  const cluster = await startRedisCluster();
  t.onTestFinished(() => cluster.stop());
  const domains = { edge: { descriptors: names.map((key) => ({ key, policy: key })) } };
  const service = await startTidegate(
    stringify({ store: cluster.url, policies: POLICIES, envoy: { domains } }),
  );
  t.onTestFinished(() => service.stop());

  const filter = {
    ...typed("filters.http.ratelimit.v3.RateLimit"),
    domain: "edge",
    timeout: "60s",
    rate_limit_service: { grpc_service: { envoy_grpc: { cluster_name: "tidegate" } } },
  };
  const rules = names.map((name) => ({
    actions: [{ request_headers: { header_name: name, descriptor_key: name } }],
  }));
  const envoy = await startEnvoy({
    grpcPorts: [service.grpcPort],
    filters: [{ name: "envoy.filters.http.ratelimit", typed_config: filter }],
    routes: [{ match: { prefix: "/" }, route: { cluster: "app", rate_limits: rules } }],
  });
  // On one connection, the requests arrive at once.
  const connection = connect(envoy.url);
  t.onTestFinished(() => connection.destroy());
  t.onTestFinished(() => envoy.stop());

  await assertDeniedListsHurtNobody(async (headers) => {
    const [response] = await once(connection.request(headers).resume(), "response");
    return response[":status"] === 200;
  });
});
