// A TCP proxy that makes a Redis on this machine seem far away.

import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";

/** Returns the URL of a proxy that delays all data. */
export async function startSlowProxy(url: string, roundTripMs: number): Promise<string> {
  const forward = (from: Socket, to: Socket) =>
    from
      .on("data", (data) => setTimeout(() => to.write(data), roundTripMs / 2))
      .on("close", () => to.destroy())
      .on("error", () => {});

  const proxy = createServer((node) => {
    const server = connect(Number(new URL(url).port), "127.0.0.1");
    forward(node, server);
    forward(server, node);
  }).listen(0, "127.0.0.1");
  await once(proxy, "listening");
  return `redis://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
}
