// A gRPC client for CheckLimit on plain HTTP/2. At the rate of the load test, @grpc/grpc-js can fill a core, and the
// test would then measure its queue.
//
// Use a gRPC library in an application. This client never reconnects, so it fails once the service closes its
// connection, after about five minutes.

import { once } from "node:events";
import { connect } from "node:http2";
import { join } from "node:path";
import { loadSync, type ServiceDefinition } from "@grpc/proto-loader";

const PROTO = join(
  import.meta.dirname,
  "../../packages/server/proto/tidegate/v1/rate_limiter.proto",
);
/** A gRPC message begins with one byte for its compression, and four for its length. */
const PREFIX_BYTES = 5;

export type CheckLimit = (request: {
  policy: string;
  key: string;
}) => Promise<{ allowed: boolean }>;

export function createClient(target: string): CheckLimit {
  const service = loadSync(PROTO, { defaults: true })[
    "tidegate.v1.RateLimiter"
  ] as ServiceDefinition;
  const { path, requestSerialize, responseDeserialize } = service.CheckLimit!;
  const headers = {
    ":method": "POST",
    ":path": path,
    "content-type": "application/grpc",
    te: "trailers",
  };
  const connection = connect(`http://${target}`);

  return async (request) => {
    const message = requestSerialize(request);
    const prefix = Buffer.alloc(PREFIX_BYTES);
    prefix.writeUInt32BE(message.length, 1);

    const chunks: Buffer[] = [];
    const stream = connection.request(headers).on("data", (chunk: Buffer) => chunks.push(chunk));
    await once(stream.end(Buffer.concat([prefix, message])), "end");

    if (chunks.length === 0) throw new Error("the service has answered with an error status");
    return responseDeserialize(Buffer.concat(chunks).subarray(PREFIX_BYTES)) as {
      allowed: boolean;
    };
  };
}
