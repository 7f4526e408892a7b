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
  const output = run("h2spec", "-h", "127.0.0.1", "-p", address.split(":")[1]!);
  assert.match(output, /145 tests, 145 passed, 0 skipped, 0 failed/);
});

test("grpcurl calls the service without a proto file", () => {
  assert.match(run("grpcurl", "-plaintext", address, "list"), /tidegate\.v1\.RateLimiter/);
  const request = '{ "policy": "api", "key": "user:42" }';
  const decision = JSON.parse(run("grpcurl", "-plaintext", "-d", request, address, CHECK));
  assert.equal(decision.allowed, true);
  assert.match(run("grpcurl", "-plaintext", address, "grpc.health.v1.Health/Check"), /SERVING/);
});

test("ghz gets an answer to each of 20,000 calls on 8 connections", () => {
  const load = ["-n", "20000", "-c", "100", "--connections", "8"];
  const request = ["-d", '{ "policy": "api", "key": "user:42" }', "--call", CHECK];
  assert.match(run("ghz", "--insecure", ...load, ...request, address), /\[OK\] +20000 responses/);
});
