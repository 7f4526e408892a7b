// The REST protocol of Upstash in front of a real Redis, for single commands.

import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { json } from "node:stream/consumers";
import type { RedisServer } from "./redis-server.ts";

export const TOKEN = "the-token";

export async function startRestFront({ client }: RedisServer, token = TOKEN) {
  const server = createServer(async (request, response) => {
    try {
      const [command, ...args] = (await json(request)) as string[];
      if (request.headers.authorization !== `Bearer ${token}`) {
        throw new Error("WRONGPASS invalid token");
      }
      if (request.url !== "/") throw new Error("ERR this server has no pipelines");

      const reply = await client.call(command!, args.map(removeUpstashFlag));
      const isBase64 = request.headers["upstash-encoding"] === "base64";
      response.end(JSON.stringify({ result: isBase64 ? inBase64(reply) : reply }));
    } catch (error) {
      response.writeHead(400).end(JSON.stringify({ error: (error as Error).message }));
    }
  });

  // A client may otherwise reuse a connection just as it closes.
  server.keepAliveTimeout = 0;
  await once(server.listen({ port: 0, host: "127.0.0.1", backlog: 4_096 }), "listening");
  return {
    port: (server.address() as AddressInfo).port,
    stop: () => server.close().closeAllConnections(),
  };
}

/** The scripts of @upstash/ratelimit have a flag that only the Redis of Upstash accepts. */
function removeUpstashFlag(arg: unknown): string {
  return String(arg).replace("#!lua flags=allow-key-locking", "");
}

function inBase64(reply: unknown): unknown {
  if (Array.isArray(reply)) return reply.map(inBase64);
  return typeof reply === "string" ? Buffer.from(reply).toString("base64") : reply;
}
