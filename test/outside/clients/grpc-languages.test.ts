// The gRPC port, called by the gRPC libraries of Python and Java. Those of Go are in grpc-clients.test.ts.
//
// Each client is a small program that knows nothing of our messages. It reads one call per line, and prints a line
// with the responses and the status of each. Messages travel in base64, and this file encodes and decodes them.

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
// Watch is a stream of the service's health. These are its responses, in base64.
const SERVING = "CAE=";
const NOT_SERVING = "CAI=";
/** Long enough for a busy machine. */
const PATIENT_MS = 200_000;

/** Together they are more than HTTP/2 lets either side send before the other has read. */
const KEYS = Array.from({ length: 1_000 }, (_, index) => `${index}`.padEnd(1_000, "-"));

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

/** Returns a line of a client's input. */
function callLine(
  method: string,
  { deadlineMs = PATIENT_MS, encoding = "identity", request = "" } = {},
): string {
  return `${method} ${deadlineMs} ${encoding} ${request}`;
}

/** A client's input: a large call, an invalid one, a timeout, many compressed calls, and an open stream. */
function createCalls(): string[] {
  return [
    callLine(CHECK, { request: requestFor(KEYS) }),
    callLine(CHECK, { request: requestFor([""]) }),
    callLine(WATCH, { deadlineMs: 100 }),
    ...KEYS.map((key) => callLine(CHECK, { encoding: "gzip", request: requestFor([key]) })),
    callLine(WATCH),
  ];
}

for (const [language, { program, file }] of Object.entries(CLIENTS)) {
  test(`a client in ${language} gets the answer to each call`, async (context) => {
    const service = await startTidegate(CONFIGURATION);
    context.onTestFinished(() => service.stop());

    const client = spawn(program, [file, `127.0.0.1:${service.grpcPort}`], {
      stdio: ["pipe", "pipe", "inherit"],
    });
    client.stdin.end(createCalls().join("\n"));
    let output = "";
    for await (const text of client.stdout.setEncoding("utf8")) {
      output += text;
      // The last call, which is Watch, has its first response. Only the end of the service ends that call.
      if (output.endsWith(`OK\n${SERVING} `)) void service.drain();
    }

    const [large, emptyKey, timedOut, ...compressed] = output.trimEnd().split("\n");
    const watched = compressed.pop();
    // A decision names a long key in the shortened form under which it is counted.
    const counted = KEYS.map(countedKey);
    assert.deepEqual(keysIn(large!), counted);
    assert.equal(emptyKey, "INVALID_ARGUMENT");
    assert.match(timedOut!, /DEADLINE_EXCEEDED$/);
    assert.equal(watched, `${SERVING} ${NOT_SERVING} UNAVAILABLE`);
    assert.deepEqual(compressed.flatMap(keysIn), counted);
  });
}
