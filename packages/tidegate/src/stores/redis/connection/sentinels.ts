// Follows the failovers that Sentinels announce. After SENTINEL FAILOVER, the old primary accepts writes for ten more
// seconds, and then drops them. Only for connections that Tidegate opens.

import type { Redis, RedisOptions } from "ioredis";
import type { Warning } from "../../../ports/telemetry.ts";
import { BACKGROUND, type Timer } from "../../../ports/timer.ts";
import { type Login, tlsFor } from "./connectors.ts";
import { loadIoredis, unrefLink } from "./open-ioredis.ts";

/** Delay before a lost Sentinel is tried again. */
const RECONNECT_MS = 1_000;
/** The interval of pings, and the timeout of each. */
const HEARTBEAT_MS = 15_000;
const SILENT: Warning = {
  code: "TIDEGATE_REDIS_MISSES_FAILOVERS",
  message:
    `No Sentinel has answered within ${HEARTBEAT_MS} ms, so a failover may go unnoticed, and counts may be stale. ` +
    "Check the Sentinels in the URL, and the network.",
};

/**
 * Reconnects `client` when a Sentinel names another primary, and reports each change. ioredis' `failoverDetector` would
 * print every error of its connections, and try a lost Sentinel again only after a minute.
 * @returns a function that ends it.
 */
export function followSentinels(
  client: Redis,
  login: Login,
  timer: Timer,
  warn: (warning: Warning) => void,
): () => void {
  const { nodes, masterName, family, sentinelUsername, sentinelPassword } = login.address;
  let primary: string | undefined;
  client.on("ready", () => {
    const before = primary;
    primary = `${client.stream.remoteAddress}:${client.stream.remotePort}`;
    if (before === undefined || before === primary) return;
    const message =
      `The Redis primary has changed from ${before} to ${primary}. Counts that had not been replicated are ` +
      "lost, so some keys may exceed their limit.";
    warn({ code: "TIDEGATE_REDIS_FAILOVER", message });
  });
  const switched = (_channel: string, text: string) => {
    const [name, , , host, port] = text.split(" ");
    const isConnected = client.status === "ready" || client.status === "connect";
    if (name === masterName && isConnected && primary !== `${host}:${port}`)
      client.disconnect(true);
  };
  const rejected = (error: Error) => {
    if (!error.message.startsWith("NOPERM")) return;
    const message =
      "A Sentinel refuses to announce failovers, so a failover may lose ten seconds of counts. Give its user the " +
      `permissions +subscribe and &+switch-master (${error.message}).`;
    warn({ code: "TIDEGATE_REDIS_MISSES_FAILOVERS", message });
  };
  const options = {
    username: sentinelUsername,
    password: sentinelPassword,
    family,
    enableReadyCheck: false,
    disableClientInfo: true,
    autoResubscribe: false,
    disconnectTimeout: 0,
    retryStrategy: () => RECONNECT_MS,
  } satisfies RedisOptions;
  const sentinels = nodes.map((node) => {
    const tls = login.address.tls ? tlsFor(node.host, login) : undefined;
    const sentinel = new (loadIoredis().Redis)({ ...options, ...node, tls });
    unrefLink(sentinel);
    sentinel.on("error", () => undefined).on("message", switched);
    return sentinel.on("ready", () => sentinel.subscribe("+switch-master").catch(rejected));
  });
  const stopHeartbeats = sendHeartbeats(sentinels, timer, () => warn(SILENT));
  return () => {
    stopHeartbeats();
    for (const sentinel of sentinels) sentinel.disconnect();
  };
}

/**
 * Pings each Sentinel, and replaces a connection whose last ping is unanswered. TCP's keep-alive does not run while
 * data is unanswered. Calls `onSilence` once each time that the last Sentinel stops answering.
 */
function sendHeartbeats(sentinels: Redis[], timer: Timer, onSilence: () => void): () => void {
  const unanswered = new Set<Redis>();
  let wasSilent = false;
  const beat = () => {
    const isSilent = unanswered.size === sentinels.length;
    if (isSilent && !wasSilent) onSilence();
    wasSilent = isSilent;
    for (const sentinel of sentinels) {
      if (unanswered.has(sentinel)) sentinel.stream?.destroy();
      unanswered.add(sentinel);
      const answered = () => unanswered.delete(sentinel);
      // The user may lack the permission for PING.
      sentinel.ping().then(answered, (error) => error.message.startsWith("NOPERM") && answered());
    }
    cancel = timer.after(HEARTBEAT_MS, beat, BACKGROUND);
  };
  let cancel = timer.after(HEARTBEAT_MS, beat, BACKGROUND);
  return () => cancel();
}
