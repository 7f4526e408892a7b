// Sends checks over gRPC, on node:http2: one connection, opened again if it ends.

import { type ClientHttp2Session, connect, type IncomingHttpHeaders } from "node:http2";
import type { CheckRequest } from "tidegate";
import type { Timers } from "../../base/timers.ts";
import { PREFIX_BYTES, prefixed } from "../../net/http2/message-prefix.ts";
import { describeFailure } from "../../net/http2/status.ts";
import { tag, WIRE, WireReader } from "../../net/protobuf/wire-reader.ts";
import { WireWriter } from "../../net/protobuf/wire-writer.ts";
import type { Credentials } from "../credentials.ts";
import { type LoadClient, limitTime } from "./load-client.ts";

const HEADERS = {
  ":method": "POST",
  ":path": "/tidegate.v1.RateLimiter/CheckLimit",
  "content-type": "application/grpc",
  te: "trailers",
};
const POLICY = tag(1, WIRE.bytes);
const KEY = tag(2, WIRE.bytes);
const COST = tag(3, WIRE.varint);
const ALLOWED = tag(1, WIRE.varint);

const writer = new WireWriter();

/** Creates a client of the service at `url`, such as "grpc://127.0.0.1:8081". It connects with the first request. */
export function createGrpcClient(
  url: string,
  timers: Pick<Timers, "after" | "afterTurn">,
  credentials?: Credentials,
): LoadClient {
  const sent = { ...HEADERS, ...credentials?.headers };
  let session: ClientHttp2Session | undefined;
  const open = () => {
    const opened = connect(url.replace(/^grpc/, "http"), credentials?.tls);
    // The requests in flight report the error.
    opened.on("error", () => undefined);
    return opened;
  };
  return {
    async check(request) {
      if (session === undefined || session.closed || session.destroyed) session = open();
      const call = session.request(sent);
      limitTime(call, timers);
      const chunks: Buffer[] = [];
      let headers: IncomingHttpHeaders = {};
      let trailers: IncomingHttpHeaders = {};
      call.on("response", (received) => {
        headers = received;
      });
      call.on("trailers", (received) => {
        trailers = received;
      });
      call.on("data", (chunk) => chunks.push(chunk));
      call.end(encodeCheck(request));
      await new Promise((resolve, reject) => {
        call.on("close", resolve);
        // If the call was waiting for the connection, the error of the connection is the cause.
        call.on("error", (error) => reject(error.cause ?? error));
      });
      if (trailers["grpc-status"] !== "0")
        throw new Error(describeFailure({ ...headers, ...trailers }));
      return readAllowed(Buffer.concat(chunks));
    },
    close: () => session?.destroy(),
  };
}

function encodeCheck({ policy = "", key, cost }: CheckRequest): Buffer {
  writer.begin();
  writer.string(POLICY, policy);
  writer.string(KEY, key);
  if (typeof cost === "number") writer.presentInt64(COST, cost);
  return prefixed(writer.finish());
}

/** Reads the first field of a CheckLimitResponse. It is absent if the request was denied. */
function readAllowed(frame: Buffer): boolean {
  const reader = new WireReader(frame);
  reader.position = PREFIX_BYTES;
  let isAllowed = false;
  reader.readFields((field) => {
    if (field === ALLOWED) isAllowed = reader.uint32() !== 0;
  });
  return isAllowed;
}
