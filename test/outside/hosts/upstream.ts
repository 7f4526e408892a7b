// The server behind the applications of README.md. They proxy its answers, and it lets a test control their timing: an
// application that requests /gate/ID waits until the test calls `open(ID)`. A test can also wait for a request, such as
// /left/ID, by which an application reports that its caller has left.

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
  const eventNamed = (name: string) => {
    if (!events.has(name)) events.set(name, Promise.withResolvers());
    return events.get(name)!;
  };

  const server = createServer(async (request, response) => {
    const path = request.url!.slice(1);
    const [route, id] = path.split("/");
    eventNamed(path).resolve();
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
        await eventNamed(`open/${id}`).promise;
        return response.end("last\n");
      case "gate":
        await eventNamed(`open/${id}`).promise;
        return send(`${received.length}`);
      default:
        // /count needs the size of the body, and /left/ID any answer.
        return send(`${received.length}`);
    }
  });

  // Otherwise a proxy may send a request on a connection that is being closed.
  server.keepAliveTimeout = 0;
  await once(server.listen(0, "127.0.0.1"), "listening");
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    arrived: (name) => eventNamed(name).promise,
    open: (id) => eventNamed(`open/${id}`).resolve(),
    stop: () => server.close().closeAllConnections(),
  };
}
