// A proxy in front of a Redis that the demo must not kill. It cuts the connections of the demo or holds up their data.
// Other clients of the Redis are not affected.

import { createServer, connect as openSocket, type Server, type Socket } from "node:net";
import { optionError, parseRedisUrl, redactUrl, withPath } from "tidegate/internal/options";
import type { FailingRedis } from "./failing-redis.ts";
import { DemoError } from "./terminal.ts";

/**
 * Starts a proxy in front of a Redis.
 * @throws TidegateError if the address is wrong, DemoError if it is not that of a single server without TLS.
 */
export async function cutConnectionsTo(url: string): Promise<FailingRedis> {
  const { host, port, login, database } = readUrl(url);
  const sockets = new Set<Socket>();
  let isFrozen = false;
  const accept = (near: Socket) => {
    const far = openSocket(port, host);
    for (const [from, to] of [
      [near, far],
      [far, near],
    ] as const) {
      sockets.add(from);
      from.setNoDelay(true);
      from.on("error", () => {});
      from.on("close", () => {
        sockets.delete(from);
        to.destroy();
      });
      from.pipe(to, { end: false });
      // A corked socket keeps its data until it is uncorked.
      if (isFrozen) from.cork();
    }
  };
  let server = await listen(accept, 0);
  const address = server.address() as { port: number };
  const kill = async () => {
    const closed = new Promise((resolve) => server.close(resolve));
    for (const socket of sockets) socket.destroy();
    await closed;
  };
  return {
    url: `redis://${login}127.0.0.1:${address.port}/${database}`,
    name: `${redactUrl(url)}, through a proxy on port ${address.port}`,
    states: { kill: "cut off", freeze: "stalled" },
    async kill() {
      await kill();
      return "All connections to Redis are closed, and new ones are refused. Redis itself keeps running.";
    },
    async revive() {
      server = await listen(accept, address.port);
      return "Redis accepts connections again. Its counts are intact.";
    },
    freeze() {
      isFrozen = true;
      for (const socket of sockets) socket.cork();
      return "The proxy stops forwarding data. The connections stay open.";
    },
    thaw() {
      isFrozen = false;
      for (const socket of sockets) socket.uncork();
      return "The proxy forwards data again, starting with the delayed calls.";
    },
    async close() {
      if (server.listening) await kill();
      return "The proxy is closed. Redis keeps running.";
    },
  };
}

function listen(accept: (socket: Socket) => void, port: number): Promise<Server> {
  return new Promise((resolve, reject) => {
    const server = createServer(accept);
    server.once("error", reject);
    server.listen(port, "127.0.0.1", () => resolve(server));
  });
}

function readUrl(url: string) {
  if (url === "memory") throw optionError("--redis", "the URL of a Redis, or left out", url);
  const { kind, tls, nodes, username = "", password, database } = parseUrl(url);
  if (kind !== "single" || tls) {
    throw new DemoError(
      `--redis must be one server without TLS, such as redis://127.0.0.1:6379, got "` +
        `${redactUrl(url)}": the demo puts a proxy in front of it`,
    );
  }
  const secret = password === undefined ? "" : `:${encodeURIComponent(password)}`;
  const login = username + secret === "" ? "" : `${encodeURIComponent(username)}${secret}@`;
  return { ...nodes[0]!, login, database };
}

function parseUrl(url: string) {
  try {
    return parseRedisUrl(url);
  } catch (error) {
    throw withPath(error, ["--redis"]);
  }
}
