// The settings of the service, except its policies. Each has a path in the file, an environment variable and a check.

import { COORDINATIONS, validateKeyPrefix } from "tidegate/validation";
import type { LogLevel } from "../configuration.ts";
import type { Place, Problem } from "./problem.ts";
import {
  type Check,
  countTo,
  durationIn,
  oneOf,
  sizeIn,
  validateAddress,
  validateAdvertise,
  validateFileName,
  validateHost,
  validateMembers,
  validatePolicyName,
  validatePort,
  validateRegion,
  validateSecret,
  validateSocket,
  validateStore,
  validateTracingUrl,
} from "./validators.ts";

const LOG_LEVELS: readonly LogLevel[] = ["debug", "info", "warn", "error", "silent"];

interface Rule<T> {
  /** Path from the top of the file. */
  readonly path: string;
  readonly variable: string;
  readonly check: Check<T>;
  /** Converts the text of the variable to the type that a file has. */
  readonly fromText: (text: string) => unknown;
}

function rule<T>(
  path: string,
  variable: string,
  check: Check<T>,
  fromText: (text: string) => unknown = String,
): Rule<T> {
  return { path, variable, check, fromText };
}

const interval = durationIn({ range: "from 10ms to 1m", leastMs: 10, mostMs: 60_000 });
const drain = durationIn({ range: "from 1ms to 1h", mostMs: 3_600_000 });

const memory = sizeIn(2 ** 20, 2 ** 29, "from 1MiB to 512MiB, such as 256MiB");
const message = sizeIn(1_024, 4_000_000, "from 1KiB to 4000000 bytes, such as 256KiB");

