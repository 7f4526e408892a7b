// The requests that each application gets. README.md has the routes that answer them.

import { createHash, randomUUID } from "node:crypto";
import { once } from "node:events";
import { type IncomingMessage, request } from "node:http";
import { gunzipSync } from "node:zlib";
import { WebSocket } from "ws";
import type { Upstream } from "./upstream.ts";

/** Everything that a caller can see of a response. */
export interface Seen {
  readonly status: number;
  /** In lower case, sorted, each as "name: value". */
  readonly headers: readonly string[];
  /** Decoded; a hash if it is long. */
  readonly body: string;
  readonly isComplete: boolean;
  /** Statuses of interim responses, such as 100. */
  readonly interim: readonly number[];
}

interface Sent {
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
  { method, headers = {}, body, onChunk }: Sent = {},
): Promise<Seen> {
  const length = body === undefined ? {} : { "content-length": Buffer.byteLength(body) };
  const sent = request(url, {
    method,
    headers: { origin: ORIGIN, ...length, ...headers },
    agent: false,
  });
  const interim: number[] = [];
  sent.on("information", ({ statusCode }) => interim.push(statusCode));
  if (headers.expect) sent.once("continue", () => sent.end(body));
  else sent.end(body);

  const [response] = (await once(sent, "response")) as [IncomingMessage];
  const chunks: Buffer[] = [];
  // Some features break the connection on purpose. `isComplete` reports that.
  sent.on("error", () => {});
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

interface Feature {
  /** The status without a middleware, so that a broken application does not pass as equal. */
  readonly status: number | readonly number[];
  run(url: string, upstream: Upstream): Promise<Seen>;
}

const simple = (status: Feature["status"], path: string, sent?: Sent): Feature => ({
  status,
  run: (url) => send(url + path, sent),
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
  "text and cookies": simple(200, "/plain"),
  HEAD: simple(200, "/plain", { method: "HEAD" }),
  "route and context": simple(200, "/items/7?unit=m"),
  "no content": simple(204, "/empty"),
  redirect: simple(302, "/redirect"),
  JSON: simple(200, "/echo", { method: "POST", headers: JSON_TYPE, body: '{"tide":"high"}' }),
  "wrong JSON": simple([400, 422], "/echo", { method: "POST", headers: JSON_TYPE, body: "{" }),
  upload: simple(200, "/upload", FORM),
  "upload after 100 Continue": simple(200, "/upload", {
    ...FORM,
    headers: { ...FORM.headers, ...CONTINUE },
  }),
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
  proxied: simple(200, "/proxy/text"),
  "proxied and compressed": simple(200, "/proxy/gzip", { headers: GZIP }),
  "proxied stream": gated("/proxy/stream"),
  "proxied after 100 Continue": simple(200, "/proxy/count", {
    method: "POST",
    headers: { "content-type": "text/plain", ...CONTINUE },
    body: "tide",
  }),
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
      const seen = await send(`${url}/endless/${id}`, {
        onChunk: (response) => response.destroy(),
      });
      await upstream.arrived(`left/${id}`);
      return { ...seen, body: "" };
    },
  },
  "the caller leaves before the response": {
    status: 200,
    async run(url, upstream) {
      const id = randomUUID();
      const sent = request(`${url}/timeout/${id}`, { agent: false }).on("error", () => {});
      sent.end();
      await upstream.arrived(`gate/${id}`);
      sent.destroy();
      upstream.open(id);
      return send(`${url}/plain`);
    },
  },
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
      const headers = headersOf(response).filter(
        (line) => !line.startsWith("sec-websocket-accept"),
      );
      return { status: 101, headers, body: `${message} ${code}`, isComplete: true, interim: [] };
    },
  },
} satisfies Record<string, Feature>;

export type FeatureName = keyof typeof FEATURES;
