import { once } from "node:events";
import { createServer } from "node:net";

/** The system may offer a port again before its first user has opened it. */
const returned = new Set<number>();

/** Returns a TCP port of the loopback that was free a moment ago, and that this process has not returned before. */
export async function freePort(): Promise<number> {
  const server = createServer();
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  const address = server.address();
  server.close();
  await once(server, "close");
  if (address === null || typeof address === "string") throw new Error("no port");
  if (returned.has(address.port)) return freePort();
  returned.add(address.port);
  return address.port;
}
