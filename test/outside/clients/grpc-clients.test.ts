// The gRPC port of the service, against three independent tools in Go.
//
// h2spec checks that it conforms to HTTP/2, grpcurl finds its methods by reflection, and ghz puts it under load. All
// share one service, whose limit is too large to deny a call.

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
const CHECK_METHOD = "tidegate.v1.RateLimiter/CheckLimit";
const REQUEST = '{ "policy": "api", "key": "user:42" }';

let service: TidegateProcess | undefined;
let address = "";
beforeAll(async () => {
  service = await startTidegate(CONFIGURATION);
  address = `127.0.0.1:${service.grpcPort}`;
});
afterAll(() => service?.stop());

/** Runs a program to its end, and asserts that it has succeeded. */
function outputOf(program: string, ...args: string[]): string {
  const { status, stdout, stderr } = spawnSync(program, args, { encoding: "utf8" });
  assert.equal(status, 0, `${program}: ${stdout}${stderr}`);
  return stdout;
}

/** A bare server of node:http2 fails these cases too. SECURITY.md says what it does instead. */
const FAILURES_OF_NODE = [
  "closed: Sends a DATA frame after sending RST_STREAM frame",
  "closed: Sends a HEADERS frame after sending RST_STREAM frame",
  "closed: Sends a DATA frame",
  "closed: Sends a HEADERS frame",
  "Sends stream identifier that is numerically smaller than previous",
  "Sends PRIORITY frame that depend on itself",
  "Sends a PRIORITY frame with 0x0 stream identifier",
  "Sends a PING frame with ACK",
  "Sends multiple WINDOW_UPDATE frames increasing the flow control window to above 2^31-1 on a stream",
];

/**
 * These cases end a request, and then send another frame on its stream. On a busy machine, the service may have
 * answered in between. The stream is then closed, and Node ignores the frame, as in the list above.
 */
const RACES_WITH_ANSWER = [
  "half closed (remote): Sends a DATA frame",
  "half closed (remote): Sends a HEADERS frame",
  'Sends a DATA frame on the stream that is not in "open" or "half-closed (local)" state',
];
const MAX_RUNS = 5;

/** Returns the cases that fail, apart from those of Node. */
function runH2spec(): string[] {
  const args = ["-h", "127.0.0.1", "-p", String(service!.grpcPort)];

  const { stdout } = spawnSync("h2spec", args, { encoding: "utf8" });

  assert.match(stdout, /145 tests, \d+ passed, 0 skipped/);
  const failures = [...stdout.matchAll(/× \d+: (.*)/g)].map(([, name]) => name!.trim());
  return failures.filter((name) => !FAILURES_OF_NODE.includes(name));
}

function hasOnlyLostRaces(failures: readonly string[]): boolean {
  return failures.length > 0 && failures.every((name) => RACES_WITH_ANSWER.includes(name));
}

test("h2spec finds no error besides those of node:http2", () => {
  let failures = runH2spec();
  for (let runs = 1; runs < MAX_RUNS && hasOnlyLostRaces(failures); runs++) failures = runH2spec();

  assert.deepEqual(failures, []);
});

test("grpcurl calls the service without a proto file", () => {
  const services = outputOf("grpcurl", "-plaintext", address, "list");
  assert.match(services, /tidegate\.v1\.RateLimiter/);

  const decision = JSON.parse(
    outputOf("grpcurl", "-plaintext", "-d", REQUEST, address, CHECK_METHOD),
  );
  assert.equal(decision.allowed, true);

  const health = outputOf("grpcurl", "-plaintext", address, "grpc.health.v1.Health/Check");
  assert.match(health, /SERVING/);
});

test("ghz gets an answer to each of 20,000 calls on 8 connections", () => {
  // -n is the number of calls, and -c how many run at once.
  const load = ["-n", "20000", "-c", "100", "--connections", "8"];

  const report = outputOf(
    "ghz",
    "--insecure",
    ...load,
    "-d",
    REQUEST,
    "--call",
    CHECK_METHOD,
    address,
  );

  assert.match(report, /\[OK\] +20000 responses/);
});
