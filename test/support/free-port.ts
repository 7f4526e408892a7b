// Ports for servers that cannot listen on port 0. Seconds may pass until a server opens its port, so no other test may
// get it meanwhile. The system would hand it out again at once.

import { createSocket } from "node:dgram";
import { once } from "node:events";
import { createServer } from "node:net";

/** Below the ports that systems give to connections and to listeners on port 0. */
const FIRST = 12_000;
const COUNT = 10_000;

/** Processes start at different places, so that they seldom try the same ports. */
let next = (process.pid * 97) % COUNT;

/** Returns a free TCP port of the loopback. No other call returns it while this process runs, in any process. */
export async function freePort(): Promise<number> {
  for (let tries = 0; tries < COUNT; tries += 1) {
    const port = FIRST + (next % COUNT);
    next += 1;
    if ((await claim(port)) && (await isFree(port))) return port;
  }
  throw new Error(`no port from ${FIRST} to ${FIRST + COUNT - 1} is free`);
}

/**
 * Locks a port against other test processes. The lock is a UDP socket in the range above, because the system releases
 * it with its process.
 */
async function claim(port: number): Promise<boolean> {
  const lock = createSocket("udp4").unref();
  try {
    await once(lock.bind(port + COUNT, "127.0.0.1"), "listening");
    return true;
  } catch {
    lock.close();
    return false;
  }
}

async function isFree(port: number): Promise<boolean> {
  const server = createServer();
  try {
    await once(server.listen(port, "127.0.0.1"), "listening");
  } catch {
    return false;
  }
  await once(server.close(), "close");
  return true;
}
