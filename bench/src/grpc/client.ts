// A gRPC client on node:http2, for the two jobs that h2load and ghz cannot do. h2load neither reads an answer nor
// varies its message, and ghz is too slow to keep a service busy.

import { type ClientHttp2Session, connect, constants, type IncomingHttpHeaders } from "node:http2";
import { framed, PREFIX_BYTES } from "./messages.ts";

/** One method of a service on the loopback. */
export interface GrpcMethod {
  readonly port: number;
  readonly path: string;
  readonly token?: string | undefined;
}

/** Returns the headers of a call, without the pseudo-headers. */
export function headersOf({ token }: GrpcMethod): Record<string, string> {
  const headers = { "content-type": "application/grpc", te: "trailers" };
  return token === undefined ? headers : { ...headers, authorization: `Bearer ${token}` };
}

/** Calls one unary method over one connection, and connects again if the server closes it. */
export class GrpcClient {
  readonly #method: GrpcMethod;
  #session: ClientHttp2Session | undefined;

  constructor(method: GrpcMethod) {
    this.#method = method;
  }

  /** Resolves to the response message. Rejects unless the call's status is OK. */
  call(message: Buffer): Promise<Buffer> {
    const { path } = this.#method;
    const headers = { ":method": "POST", ":path": path, ...headersOf(this.#method) };
    const stream = this.#connect().request(headers);
    stream.end(framed(message));

    const chunks: Buffer[] = [];
    const fields: IncomingHttpHeaders = {};
    let cause: unknown;
    // The status is in the trailers, or in the headers of a response without a message.
    stream.on("response", (received) => Object.assign(fields, received));
    stream.on("trailers", (received) => Object.assign(fields, received));
    stream.on("data", (chunk: Buffer) => chunks.push(chunk));
    stream.on("error", (error) => {
      cause = error;
    });

    return new Promise((resolve, reject) => {
      stream.on("close", () => {
        if (fields["grpc-status"] === "0") {
          resolve(Buffer.concat(chunks).subarray(PREFIX_BYTES));
        } else if (stream.rstCode === constants.NGHTTP2_REFUSED_STREAM) {
          // The call crossed the server's GOAWAY, and was not served.
          resolve(this.call(message));
        } else {
          reject(new Error(`${path} failed: ${JSON.stringify(fields)}`, { cause }));
        }
      });
    });
  }

  close(): void {
    this.#session?.close();
  }

  #connect(): ClientHttp2Session {
    if (this.#session === undefined || this.#session.closed || this.#session.destroyed) {
      this.#session = connect(`http://127.0.0.1:${this.#method.port}`);
      // The calls in flight report the error. Without any, it only means that the server was stopped.
      this.#session.on("error", () => {});
    }
    return this.#session;
  }
}