/** All settings, by their name in the code. */
export const SETTINGS = {
  store: rule("store", "TIDEGATE_STORE", validateStore),
  redisPrefix: rule("redis.prefix", "TIDEGATE_REDIS_PREFIX", validateKeyPrefix),
  redisReplicas: rule("redis.replicas", "TIDEGATE_REDIS_REPLICAS", countTo(16), toNumber),
  redisTlsCa: rule("redis.tls.ca", "TIDEGATE_REDIS_TLS_CA", validateFileName),
  redisTlsCert: rule("redis.tls.cert", "TIDEGATE_REDIS_TLS_CERT", validateFileName),
  redisTlsKey: rule("redis.tls.key", "TIDEGATE_REDIS_TLS_KEY", validateFileName),
  redisTlsName: rule("redis.tls.name", "TIDEGATE_REDIS_TLS_NAME", validateHost),
  coordination: rule("coordination", "TIDEGATE_COORDINATION", oneOf(COORDINATIONS)),
  defaultPolicy: rule("defaultPolicy", "TIDEGATE_DEFAULT_POLICY", validatePolicyName),
  expectedNodes: rule("expectedNodes", "TIDEGATE_EXPECTED_NODES", countTo(10_000), toNumber),
  region: rule("region", "TIDEGATE_REGION", validateRegion),
  maxMemoryBytes: rule("maxMemory", "TIDEGATE_MAX_MEMORY", memory),
  host: rule("host", "TIDEGATE_HOST", validateHost),
  socket: rule("socket", "TIDEGATE_SOCKET", validateSocket),
  httpPort: rule("ports.http", "TIDEGATE_HTTP_PORT", validatePort, toNumber),
  grpcPort: rule("ports.grpc", "TIDEGATE_GRPC_PORT", validatePort, toNumber),
  adminPort: rule("ports.admin", "TIDEGATE_ADMIN_PORT", validatePort, toNumber),
  respPort: rule("resp.port", "TIDEGATE_RESP_PORT", validatePort, toNumber),
  throttlePolicy: rule("resp.throttlePolicy", "TIDEGATE_RESP_THROTTLE_POLICY", validatePolicyName),
  ownTlsCert: rule("tls.cert", "TIDEGATE_TLS_CERT", validateFileName),
  ownTlsKey: rule("tls.key", "TIDEGATE_TLS_KEY", validateFileName),
  ownTlsCa: rule("tls.clientCa", "TIDEGATE_TLS_CLIENT_CA", validateFileName),
  ownTlsClientCertificate: rule(
    "tls.clientCertificate",
    "TIDEGATE_TLS_CLIENT_CERTIFICATE",
    oneOf(["required", "optional"]),
  ),
  tracingUrl: rule("tracing.url", "TIDEGATE_TRACING_URL", validateTracingUrl),
  logLevel: rule("log.level", "TIDEGATE_LOG_LEVEL", oneOf(LOG_LEVELS)),
  drainTimeoutMs: rule("drain.timeout", "TIDEGATE_DRAIN_TIMEOUT", drain),
  changesFile: rule("changes.file", "TIDEGATE_CHANGES_FILE", validateFileName),
  peersHost: rule("peers.host", "TIDEGATE_PEERS_HOST", validateHost),
  peersPort: rule("peers.port", "TIDEGATE_PEERS_PORT", validatePort, toNumber),
  peersAdvertise: rule("peers.advertise", "TIDEGATE_PEERS_ADVERTISE", validateAdvertise),
  peersMembers: rule("peers.members", "TIDEGATE_PEERS_MEMBERS", validateMembers, toList),
  peersDns: rule("peers.dns", "TIDEGATE_PEERS_DNS", validateAddress),
  peersSecret: rule("peers.secret", "TIDEGATE_PEERS_SECRET", validateSecret),
  peersTlsCert: rule("peers.tls.cert", "TIDEGATE_PEERS_TLS_CERT", validateFileName),
  peersTlsKey: rule("peers.tls.key", "TIDEGATE_PEERS_TLS_KEY", validateFileName),
  peersTlsCa: rule("peers.tls.ca", "TIDEGATE_PEERS_TLS_CA", validateFileName),
  peersTlsName: rule("peers.tls.name", "TIDEGATE_PEERS_TLS_NAME", validateHost),
  gossipInterval: rule("gossip.interval", "TIDEGATE_GOSSIP_INTERVAL", interval),
  gossipFanout: rule("gossip.fanout", "TIDEGATE_GOSSIP_FANOUT", countTo(16), toNumber),
  gossipRegionInterval: rule("gossip.regionInterval", "TIDEGATE_GOSSIP_REGION_INTERVAL", interval),
  gossipMaxMessageSize: rule("gossip.maxMessageSize", "TIDEGATE_GOSSIP_MAX_MESSAGE_SIZE", message),
};

export type SettingName = keyof typeof SETTINGS;

/** The names, in the order of the documentation. */
export const SETTING_NAMES = Object.keys(SETTINGS) as SettingName[];

/** A value and its origin: a place in the file, or an environment variable. */
export interface Setting<T> {
  readonly value: T;
  readonly place?: Place;
  readonly variable?: string;
}

/** The settings of a file, of the environment, or of both together; undefined if not set. */
export type Settings = {
  readonly [Name in SettingName]?:
    | Setting<ReturnType<(typeof SETTINGS)[Name]["check"]>>
    | undefined;
};

/** The settings of one source, and its problems. */
export interface ReadSettings {
  readonly settings: Settings;
  /** Settings with an invalid value. They are missing above. */
  readonly wrong: ReadonlySet<SettingName>;
  readonly problems: readonly Problem[];
}

/** Returns " (from VARIABLE)" for an error message; "" if the value is from a file, because the place shows that. */
export function from(setting: Setting<unknown> | undefined): string {
  return setting?.variable === undefined ? "" : ` (from ${setting.variable})`;
}

/** Converts digits to a number. Other text stays, so that the error message can show it. */
function toNumber(text: string): number | string {
  return /^\d{1,15}$/.test(text) ? Number(text) : text;
}

function toList(text: string): string[] {
  const items = text.split(",").map((item) => item.trim());
  return items.filter((item) => item !== "");
}
