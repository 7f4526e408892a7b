// Posts a batch to one endpoint: with node:http in Node and for Unix sockets, otherwise with fetch.

import { isConnectTimeout } from "tidegate/internal";
import { IS_NODE } from "tidegate/internal/platform";
import type { ClientSettings } from "../client-options.ts";

export interface BatchTransport {
  /** Sends JSON once. Rejects if no complete response arrives. */
  post(
    body: string,
    signal: AbortSignal,
  ): Promise<{ readonly status: number; readonly text: string }>;
  close(): void;
}

/** Idle connections end after 30 s, before the service closes them while a request is on its way. */
const AGENT = { keepAlive: true, maxSockets: 64, timeout: 30_000 };

export function createTransport(address: string, settings: ClientSettings): BatchTransport {
  const headers: Record<string, string> = { "content-type": "application/json" };
  if (settings.token !== undefined) headers.authorization = `Bearer ${settings.token}`;

  if (address.startsWith("unix:")) {
    const socketPath = address.slice("unix:".length);
    return nodeTransport("http://localhost/v1/batch", { headers, socketPath });
  }

  const url = `${address.replace(/\/$/, "")}/v1/batch`;
  if (IS_NODE && settings.fetch === undefined) return nodeTransport(url, { headers });
  return fetchTransport(url, headers, settings);
}

function fetchTransport(
  url: string,
  headers: Record<string, string>,
  settings: ClientSettings,
): BatchTransport {
  return {
    async post(body, signal) {
      const { fetch = globalThis.fetch } = settings;
      const response = await fetch(url, {
        method: "POST",
        headers,
        body,
        signal,
        redirect: "manual",
      });
      return { status: response.status, text: await response.text() };
    },
    close() {},
  };
}

function nodeTransport(url: string, options: import("node:http").RequestOptions): BatchTransport {
  // Not imported, so that bundles for other runtimes need no module of Node.
  const name = url.startsWith("https:") ? "https" : "http";
  const http = globalThis.process.getBuiltinModule(name);
  const agent = new http.Agent(AGENT);
  const target = globalThis.process.getBuiltinModule("url").urlToHttpOptions(new URL(url));
  const requestOptions = { ...target, ...options, method: "POST", agent };
  // Node can reset neither a TLS connection nor a Unix socket.
  const canReset = name === "http" && options.socketPath === undefined;

  return {
    post: (body, signal) =>
      new Promise((resolve, reject) => {
        signal.throwIfAborted();
        const request = http.request(requestOptions);
        signal.addEventListener("abort", () => {
          // After an ordinary close, the kernel would go on sending the batch, and it could run after newer calls.
          if (canReset && request.socket?.readyState === "open") request.socket.resetAndDestroy();
          const isConnected = request.socket?.connecting === false;
          request.destroy(isConnected ? signal.reason : neverConnected());
        });

        request.on("response", (response) => {
          let text = "";
          response.setEncoding("utf8").on("data", (part) => {
            text += part;
          });
          response.on("end", () => resolve({ status: response.statusCode!, text }));
          response.on("error", reject);
        });
        request.on("error", reject).end(body);
      }),
    close: () => agent.destroy(),
  };
}

/** An error by which isUnsent() recognises that a request has ended before it had a connection. */
function neverConnected(): Error {
  return Object.assign(new Error("no connection in time"), { syscall: "connect" });
}

/** Bun has a name of its own for ECONNREFUSED. */
const NO_CONNECTION = /^(ECONNREFUSED|ConnectionRefused|ENOENT|ENOTFOUND|EAI_AGAIN)$/;
const BAD_CERTIFICATE = /^(CERT_|ERR_TLS_CERT_|UNABLE_TO_(VERIFY|GET_ISSUER)_)|SELF_SIGNED_CERT/;

/** The fields of network errors that matter here. Each runtime sets only some. */
interface NetworkError {
  readonly code?: string;
  readonly syscall?: string;
  readonly cause?: NetworkError;
  /** If a name has several addresses, Node reports one error for each. */
  readonly errors?: readonly NetworkError[];
}

/** Returns the actual error behind one of post(). That of fetch says only "fetch failed". */
export function causeOf(error: unknown): NetworkError {
  const failure = error as NetworkError;
  // A custom fetch may reject with anything, even undefined.
  return failure?.cause ?? failure;
}

/** Whether an error of post() proves that the request was not sent. */
export function isUnsent(error: unknown): boolean {
  const outer = (error ?? {}) as NetworkError;
  const failure = causeOf(outer);
  const attempts = failure.errors?.length ? failure.errors : [failure];
  if (attempts.every((attempt) => attempt?.syscall === "connect")) return true;
  if (isConnectTimeout(failure)) return true;

  // Deno sets no code.
  if (String(outer.cause).includes("client error (Connect)")) return true;

  const code = outer.code ?? failure.code ?? "";
  return NO_CONNECTION.test(code) || BAD_CERTIFICATE.test(code);
}
