// Envoy as a gateway for gRPC in front of two services, whose health it checks. When one service shuts down, Envoy must
// move all calls to the other. The limit is so high that it plays no part.

import assert from "node:assert/strict";
import { eventually } from "tidegate-test-support/eventually";
import { startTidegate, type TidegateProcess } from "tidegate-test-support/tidegate-process";
import { afterAll, beforeAll, test } from "vitest";
import { createGrpcClient } from "../../../packages/server/test/service-support.ts";
import { type EnvoyOptions, type EnvoyProcess, startEnvoy } from "./envoy-process.ts";

const CONFIGURATION = `
policies:
  api:
    limits:
      - { algorithm: token-bucket, capacity: 1000000000, refill: 1000000000/1d }
`;

let services: readonly TidegateProcess[] = [];
let envoy: EnvoyProcess;
beforeAll(async () => {
  // One after the other, so that they do not choose the same port.
  services = [await startTidegate(CONFIGURATION), await startTidegate(CONFIGURATION)];
  envoy = await startEnvoy(envoySettings(services.map(({ grpcPort }) => grpcPort)));
  await eventually(async () => assert.equal(await countHealthyServices(), 2));
});
afterAll(async () => {
  await envoy.stop();
  await Promise.all(services.map((service) => service.stop()));
});

test("no call is lost if a service stops under load", async () => {
  const client = createGrpcClient(envoy.port);

  // Fifty callers send one call after another until the end of the test.
  let answers = 0;
  let isDone = false;
  const errors: unknown[] = [];
  const callers = Array.from({ length: 50 }, async (_, caller) => {
    while (!isDone) {
      await client
        .call("CheckLimit", { policy: "api", key: `user:${caller}` })
        .catch((error: unknown) => errors.push(error));
      answers += 1;
    }
  });

  const awaitThousandAnswers = () => {
    const enough = answers + 1_000;
    return eventually(() => assert.ok(answers >= enough));
  };

  await awaitThousandAnswers();
  await services[0]!.drain();
  await awaitThousandAnswers();
  await eventually(async () => assert.equal(await countHealthyServices(), 1));

  isDone = true;
  await Promise.all(callers);
  client.close();

  assert.deepEqual(errors.map(String), []);
});

async function countHealthyServices(): Promise<number> {
  const response = await fetch(`${envoy.adminUrl}/clusters`);
  return (await response.text()).match(/tidegate::.*health_flags::healthy/g)?.length ?? 0;
}

function envoySettings(grpcPorts: readonly number[]): EnvoyOptions {
  const route = {
    match: { prefix: "/" },
    route: {
      cluster: "tidegate",
      // These calls have not reached a service, so it is safe to send them again.
      retry_policy: { retry_on: "connect-failure,refused-stream", num_retries: 20 },
    },
  };
  const cluster = {
    // By default, Envoy retries at most 3 calls at a time, and fails the others.
    circuit_breakers: { thresholds: [{ max_retries: 1_000 }] },
    health_checks: [
      {
        grpc_health_check: { service_name: "tidegate.v1.RateLimiter" },
        interval: "0.2s",
        // By default, the second check is a minute after the first.
        no_traffic_interval: "0.2s",
        timeout: "10s",
        healthy_threshold: 1,
        unhealthy_threshold: 1,
      },
    ],
  };
  return { grpcPorts, routes: [route], cluster };
}
