// One stream of the aggregated discovery service, on a connection of its own.

import { connect, type Http2Session, type IncomingHttpHeaders } from "node:http2";
import type { Timers } from "tidegate-control/base";
import { readPemFiles } from "../../../config/pem-files.ts";
import { PREFIX_BYTES, prefixed } from "../../../net/http2/message-prefix.ts";
import { describeFailure } from "../../../net/http2/status.ts";
import type { XdsSettings } from "../xds-settings.ts";
import {
  type DiscoveryRequest,
  type DiscoveryResponse,
  decodeResponse,
  encodeRequest,
} from "./xds-messages.ts";

const HEADERS = {
  ":method": "POST",
  ":path": "/envoy.service.discovery.v3.AggregatedDiscoveryService/StreamAggregatedResources",
  "content-type": "application/grpc",
  te: "trailers",
};
/** Eight times the bound of gRPC's clients. */
const MAX_MESSAGE_BYTES = 32 * 2 ** 20;
/** The interval of heartbeats, and the timeout of each. */
const HEARTBEAT_MS = 15_000;

export interface XdsStream {
  /** Never ends by itself: it throws the reason. It reads no further while a response is being applied. */
  readonly responses: AsyncGenerator<DiscoveryResponse>;
  /** Whether the server has spoken HTTP/2. */
  isConnected: boolean;
  send(request: DiscoveryRequest): void;
  close(reason?: string): void;
}

/** @throws Error if a file of TLS cannot be used. */
export function openXdsStream(xds: XdsSettings, timers: Timers, signal: AbortSignal): XdsStream {
  const { ca, cert, key, serverName } = readPemFiles(xds);
  const session = connect(xds.url, {
    ca,
    cert,
    key,
    ...(serverName && { servername: serverName }),
  });
  let failure: unknown;
  session.on("error", (error) => (failure ??= error));
  session.on("close", timers.every(HEARTBEAT_MS, createHeartbeat(session)));
  session.on("remoteSettings", () => (stream.isConnected = true));
  const call = session.request({ ...xds.headers, ...HEADERS }, { signal });
  const headers: IncomingHttpHeaders = {};
  for (const event of ["response", "trailers"])
    call.on(event, (received) => Object.assign(headers, received));
  // A server that has ended its side would otherwise wait for the end of ours.
  call.on("end", () => session.destroy());
  call.on("error", (error) => (failure ??= error.cause ?? error));
  async function* read() {
    try {
      for await (const message of readMessages(call)) yield decodeResponse(message);
    } catch (error) {
      if (!call.destroyed || headers["grpc-status"] === undefined) throw failure ?? error;
    }
    throw failure ?? new Error(describeFailure(headers));
  }
  const stream: XdsStream = {
    responses: read(),
    isConnected: false,
    send: (request) => void (call.writable && call.write(prefixed(encodeRequest(xds, request)))),
    close: (reason) => session.destroy(reason ? new Error(reason) : undefined),
  };
  return stream;
}

/**
 * Sends empty settings, which every server must acknowledge, and ends the session if the last ones are unanswered.
 * grpc-go permits only one PING in five minutes, and TCP's keep-alive does not run while data is unanswered.
 */
function createHeartbeat(session: Http2Session): () => void {
  return () => {
    if (session.pendingSettingsAck)
      session.destroy(new Error(`no answer within ${HEARTBEAT_MS} ms`));
    else if (!session.destroyed) session.settings({});
  };
}

async function* readMessages(source: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  let bytes = Buffer.allocUnsafe(PREFIX_BYTES);
  let filled = 0;
  let isPrefix = true;
  for await (let chunk of source) {
    for (;;) {
      const copied = chunk.copy(bytes, filled);
      filled += copied;
      chunk = chunk.subarray(copied);
      if (filled < bytes.length) break;
      if (!isPrefix) yield bytes;
      else if (bytes[0] !== 0) throw new Error("the response is not plain gRPC: check the url");
      const length: number = isPrefix ? bytes.readUInt32BE(1) : PREFIX_BYTES;
      if (length > MAX_MESSAGE_BYTES)
        throw new Error(`a response must have at most ${MAX_MESSAGE_BYTES} bytes, got ${length}`);
      bytes = Buffer.allocUnsafe(length);
      filled = 0;
      isPrefix = !isPrefix;
    }
  }
}
