// Loads ioredis, and creates the client for a connection that Tidegate opens.

// A named import of `createRequire` would clash with the one that many bundles of esbuild declare at their top.
import * as nodeModule from "node:module";
import type { ConnectionOptions } from "node:tls";
import type * as Ioredis from "ioredis";
import { invalid } from "../../../options/problem.ts";
import type { RedisUrl } from "../../../options/redis-url.ts";
import { messageOf } from "../../../platform/message-of.ts";
import { isReadOnly, NO_MOCK } from "../faults.ts";
import { CALL_TIMEOUT_MS } from "../timeouts.ts";
import * as bundledIoredis from "./bundled-ioredis.cjs";
import { type Login, sentinelConnector, serverConnector } from "./connectors.ts";
import { PASSWORD_TIMEOUT_MS } from "./rotating-password.ts";

const CONNECT_TIMEOUT_MS = 2_000;
/** Retries after TRYAGAIN and CLUSTERDOWN. The latter take 100 ms each, so they end within CALL_TIMEOUT_MS. */
const MAX_REDIRECTIONS = 8;
/** Short, so that all retries after TRYAGAIN end within a timeout of 50 ms, and their error is the reason. */
const TRY_AGAIN_MS = 5;

/**
 * Creates a client. It reconnects by itself, and never repeats a command.
 * @param nextDelayMs returns the time until the next attempt to connect.
 */
export function openIoredis(
  login: Login,
  nextDelayMs: () => number,
): Ioredis.Redis | Ioredis.Cluster {
  const { address, tls } = login;
  const { Redis, Cluster, Command } = loadIoredis();
  requireUsableVersion(Command);
  const socketOptions = buildSocketOptions(login);

  if (address.kind !== "cluster") {
    return new Redis({
      ...socketOptions,
      ...buildServerOptions(address, tls),
      db: address.database,
      retryStrategy: nextDelayMs,
    });
  }

  return new Cluster([...address.nodes], {
    clusterRetryStrategy: nextDelayMs,
    // The ready check asks a random node. If that node is down, ioredis closes its connections to all the others.
    enableReadyCheck: false,
    retryDelayOnTryAgain: TRY_AGAIN_MS,
    // A refresh includes a new connection, with TLS and the login, and before that the wait for a password.
    slotsRefreshTimeout: CONNECT_TIMEOUT_MS + (login.password ? PASSWORD_TIMEOUT_MS : 0),
    // With a delay above 0, ioredis would repeat a call whose connection has closed.
    retryDelayOnFailover: 0,
    maxRedirections: MAX_REDIRECTIONS,
    redisOptions: socketOptions,
    // By default, ioredis connects to the first address of a name. TLS needs the names, because certificates contain
    // them, and `family` selects among all addresses of a name.
    ...(address.tls || address.family !== 0 ? { dnsLookup: keepName } : {}),
  });
}

/** @throws TidegateError INVALID_OPTION for a mock of ioredis, and for its version 4. */
function requireUsableVersion(Command: typeof Ioredis.Command | undefined): void {
  const toWritable = Command?.prototype?.toWritable;
  if (toWritable === undefined) {
    throw invalid({ path: ["url"], wrong: "needs the real ioredis", remedy: NO_MOCK });
  }
  // Since version 5, toWritable() has the socket as its parameter. We need that to close a connection that hangs.
  const isVersion4 = toWritable.length === 0;
  if (isVersion4) {
    const remedy = "upgrade ioredis, or pass a client";
    throw invalid({ path: ["url"], wrong: "needs ioredis 5 or later", remedy });
  }
}

/** Returns the options of each connection, whether it leads to a single server or to a node of a Cluster. */
function buildSocketOptions(login: Login) {
  const { address, tls } = login;
  const needsConnector = address.tls || login.password !== undefined;
  const createConnector = address.kind === "sentinel" ? sentinelConnector : serverConnector;

  return {
    username: address.username,
    // `login.password` is a RotatingPassword. ioredis expects a string, but only calls its toString() at each login.
    password: (login.password ?? address.password) as string | undefined,
    family: address.family,
    ...(needsConnector && { Connector: createConnector(loadIoredis(), login) }),
    ...(address.tls && { tls }),

    connectTimeout: CONNECT_TIMEOUT_MS,
    sentinelCommandTimeout: CALL_TIMEOUT_MS,
    disconnectTimeout: CALL_TIMEOUT_MS,
    // A call whose connection is lost must fail, because Redis may have executed it.
    maxRetriesPerRequest: 0,
    autoResendUnfulfilledCommands: false,
    // Without the permission for CLIENT SETINFO, Redis would log a rejected command for each connection.
    disableClientInfo: true,

    // Returning true only reconnects. The value 2 would also send the call again.
    reconnectOnError({ message }: Error): boolean {
      // A server may end a login when its token expires.
      const isLoggedOut = login.password !== undefined && message.startsWith("NOAUTH");
      // After a failover, the host name or the Sentinels lead to the new primary.
      return isReadOnly(message) || isLoggedOut;
    },
  };
}

/** Returns the options by which ioredis finds a single server: by its path, by its host, or through Sentinels. */
function buildServerOptions(address: RedisUrl, tls: ConnectionOptions): object {
  const { kind, nodes, path, masterName: name } = address;

  // twemproxy closes the connection on HELLO and INFO.
  const withoutHelloAndInfo = { protocol: 2, enableReadyCheck: false };
  if (kind === "socket") return { path, ...withoutHelloAndInfo };
  if (kind === "single") return { ...nodes[0], ...withoutHelloAndInfo };

  const { sentinelUsername, sentinelPassword } = address;
  const secure = address.tls ? { enableTLSForSentinelMode: true, sentinelTLS: tls } : {};
  return { sentinels: [...nodes], name, sentinelUsername, sentinelPassword, ...secure };
}

/** A DNS lookup that returns the name itself, so that the socket resolves it later. */
function keepName(name: string, callback: (error: null, address: string) => void): void {
  callback(null, name);
}

/** Lets the process end although a client is connected, or waits to reconnect. ioredis has no option for that. */
export function unrefClient(client: Ioredis.Redis | Ioredis.Cluster): void {
  client.on("connect", () => Reflect.get(client, "stream")?.unref?.());
  client.on("reconnecting", () => Reflect.get(client, "reconnectTimeout")?.unref?.());
  client.on("+node", unrefClient);
}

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
    return requireBundledIoredis(cause);
  }
}

/**
 * An application that is bundled into one file has no packages beside it, but its bundle may contain ioredis.
 * @param cause why ioredis was not found among the packages.
 */
function requireBundledIoredis(cause: unknown): typeof Ioredis {
  const { ioredis, error = cause } = bundledIoredis.tryRequire?.() ?? {};
  // If ioredis is not installed, Vite puts an empty module in its place.
  if (ioredis?.Command !== undefined) return ioredis;

  const wrong = "needs the package ioredis, which could not be loaded";
  const [remark] = messageOf(error).split("\n");
  const remedy =
    "run `npm install ioredis` and build again, deploy it beside your bundle, or pass a client";
  throw invalid({ path: ["url"], wrong, remark, remedy }, "INVALID_OPTION", error);
}
