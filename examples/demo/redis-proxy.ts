// A proxy in front of a Redis that the demo must not kill. It cuts the connections of the demo or holds up their data.
// Other clients of the Redis are not affected.

import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Server, type Socket } from "node:net";
import { optionError, parseRedisUrl, redactUrl, withPath } from "tidegate/internal/options";
import type { FailingRedis } from "./failing-redis.ts";
import { DemoError } from "./terminal.ts";

/**
 * Starts a proxy in front of a Redis.
 * @throws TidegateError if the URL is invalid, DemoError if it is not that of a single server without TLS.
 */
export async function startRedisProxy(url: string): Promise<FailingRedis> {
  const { host, port, login, database } = parseTarget(url);
  const sockets = new Set<Socket>();
  let isFrozen = false;

  function accept(client: Socket) {
    const redis = connect(port, host);
    relay(client, redis);
    relay(redis, client);
  }

  function relay(from: Socket, to: Socket) {
    sockets.add(from);
    from.setNoDelay(true);
    // "close" follows every error.
    from.on("error", () => {});
    from.on("close", () => {
      sockets.delete(from);
      to.destroy();
    });
    from.pipe(to, { end: false });
    // A corked socket keeps its data until it is uncorked.
    if (isFrozen) from.cork();
  }

  let server = await listen(accept, 0);
  const proxyPort = (server.address() as AddressInfo).port;

  async function stopServer() {
    const closed = new Promise((resolve) => server.close(resolve));
    for (const socket of sockets) socket.destroy();
    await closed;
  }

  return {
    url: `redis://${login}127.0.0.1:${proxyPort}/${database}`,
    name: `${redactUrl(url)}, through a proxy on port ${proxyPort}`,
    states: { kill: "cut off", freeze: "stalled" },
    async kill() {
      await stopServer();
      return "All connections to Redis are closed, and new ones are refused. Redis itself keeps running.";
    },
    async revive() {
      server = await listen(accept, proxyPort);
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
      if (server.listening) await stopServer();
      return "The proxy is closed. Redis keeps running.";
    },
  };
}

async function listen(accept: (socket: Socket) => void, port: number): Promise<Server> {
  const server = createServer(accept).listen(port, "127.0.0.1");
  await once(server, "listening");
  return server;
}

/** Returns the server behind the proxy. `login` is the start of a URL's authority, such as "user:password@". */
function parseTarget(url: string) {
  if (url === "memory") throw optionError("--redis", "the URL of a Redis, or left out", url);

  const { kind, tls, nodes, username = "", password, database } = parseRedisOption(url);
  if (kind !== "single" || tls) {
    throw new DemoError(
      `--redis must be one server without TLS, such as redis://127.0.0.1:6379, got "` +
        `${redactUrl(url)}": the demo puts a proxy in front of it`,
    );
  }

  let credentials = encodeURIComponent(username);
  if (password !== undefined) credentials += `:${encodeURIComponent(password)}`;
  const login = credentials === "" ? "" : `${credentials}@`;
  return { ...nodes[0]!, login, database };
}

/** Like parseRedisUrl(), but its errors name the option. */
function parseRedisOption(url: string) {
  try {
    return parseRedisUrl(url);
  } catch (error) {
    throw withPath(error, ["--redis"]);
  }
}
