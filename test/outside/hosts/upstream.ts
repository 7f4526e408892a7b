// The server behind the applications. They proxy its answers, wait at its gates, and send it notes.

import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { buffer } from "node:stream/consumers";
import { gzipSync } from "node:zlib";

/** Long enough that each framework compresses it. */
export const TEXT = "the tide is high\n".repeat(4_000);

export interface Upstream {
  readonly url: string;
  /** Resolves when `GET /NAME` has arrived, such as "gate/7" or "left/7". */
  arrived(name: string): Promise<void>;
  /** Lets `GET /gate/ID` and `GET /stream/ID` end. */
  open(id: string): void;
  stop(): void;
}

export async function startUpstream(): Promise<Upstream> {
  // Each event is created by whoever names it first, so it may happen before or after someone waits for it.
  const events = new Map<string, PromiseWithResolvers<void>>();
  const event = (name: string) => {
    if (!events.has(name)) events.set(name, Promise.withResolvers());
    return events.get(name)!;
  };

  const server = createServer(async (request, response) => {
    const path = request.url!.slice(1);
    const [route, id] = path.split("/");
    event(path).resolve();
    const received = await buffer(request);
    const send = (body: string | Buffer, headers = {}) => {
      const length = Buffer.byteLength(body);
      response.writeHead(200, {
        "content-type": "text/plain",
        "content-length": length,
        ...headers,
      });
      response.end(body);
    };

    switch (route) {
      case "text":
        return send(TEXT, { etag: '"tide"', "set-cookie": ["a=1", "b=2"] });
      case "gzip":
        return send(gzipSync(TEXT), { "content-encoding": "gzip" });
      case "stream":
        response.writeHead(200, { "content-type": "text/event-stream" }).write("first\n");
        await event(`open/${id}`).promise;
        return response.end("last\n");
      case "gate":
        await event(`open/${id}`).promise;
        return send(`${received.length}`);
      default:
        return send(`${received.length}`);
    }
  });

  // Otherwise a proxy may send a request on a connection that is being closed.
  server.keepAliveTimeout = 0;
  await once(server.listen(0, "127.0.0.1"), "listening");
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    arrived: (name) => event(name).promise,
    open: (id) => event(`open/${id}`).resolve(),
    stop: () => server.close().closeAllConnections(),
  };
}
