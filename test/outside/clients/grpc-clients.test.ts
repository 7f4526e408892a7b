// The gRPC port, tested by h2spec, and called by clients in Go.

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { startTidegate, type TidegateProcess } from "tidegate-test-support/tidegate-process";
import { afterAll, beforeAll, test } from "vitest";

const CONFIGURATION = `
policies:
  api:
    limits:
      - { algorithm: token-bucket, capacity: 1000000, refill: 1000000/1h }
`;
const CHECK = "tidegate.v1.RateLimiter/CheckLimit";
const REQUEST = '{ "policy": "api", "key": "user:42" }';

let service: TidegateProcess | undefined;
let address = "";
beforeAll(async () => {
  service = await startTidegate(CONFIGURATION);
  address = `127.0.0.1:${service.grpcPort}`;
});
afterAll(() => service?.stop());

function run(program: string, ...args: string[]): string {
  const { status, stdout, stderr } = spawnSync(program, args, { encoding: "utf8" });
  assert.equal(status, 0, `${program}: ${stdout}${stderr}`);
  return stdout;
}

test("h2spec finds no error", () => {
  const port = address.split(":")[1]!;

  const output = run("h2spec", "-h", "127.0.0.1", "-p", port);

  assert.match(output, /145 tests, 145 passed, 0 skipped, 0 failed/);
});

test("grpcurl calls the service without a proto file", () => {
  const services = run("grpcurl", "-plaintext", address, "list");
  assert.match(services, /tidegate\.v1\.RateLimiter/);

  const decision = JSON.parse(run("grpcurl", "-plaintext", "-d", REQUEST, address, CHECK));
  assert.equal(decision.allowed, true);

  const health = run("grpcurl", "-plaintext", address, "grpc.health.v1.Health/Check");
  assert.match(health, /SERVING/);
});

test("ghz gets an answer to each of 20,000 calls on 8 connections", () => {
  const load = ["-n", "20000", "-c", "100", "--connections", "8"];

  const report = run("ghz", "--insecure", ...load, "-d", REQUEST, "--call", CHECK, address);

  assert.match(report, /\[OK\] +20000 responses/);
});
