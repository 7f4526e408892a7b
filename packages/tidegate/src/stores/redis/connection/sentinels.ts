// Follows the failovers that Sentinels announce. After SENTINEL FAILOVER, the old primary accepts writes for ten more
// seconds, and then drops them. So the client must leave it at once. Only for connections that Tidegate opens.
//
// ioredis has the option `failoverDetector` for this. But that prints every error of its connections, and tries a lost
// Sentinel again only after a minute.

import type { Redis, RedisOptions } from "ioredis";
import type { Warning } from "../../../ports/telemetry.ts";
import { BACKGROUND, type Timer } from "../../../ports/timer.ts";
import { type Login, tlsFor } from "./connectors.ts";
import { loadIoredis, unrefClient } from "./open-ioredis.ts";

/** Delay before a lost Sentinel is tried again. */
const RECONNECT_MS = 1_000;
/** The interval of pings, and the timeout of each. */
const HEARTBEAT_MS = 15_000;

/**
 * Reconnects `client` when a Sentinel names another primary, and warns of each change.
 * @returns a function that closes the connections to the Sentinels.
 */
export function followSentinels(
  client: Redis,
  login: Login,
  timer: Timer,
  warn: (warning: Warning) => void,
): () => void {
  /** The address to which `client` last connected. */
  let primary: string | undefined;

  client.on("ready", () => {
    const before = primary;
    primary = `${client.stream.remoteAddress}:${client.stream.remotePort}`;
    if (before !== undefined && before !== primary) warn(failoverWarning(before, primary));
  });

  const onSwitch = (_channel: string, announcement: string) => {
    const [name, _oldHost, _oldPort, host, port] = announcement.split(" ");
    const isConnected = client.status === "ready" || client.status === "connect";
    const hasOurPrimaryMoved = name === login.address.masterName && primary !== `${host}:${port}`;
    if (hasOurPrimaryMoved && isConnected) {
      // With `true`, ioredis reconnects, and asks the Sentinels for the primary again.
      client.disconnect(true);
    }
  };
  const onSubscribeError = (error: Error) => {
    if (error.message.startsWith("NOPERM")) warn(noPermissionWarning(error));
  };

  const sentinels = login.address.nodes.map((node) => {
    const sentinel = connectToSentinel(node, login);
    sentinel.on("message", onSwitch);
    sentinel.on("ready", () => sentinel.subscribe("+switch-master").catch(onSubscribeError));
    return sentinel;
  });
  const stopHeartbeats = sendHeartbeats(sentinels, timer, () => warn(ALL_SILENT));

  return () => {
    stopHeartbeats();
    for (const sentinel of sentinels) sentinel.disconnect();
  };
}

function connectToSentinel(node: { host: string; port: number }, login: Login): Redis {
  const { address } = login;
  const options = {
    username: address.sentinelUsername,
    password: address.sentinelPassword,
    family: address.family,
    enableReadyCheck: false,
    disableClientInfo: true,
    autoResubscribe: false,
    disconnectTimeout: 0,
    retryStrategy: () => RECONNECT_MS,
  } satisfies RedisOptions;
  const tls = address.tls ? tlsFor(node.host, login) : undefined;

  const { Redis } = loadIoredis();
  const sentinel = new Redis({ ...options, ...node, tls });
  unrefClient(sentinel);
  // Without a listener, ioredis prints each error. The heartbeats report it if all Sentinels are lost.
  sentinel.on("error", () => undefined);
  return sentinel;
}

/**
 * Pings each Sentinel, and replaces a connection whose last ping is unanswered. TCP's keep-alive cannot do that,
 * because it does not run while data is unanswered. Calls `onSilence` each time the last Sentinel stops answering.
 */
function sendHeartbeats(sentinels: Redis[], timer: Timer, onSilence: () => void): () => void {
  const unanswered = new Set<Redis>();
  let wasSilent = false;

  function ping(sentinel: Redis): void {
    unanswered.add(sentinel);
    sentinel.ping().then(
      () => unanswered.delete(sentinel),
      (error) => {
        // The user may lack the permission for PING. That error is an answer too.
        if (error.message.startsWith("NOPERM")) unanswered.delete(sentinel);
      },
    );
  }

  function beat(): void {
    const isSilent = unanswered.size === sentinels.length;
    if (isSilent && !wasSilent) onSilence();
    wasSilent = isSilent;

    for (const sentinel of sentinels) {
      if (unanswered.has(sentinel)) sentinel.stream?.destroy();
      ping(sentinel);
    }
    cancel = timer.after(HEARTBEAT_MS, beat, BACKGROUND);
  }

  let cancel = timer.after(HEARTBEAT_MS, beat, BACKGROUND);
  return () => cancel();
}

const ALL_SILENT: Warning = {
  code: "TIDEGATE_REDIS_MISSES_FAILOVERS",
  message:
    `No Sentinel has answered within ${HEARTBEAT_MS} ms, so a failover may go unnoticed, and counts may be stale. ` +
    "Check the Sentinels in the URL, and the network.",
};

function failoverWarning(before: string, primary: string): Warning {
  const message =
    `The Redis primary has changed from ${before} to ${primary}. Counts that had not been replicated are ` +
    "lost, so some keys may exceed their limit.";
  return { code: "TIDEGATE_REDIS_FAILOVER", message };
}

function noPermissionWarning(error: Error): Warning {
  const message =
    "A Sentinel refuses to announce failovers, so a failover may lose ten seconds of counts. Give its user the " +
    `permissions +subscribe and &+switch-master (${error.message}).`;
  return { code: "TIDEGATE_REDIS_MISSES_FAILOVERS", message };
}
