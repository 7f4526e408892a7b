// One gRPC stream to the aggregated discovery service of a control plane, on its own HTTP/2 connection.

import {
  type ClientHttp2Session,
  type ClientHttp2Stream,
  connect,
  type IncomingHttpHeaders,
} from "node:http2";
import type { Timers } from "tidegate-control/base";
import { readPemFiles } from "../../../config/pem-files.ts";
import { prefixed } from "../../../net/http2/message-prefix.ts";
import { describeFailure } from "../../../net/http2/status.ts";
import { splitMessages } from "./split-messages.ts";
import {
  type DiscoveryRequest,
  type DiscoveryResponse,
  decodeResponse,
  encodeRequest,
} from "./xds-messages.ts";
import type { XdsSettings } from "./xds-settings.ts";

const HEADERS = {
  ":method": "POST",
  ":path": "/envoy.service.discovery.v3.AggregatedDiscoveryService/StreamAggregatedResources",
  "content-type": "application/grpc",
  te: "trailers",
};
/** The interval of heartbeats, and the timeout of each. */
const HEARTBEAT_MS = 15_000;

/** @throws Error if a PEM file cannot be used. */
export function openXdsStream(xds: XdsSettings, timers: Timers, signal: AbortSignal): XdsStream {
  const { ca, cert, key, serverName } = readPemFiles(xds);
  const tls = serverName ? { ca, cert, key, servername: serverName } : { ca, cert, key };
  const session = connect(xds.url, tls);

  const stopHeartbeat = timers.every(HEARTBEAT_MS, () => sendHeartbeat(session));
  session.on("close", stopHeartbeat);
  return new XdsStream(session, xds, signal);
}

export class XdsStream {
  /** Never ends normally: it throws the reason. It reads no further while a response is being applied. */
  readonly responses: AsyncGenerator<DiscoveryResponse> = this.#readResponses();
  readonly #session: ClientHttp2Session;
  readonly #call: ClientHttp2Stream;
  readonly #xds: XdsSettings;
  /** The headers and trailers of the response. Either may have the gRPC status. */
  readonly #headers: IncomingHttpHeaders = {};
  /** The first error of the connection or the call. Later ones are only its consequences. */
  #firstError: unknown;
  #isConnected = false;

  constructor(session: ClientHttp2Session, xds: XdsSettings, signal: AbortSignal) {
    this.#session = session;
    this.#xds = xds;
    session.on("error", (error) => {
      this.#firstError ??= error;
    });
    session.on("remoteSettings", () => {
      this.#isConnected = true;
    });

    this.#call = session.request({ ...xds.headers, ...HEADERS }, { signal });
    this.#call.on("response", (headers) => Object.assign(this.#headers, headers));
    this.#call.on("trailers", (trailers) => Object.assign(this.#headers, trailers));
    // A server that has ended its side would otherwise wait for the end of ours.
    this.#call.on("end", () => session.destroy());
    this.#call.on("error", (error) => {
      this.#firstError ??= error.cause ?? error;
    });
  }

  /** Whether the server has begun to speak HTTP/2. */
  get isConnected(): boolean {
    return this.#isConnected;
  }

  send(request: DiscoveryRequest): void {
    if (this.#call.writable) this.#call.write(prefixed(encodeRequest(this.#xds, request)));
  }

  close(reason?: string): void {
    this.#session.destroy(reason ? new Error(reason) : undefined);
  }

  async *#readResponses(): AsyncGenerator<DiscoveryResponse> {
    try {
      for await (const message of splitMessages(this.#call)) yield decodeResponse(message);
    } catch (error) {
      // If the server has ended the call with a status, that says more than the error of the closed stream.
      const hasEndedWithStatus = this.#call.destroyed && this.#headers["grpc-status"] !== undefined;
      if (!hasEndedWithStatus) throw this.#firstError ?? error;
    }
    throw this.#firstError ?? new Error(describeFailure(this.#headers));
  }
}

/**
 * Sends empty settings, which every server must acknowledge, and ends the session if the last ones are unanswered.
 * grpc-go permits only one PING in five minutes, and TCP's keep-alive does not run while data is unanswered.
 */
function sendHeartbeat(session: ClientHttp2Session): void {
  if (session.pendingSettingsAck) {
    session.destroy(new Error(`no answer within ${HEARTBEAT_MS} ms`));
  } else if (!session.destroyed) {
    session.settings({});
  }
}
