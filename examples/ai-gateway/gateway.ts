// A streaming proxy with budgets for each user and each organisation.

import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import { pipeline } from "node:stream/promises";
import { calendarWindow, concurrency, type Limiter, tokenBucket } from "tidegate";
import { limitFetch } from "tidegate/ai";
import { MAXIMUMS, problemOf } from "./requests.ts";

export const policies = {
  user: {
    limits: [
      tokenBucket({ name: "calls", capacity: 60, refill: "60/m" }),
      tokenBucket({ name: "tokens", unit: "tokens", capacity: 20_000, refill: "20000/m" }),
      concurrency({ name: "streams", limit: 4, ttl: "30s" }),
    ],
  },
  org: {
    limits: [
      calendarWindow({ name: "money", unit: "microdollars", limit: 50_000_000, per: "month" }),
    ],
  },
  provider: {
    limits: [
      tokenBucket({ name: "provider", unit: "tokens", capacity: 500_000, refill: "500000/m" }),
    ],
  },
};

/** Dollars for a million tokens. Other models are refused. */
export const prices = {
  small: { input: 1, cacheRead: 0.1, output: 5 },
  large: { input: 5, cacheRead: 0.5, output: 25 },
};

/** A real gateway finds its callers in a database, by a hash of their key. */
const CALLERS = new Map([
  ["key-of-ada", { user: "ada", org: "acme" }],
  ["key-of-bob", { user: "bob", org: "acme" }],
]);
const MAX_BODY_BYTES = 8_000_000;
const PASSED_BACK = ["content-type", "retry-after", "retry-after-ms", "x-should-retry"];

export function createGateway(limiter: Limiter, upstream: string): Server {
  async function forward(request: IncomingMessage, response: ServerResponse) {
    const { authorization = "", "x-api-key": key = authorization.replace(/^Bearer /, "") } =
      request.headers;
    const caller = CALLERS.get(String(key));
    const path = request.url!.split("?")[0]!;
    if (caller === undefined) return refuse(response, 401, "The API key is unknown.");
    if (request.method !== "POST" || !MAXIMUMS.has(path))
      return refuse(response, 404, "There is no such API.");
    const text = await readBody(request);
    if (text === undefined) return refuse(response, 413, "The request is too large.");
    const body = await new Response(text).json().catch(() => undefined);
    const problem = problemOf(path, body);
    if (problem !== undefined) return refuse(response, 400, problem);

    const limitedFetch = limitFetch({
      limiter,
      budgets: [
        { policy: "user", key: caller.user },
        { policy: "org", key: caller.org },
      ],
      provider: { policy: "provider", key: "main" },
      prices,
    });
    const left = new AbortController();
    response.on("close", () => left.abort());
    // For a real provider, add your own API key here, and for Anthropic the header anthropic-version.
    const headers = { "content-type": "application/json" };
    const answer = await limitedFetch(upstream + path, {
      method: "POST",
      headers,
      // Written anew, so that the provider reads the same value of a field that was sent twice.
      body: JSON.stringify(body),
      signal: left.signal,
    });
    response.writeHead(
      answer.status,
      [...answer.headers].filter(([name]) => PASSED_BACK.includes(name)).flat(),
    );
    await pipeline(answer.body ?? [], response);
  }

  return createServer((request, response) =>
    forward(request, response).catch(() => {
      if (response.headersSent) response.destroy();
      else refuse(response, 502, "The provider did not answer.");
    }),
  );
}

async function readBody(request: IncomingMessage): Promise<string | undefined> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of request) {
    bytes += chunk.length;
    if (bytes <= MAX_BODY_BYTES) chunks.push(chunk);
  }
  return bytes > MAX_BODY_BYTES ? undefined : Buffer.concat(chunks).toString();
}

function refuse(response: ServerResponse, status: number, message: string): void {
  response.writeHead(status, { "content-type": "application/json" });
  response.end(JSON.stringify({ type: "error", error: { type: "gateway_error", message } }));
}
