// The gRPC port, called by clients in Python and Java. Clients in Go are in grpc-clients.test.ts, and the tests of
// packages/server use the one in Node.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { startTidegate } from "tidegate-test-support/tidegate-process";
import { test } from "vitest";
import { PROTO_FILE, protobuf } from "../../../packages/server/test/service-support.ts";
import { countedKey } from "../../../packages/tidegate/src/policy/counted-key.ts";

const CONFIGURATION = `
policies:
  api:
    limits:
      - { algorithm: token-bucket, capacity: 5, refill: 1/365d }
`;
const CLIENTS = {
  Python: { program: "python3", file: "test/outside/clients/client.py" },
  Java: { program: "java", file: "test/outside/clients/client.java" },
};
const CHECK = "tidegate.v1.RateLimiter/CheckLimits";
const WATCH = "grpc.health.v1.Health/Watch";
// The responses of Watch, in base64.
const SERVING = "CAE=";
const NOT_SERVING = "CAI=";
/** Long enough for a busy machine. */
const PATIENT_MS = 200_000;

const types = new protobuf.Root().loadSync(PROTO_FILE);

function requestFor(keys: readonly string[]): string {
  const type = types.lookupType("tidegate.v1.CheckLimitsRequest");
  const requests = keys.map((key) => ({ policy: "api", key }));
  return Buffer.from(type.encode({ requests }).finish()).toString("base64");
}

/** Reads a line of a client's output: a response in base64, and the status. */
function keysIn(line: string): string[] {
  const [response, status] = line.split(" ");
  assert.equal(status, "OK", line);
  const type = types.lookupType("tidegate.v1.CheckLimitsResponse");
  const { decisions } = type.toObject(type.decode(Buffer.from(response!, "base64")));
  return decisions.map(({ key }: { key: string }) => key);
}

for (const [language, { program, file }] of Object.entries(CLIENTS)) {
  test(`a client in ${language} gets the answer to each call`, async (context) => {
    const service = await startTidegate(CONFIGURATION);
    context.onTestFinished(() => service.stop());
    const keys = Array.from({ length: 1_000 }, (_, index) => `${index}`.padEnd(1_000, "-"));
    // A line has the method, the deadline in ms, the encoding and the request.
    const calls = [
      // More than HTTP/2 lets either side send before the other has read.
      `${CHECK} ${PATIENT_MS} identity ${requestFor(keys)}`,
      `${CHECK} ${PATIENT_MS} identity ${requestFor([""])}`,
      `${WATCH} 100 identity `,
      ...keys.map((key) => `${CHECK} ${PATIENT_MS} gzip ${requestFor([key])}`),
      `${WATCH} ${PATIENT_MS} identity `,
    ];

    const client = spawn(program, [file, `127.0.0.1:${service.grpcPort}`], {
      stdio: ["pipe", "pipe", "inherit"],
    });
    client.stdin.end(calls.join("\n"));
    let output = "";
    for await (const text of client.stdout.setEncoding("utf8")) {
      output += text;
      // The last call, which is Watch, has its first response. Only the end of the service ends that call.
      if (output.endsWith(`OK\n${SERVING} `)) void service.drain();
    }

    const [large, emptyKey, timedOut, ...compressed] = output.trimEnd().split("\n");
    const watched = compressed.pop();
    const counted = keys.map(countedKey);
    assert.deepEqual(keysIn(large!), counted);
    assert.equal(emptyKey, "INVALID_ARGUMENT");
    assert.match(timedOut!, /DEADLINE_EXCEEDED$/);
    assert.equal(watched, `${SERVING} ${NOT_SERVING} UNAVAILABLE`);
    assert.deepEqual(compressed.flatMap(keysIn), counted);
  });
}
