// A feature is a kind of request that a middleware could disturb, such as an upload or a stream. compare.ts sends each
// one to each application; README.md has the routes that answer them. A slow route waits at a gate of upstream.ts
// until the feature opens it.

import { createHash, randomUUID } from "node:crypto";
import { once } from "node:events";
import { type IncomingMessage, request } from "node:http";
import { gunzipSync } from "node:zlib";
import { WebSocket } from "ws";
import type { Upstream } from "./upstream.ts";

/** Everything that a caller can see of a response. */
export interface ObservedResponse {
  readonly status: number;
  /** In lower case, sorted, each as "name: value". */
  readonly headers: readonly string[];
  /** Decoded; a hash if it is long. */
  readonly body: string;
  readonly isComplete: boolean;
  /** Statuses of interim responses, such as 100. */
  readonly interim: readonly number[];
}

interface RequestOptions {
  readonly method?: string;
  readonly headers?: Record<string, string>;
  readonly body?: string | Buffer;
  /** Called at the first chunk of the response. */
  readonly onChunk?: (response: IncomingMessage) => void;
}

export const ORIGIN = "http://localhost";

/** In `rawHeaders`, names and values alternate. */
const headersOf = ({ rawHeaders }: IncomingMessage) =>
  rawHeaders
    .flatMap((name, index) => (index % 2 ? [] : `${name.toLowerCase()}: ${rawHeaders[index + 1]}`))
    .sort();

/** Sends a request on a connection of its own, and waits until the response has ended or is broken. */
export async function send(
  url: string,
  { method, headers = {}, body, onChunk }: RequestOptions = {},
): Promise<ObservedResponse> {
  const length = body === undefined ? {} : { "content-length": Buffer.byteLength(body) };
  const outgoing = request(url, {
    method,
    headers: { origin: ORIGIN, ...length, ...headers },
    agent: false,
  });
  const interim: number[] = [];
  outgoing.on("information", ({ statusCode }) => interim.push(statusCode));
  if (headers.expect) outgoing.once("continue", () => outgoing.end(body));
  else outgoing.end(body);

  const [response] = (await once(outgoing, "response")) as [IncomingMessage];
  const chunks: Buffer[] = [];
  // Some features break the connection on purpose. `isComplete` reports that.
  outgoing.on("error", () => {});
  response.on("data", (chunk) => {
    chunks.push(chunk);
    if (chunks.length === 1) onChunk?.(response);
  });
  await new Promise((resolve) => response.on("error", () => {}).on("close", resolve));

  const isGzip = response.headers["content-encoding"] === "gzip" && chunks.length > 0;
  const bytes = isGzip ? gunzipSync(Buffer.concat(chunks)) : Buffer.concat(chunks);
  return {
    status: response.statusCode!,
    headers: headersOf(response),
    body: bytes.length > 200 ? createHash("sha256").update(bytes).digest("hex") : String(bytes),
    isComplete: response.complete,
    interim,
  };
}

const JSON_TYPE = { "content-type": "application/json" };
const GZIP = { "accept-encoding": "gzip" };
const CONTINUE = { expect: "100-continue" };
/** Above the size from which Go, Django, Flask and Starlette write an upload to a file. */
const FILE = Buffer.alloc(3_000_000, "tide");
const FORM = {
  method: "POST",
  headers: { "content-type": "multipart/form-data; boundary=edge" },
  body: Buffer.concat([
    Buffer.from('--edge\r\nContent-Disposition: form-data; name="file"; filename="a.bin"\r\n\r\n'),
    FILE,
    Buffer.from("\r\n--edge--\r\n"),
  ]),
};

export interface Feature {
  /** The status without a middleware, so that a broken application does not pass as equal. */
  readonly status: number | readonly number[];
  run(url: string, upstream: Upstream): Promise<ObservedResponse>;
}

const simple = (status: Feature["status"], path: string, options?: RequestOptions): Feature => ({
  status,
  run: (url) => send(url + path, options),
});

