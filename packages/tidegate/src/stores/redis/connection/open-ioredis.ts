// Loads ioredis, and creates the client for a connection that Tidegate opens.

// Not by name: applications bundled by esbuild often declare `createRequire` themselves, at the top of the bundle.
import * as nodeModule from "node:module";
import type { ConnectionOptions } from "node:tls";
import type * as Ioredis from "ioredis";
import { invalid } from "../../../options/problem.ts";
import type { RedisUrl } from "../../../options/redis-url.ts";
import type { Random } from "../../../ports/random.ts";
import { isReadOnly, NO_MOCK } from "../faults.ts";
import { type Login, sentinelConnector, serverConnector } from "./connectors.ts";
import { READ_MS } from "./rotating-password.ts";

/** Time limit of one call, from request to reply, in milliseconds. */
export const CALL_TIMEOUT_MS = 1_000;
const CONNECT_TIMEOUT_MS = 2_000;
/** Short, to find a restarted Redis within a second. Jittered, so that not all nodes reconnect at once. */
const RECONNECT_MS_MIN = 50;
const RECONNECT_MS_MAX = 300;
/** Retries after TRYAGAIN and CLUSTERDOWN. The latter take 100 ms each, so they end within CALL_TIMEOUT_MS. */
const MAX_REDIRECTIONS = 8;
/** Short, so that all retries after TRYAGAIN end within the default timeout, and their error is the reason. */
const TRY_AGAIN_MS = 5;

/**
 * Loads ioredis, which the application must install.
 * @throws TidegateError INVALID_OPTION if that fails.
 */
export function loadIoredis(): typeof Ioredis {
  const ioredis = requireIoredis();
  // Early releases of version 5 do not export the class by name.
  return { ...ioredis, Redis: ioredis.default as unknown as typeof Ioredis.Redis };
}

function requireIoredis(): typeof Ioredis {
  try {
    return nodeModule.createRequire(import.meta.url)("ioredis");
  } catch (cause) {
    try {
      // An application bundled into one file has no packages beside it. A bundler such as esbuild replaces the call
      // below with its copy of ioredis; within `try`, it also accepts that ioredis is not installed. Without a bundler,
      // an ES module has no `require`. Nor has it one in webpack, so package.json gives that the CommonJS build.
      if (typeof require === "undefined") throw cause;
      return require("ioredis");
    } catch (error) {
      const [remark] = (error as Error).message.split("\n");
      const wrong = "needs the package ioredis: run `npm install ioredis`, or pass a client";
      throw invalid({ path: ["url"], wrong, remark }, "INVALID_OPTION", error);
    }
  }
}

/** Returns the delay before the next connection, after so many have failed. */
export function reconnectMs(failures: number, random: Random): number {
  const ceiling = Math.min(RECONNECT_MS_MIN * 2 ** Math.min(failures, 10), RECONNECT_MS_MAX);
  return Math.ceil(ceiling * (0.5 + 0.5 * random.next()));
}

/**
 * Creates a client. It reconnects by itself, and never repeats a command.
 * @param delayMs returns the time until the next attempt to connect.
 */
export function openIoredis(login: Login, delayMs: () => number) {
  const { address, tls } = login;
  const { Redis, Cluster, Command } = loadIoredis();
  if (Command?.prototype?.toWritable === undefined)
    throw invalid({ path: ["url"], wrong: "needs the real ioredis", remedy: NO_MOCK });
  // Version 4 does not pass a command its connection, so we could not close one that hangs.
  if (Command.prototype.toWritable.length === 0) {
    const remedy = "upgrade ioredis, or pass a client";
    throw invalid({ path: ["url"], wrong: "needs ioredis 5 or later", remedy });
  }
  const { username, family, database: db } = address;
  const password = (login.password ?? address.password) as string | undefined;
  const connector = address.kind === "sentinel" ? sentinelConnector : serverConnector;
  const shared = {
    username,
    password,
    family,
    ...((address.tls || login.password) && { Connector: connector(loadIoredis(), login) }),
    connectTimeout: CONNECT_TIMEOUT_MS,
    maxRetriesPerRequest: 0,
    // Without the permission for CLIENT SETINFO, Redis would log a rejected command for each connection.
    disableClientInfo: true,
    sentinelCommandTimeout: CALL_TIMEOUT_MS,
    autoResendUnfulfilledCommands: false,
    ...(address.tls ? { tls } : {}),
    disconnectTimeout: CALL_TIMEOUT_MS,
    // After a failover, the host name or the Sentinels lead to the new master. `true` only reconnects; 2 would also
    // send the call again. A server may also end a login when its token expires.
    reconnectOnError: (error: Error) =>
      isReadOnly(error) || (login.password !== undefined && error.message.startsWith("NOAUTH")),
  };
  if (address.kind !== "cluster") {
    return new Redis({
      ...shared,
      ...buildServerOptions(address, tls),
      db,
      retryStrategy: delayMs,
    });
  }
  return new Cluster([...address.nodes], {
    clusterRetryStrategy: delayMs,
    // The ready check asks a random node. If that node is down, ioredis closes its connections to all the others.
    enableReadyCheck: false,
    retryDelayOnTryAgain: TRY_AGAIN_MS,
    // It includes a new connection, with TLS and the login, and before that the wait for a password.
    slotsRefreshTimeout: CONNECT_TIMEOUT_MS + (login.password ? READ_MS : 0),
    retryDelayOnFailover: 0,
    maxRedirections: MAX_REDIRECTIONS,
    redisOptions: shared,
    // By default, ioredis connects to the first address of a name. TLS needs the names, because certificates contain
    // them, and `family` selects among all addresses of a name.
    ...(address.tls || family !== 0 ? { dnsLookup: keepName } : {}),
  });
}

/** Lets the process end although a client is connected, or waits to reconnect. ioredis has no option for that. */
export function unrefLink(link: Ioredis.Redis | Ioredis.Cluster): void {
  link.on("connect", () => Reflect.get(link, "stream")?.unref?.());
  link.on("reconnecting", () => Reflect.get(link, "reconnectTimeout")?.unref?.());
  link.on("+node", unrefLink);
}

function buildServerOptions(address: RedisUrl, tls: ConnectionOptions): object {
  const { kind, nodes, path, masterName: name } = address;
  // twemproxy closes the connection on HELLO and INFO.
  const plain = { protocol: 2, enableReadyCheck: false };
  if (kind === "socket") return { path, ...plain };
  if (kind === "single") return { ...nodes[0]!, ...plain };
  const { sentinelUsername, sentinelPassword } = address;
  const secure = address.tls ? { enableTLSForSentinelMode: true, sentinelTLS: tls } : {};
  return { sentinels: [...nodes], name, sentinelUsername, sentinelPassword, ...secure };
}

function keepName(name: string, callback: (error: null, address: string) => void): void {
  callback(null, name);
}
