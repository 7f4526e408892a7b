// OpenTelemetry's exporter for Python, against a gRPC server with Tidegate's interceptor.
//
// The interceptor puts the wait of a denial into the details of the status, as RetryInfo. The server allows one export
// every 5 s, so the second is denied. An exporter that reads the wait then succeeds with its first retry.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { type handleUnaryCall, Server, ServerCredentials } from "@grpc/grpc-js";
import { createLimiter, type Decision, type Limiter, tokenBucket } from "tidegate";
import { rateLimit } from "tidegate/grpc";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { type TestContext, test } from "vitest";

const execute = promisify(execFile);
const EXPORT = "/opentelemetry.proto.collector.trace.v1.TraceService/Export";
const RESOURCE_EXHAUSTED = 8;

/** Exports twice. Then it calls until it is denied, and prints that status and the wait in its details. */
const PROGRAM = `
import sys, grpc
from google.rpc import error_details_pb2, status_pb2
from opentelemetry.exporter.otlp.proto.grpc.trace_exporter import OTLPSpanExporter

exporter = OTLPSpanExporter(sys.argv[1], insecure=True, timeout=60)
print(exporter.export([]).name, exporter.export([]).name)
try:
    while True:
        grpc.insecure_channel(sys.argv[1]).unary_unary("${EXPORT}")(b"")
except grpc.RpcError as error:
    status = status_pb2.Status.FromString(dict(error.trailing_metadata())["grpc-status-details-bin"])
    info = error_details_pb2.RetryInfo()
    print(status.code, status.message == error.details(), status.details[0].Unpack(info))
    print(info.retry_delay.ToMilliseconds())
`;

/** Starts a limited server that accepts every export, and returns its port. */
async function startCollector(context: TestContext, limiter: Limiter): Promise<number> {
  const server = new Server({ interceptors: [rateLimit({ limiter, policy: "api" })] });
  const accept: handleUnaryCall<Buffer, Buffer> = (_call, reply) => reply(null, Buffer.alloc(0));
  const unchanged = (bytes: Buffer) => bytes;
  server.register(EXPORT, accept, unchanged, unchanged, "unary");
  const port = await promisify(server.bindAsync.bind(server))(
    "127.0.0.1:0",
    ServerCredentials.createInsecure(),
  );
  context.onTestFinished(() => server.forceShutdown());
  return port;
}

test("an exporter waits as told, and the status has the same wait", {
  tags: "release",
}, async (context) => {
  const folder = temporaryFolder("otlp");
  const exporter = "opentelemetry-exporter-otlp-proto-grpc==1.46.2";
  await execute("python3", ["-m", "pip", "install", "--quiet", "--target", folder, exporter]);

  const denials: Decision[] = [];
  const limiter = createLimiter<string>({
    policies: { api: { limits: [tokenBucket({ capacity: 1, refill: "1/5s" })] } },
    telemetry: {
      onDecision(decision) {
        if (!decision.allowed) denials.push(decision);
      },
    },
  });

  const port = await startCollector(context, limiter);

  const env = { ...process.env, PYTHONPATH: folder };
  const { stdout } = await execute("python3", ["-c", PROGRAM, `127.0.0.1:${port}`], { env });

  // The last denial is that of the program's own loop. Any earlier ones are the exporter's.
  const { retryAfterMs } = denials.pop()!;
  const expectedLines = [
    "SUCCESS SUCCESS", // both exports
    `${RESOURCE_EXHAUSTED} True True`, // the code, the same message, and details that are a RetryInfo
    `${retryAfterMs}`,
  ];
  assert.equal(stdout, `${expectedLines.join("\n")}\n`);
  assert.ok(denials.length <= 1, "with its own backoff, the exporter would be denied three times");
});