/** The last chunk is sent only when the first has arrived, so a stream that is buffered never ends. */
const gated = (route: string): Feature => ({
  status: 200,
  run(url, upstream) {
    const id = randomUUID();
    return send(`${url}${route}/${id}`, { onChunk: () => upstream.open(id) });
  },
});

export const FEATURES = {
  // Plain responses.
  "text and cookies": simple(200, "/plain"),
  HEAD: simple(200, "/plain", { method: "HEAD" }),
  "route and context": simple(200, "/items/7?unit=m"),
  "no content": simple(204, "/empty"),
  redirect: simple(302, "/redirect"),

  // Requests with a body.
  JSON: simple(200, "/echo", { method: "POST", headers: JSON_TYPE, body: '{"tide":"high"}' }),
  "wrong JSON": simple([400, 422], "/echo", { method: "POST", headers: JSON_TYPE, body: "{" }),
  upload: simple(200, "/upload", FORM),
  "upload after 100 Continue": simple(200, "/upload", {
    ...FORM,
    headers: { ...FORM.headers, ...CONTINUE },
  }),

  // Streams, and what other middleware does: CORS and compression.
  stream: gated("/stream"),
  "broken stream": gated("/broken"),
  preflight: simple([200, 204], "/echo", {
    method: "OPTIONS",
    headers: {
      "access-control-request-method": "POST",
      "access-control-request-headers": "content-type",
    },
  }),
  compressed: simple(200, "/long", { headers: GZIP }),
  "compressed by the handler": simple(200, "/gzip", { headers: GZIP }),

  // Answers of the upstream, which the application passes on.
  proxied: simple(200, "/proxy/text"),
  "proxied and compressed": simple(200, "/proxy/gzip", { headers: GZIP }),
  "proxied stream": gated("/proxy/stream"),
  "proxied after 100 Continue": simple(200, "/proxy/count", {
    method: "POST",
    headers: { "content-type": "text/plain", ...CONTINUE },
    body: "tide",
  }),

  // Failures, and callers that give up.
  error: simple(500, "/error"),
  "unknown route": simple(404, "/missing"),
  timeout: {
    status: [503, 504],
    async run(url, upstream) {
      const id = randomUUID();
      return send(`${url}/timeout/${id}`).finally(() => upstream.open(id));
    },
  },
  "the caller leaves": {
    status: 200,
    async run(url, upstream) {
      const id = randomUUID();
      const response = await send(`${url}/endless/${id}`, {
        onChunk: (incoming) => incoming.destroy(),
      });
      await upstream.arrived(`left/${id}`);
      // How much of the body had arrived is a matter of chance.
      return { ...response, body: "" };
    },
  },
  "the caller leaves before the response": {
    status: 200,
    async run(url, upstream) {
      const id = randomUUID();
      const outgoing = request(`${url}/timeout/${id}`, { agent: false }).on("error", () => {});
      outgoing.end();
      await upstream.arrived(`gate/${id}`);
      outgoing.destroy();
      upstream.open(id);
      return send(`${url}/plain`);
    },
  },

  // Another protocol.
  WebSocket: {
    status: 101,
    async run(url) {
      const socket = new WebSocket(`${url.replace("http", "ws")}/socket`, { origin: ORIGIN });
      socket.on("open", () => socket.send("tide"));
      const [[response], [message]] = await Promise.all([
        once(socket, "upgrade"),
        once(socket, "message"),
      ]);
      socket.close(1000);
      const [code] = await once(socket, "close");
      // This header depends on a random key of the client.
      const headers = headersOf(response).filter(
        (line) => !line.startsWith("sec-websocket-accept"),
      );
      return { status: 101, headers, body: `${message} ${code}`, isComplete: true, interim: [] };
    },
  },
} satisfies Record<string, Feature>;

export type FeatureName = keyof typeof FEATURES;
