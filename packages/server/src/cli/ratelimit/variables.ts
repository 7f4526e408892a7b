// The variables of envoyproxy/ratelimit, and the setting of each. docs/coming-from/envoy-ratelimit.md lists them.

import { posix } from "node:path";
import { HAS_PLACEHOLDER, hasPlaceholder, MAX_TIMEOUT_MS, show } from "tidegate/internal/options";
import { merge } from "../../base/merge.ts";
import type { Environment } from "../../config/environment.ts";
import type { NumberHeaders } from "../../frontends/envoy/write-response.ts";

/** The options that tidegate.yaml does not have. */
export interface RatelimitOptions {
  /** By frontend. */
  readonly hosts?: Readonly<Record<string, string>>;
  readonly tls?: { readonly isOn?: boolean; readonly name?: string };
  readonly health?: { readonly needsRedis?: boolean; readonly needsLimits?: boolean };
  readonly prometheus?: { readonly host: string; readonly port: number; readonly path?: string };
  readonly headers?: NumberHeaders;
  readonly sendsMetadata?: boolean;
}

/** Returns the value of a variable; undefined if it is not set, or empty. */
type Read = (name: string) => string | undefined;

interface Row {
  /** A path in tidegate.yaml, or below "own" in RatelimitOptions. */
  readonly to?: string;
  /** Converts the value. If it throws, the service does not start. */
  readonly as?: (text: string, read: Read, warn: (message: string) => void) => unknown;
  /** The row applies only if this is true. */
  readonly if?: (read: Read) => boolean;
  readonly default?: string;
  /** Set if the variable is not supported. */
  readonly remedy?: string;
}

function fail(message: string): never {
  throw new Error(message);
}

function flag(text = "false"): boolean {
  if (/^(1|t|true|0|f|false)$/i.test(text)) return /^[1t]/i.test(text);
  return fail(`must be true or false, got ${show(text)}`);
}

/** A wrong flag has a row of its own, which reports it. */
const isOn = (name: string) => (read: Read) => /^(1|t|true)$/i.test(read(name) ?? "");
const usesXds = (read: Read) => read("CONFIG_TYPE") === "GRPC_XDS_SOTW";
const xdsTls = (read: Read) => usesXds(read) && isOn("CONFIG_GRPC_XDS_SERVER_USE_TLS")(read);
const grpcTls = isOn("GRPC_SERVER_USE_TLS");
const redisTls = isOn("REDIS_TLS");
const prometheus = isOn("USE_PROMETHEUS");
const sendsHeaders = isOn("LIMIT_RESPONSE_HEADERS_ENABLED");

const number = (text: string) => (Number.isNaN(Number(text)) ? text : Number(text));
/** In Go, 0.0.0.0 includes IPv6. */
const host = (text: string) => (text === "0.0.0.0" || text === "" ? "::" : text);
const oneOf =
  (...words: string[]) =>
  (text: string) =>
    words.includes(text.toLowerCase()) || fail(`must be ${words.join(" or ")}, got ${show(text)}`);
const credential = (text: string) =>
  hasPlaceholder(text) && fail(`${HAS_PLACEHOLDER}; set it to the password itself`);
const pairs = (separator: string) => (text: string) => {
  const all = text.matchAll(new RegExp(`([^,${separator}]+)${separator}([^,]*)`, "g"));
  return Object.fromEntries(Array.from(all, ([, name, value]) => [name!.trim(), value]));
};

const LEVELS: Record<string, string> = {
  trace: "debug",
  warning: "warn",
  fatal: "error",
  panic: "error",
};

function redisUrl(text: string, read: Read): string {
  const [, secure, user, address] = /^(?:redis(s?):\/\/)?(.*@)?(.*)$/s.exec(text)!;
  const [, name = "", password] = /^(?:([^:]*):)?(.+)$/s.exec(read("REDIS_AUTH") ?? "") ?? [];
  const login = password ? `${[name, password].map(encodeURIComponent).join(":")}@` : (user ?? "");
  if (text.startsWith("/")) return `redis${redisTls(read) ? "s" : ""}+unix://${login}${text}`;
  const scheme = secure || redisTls(read) ? "rediss" : "redis";
  const type = read("REDIS_TYPE")?.toLowerCase();
  if (type !== "sentinel")
    return `${scheme}${type === "cluster" ? "+cluster" : ""}://${login}${address}`;
  const [master, ...sentinels] = address!.split(",");
  const [, who, secret] = /^(?:([^:]*):)?(.+)$/s.exec(read("REDIS_SENTINEL_AUTH") ?? "") ?? [];
  const query = Object.entries({ sentinelUsername: who, sentinelPassword: secret })
    .flatMap(([key, value]) => (value ? `${key}=${encodeURIComponent(value)}` : []))
    .join("&");
  return `${scheme}+sentinel://${login}${sentinels.join(",")}/${master}${query && `?${query}`}`;
}

const GO_UNITS_MS = { ns: 1e-6, us: 1e-3, µs: 1e-3, ms: 1, s: 1_000, m: 60_000, h: 3_600_000 };
const GO_DURATION = /(\d+\.?\d*|\.\d+)([nuµm]?s|m|h)/g;

/** Reads a duration of Go, such as "1m0.5s", and rounds it up. */
function parseGoDuration(text: string): number {
  if (text !== "0" && text.replace(GO_DURATION, "") !== "")
    fail(`must be a duration such as 200ms, got ${show(text)}`);
  let ms = 0;
  for (const [, count, unit] of text.matchAll(GO_DURATION))
    ms += Number(count) * GO_UNITS_MS[unit as keyof typeof GO_UNITS_MS];
  return Math.ceil(ms);
}

function listenAddress(text: string) {
  const [, name, port] = /^\[?(.*?)\]?:(\d{1,5})$/.exec(text) ?? [];
  if (port === undefined) fail(`must be an address such as :9090, got ${show(text)}`);
  return { host: host(name!), port: Number(port) };
}

const needs = (other: string) => (text: string, read: Read) =>
  read(other) ? text : fail(`needs ${other}`);
const ifOn = (name: string, remedy: string) => ({ [name]: { if: isOn(name), remedy } });
const USE_PROMETHEUS = "set USE_PROMETHEUS=true";
const TRACES =
  "Tidegate sends the spans of sampled requests, by OTLP/HTTP, as the service tidegate";

/** The variables that are not here need nothing: they tune pools, caches and retries that Tidegate does not have. */
export const VARIABLES: Readonly<Record<string, Row>> = {
  HOST: { to: "own.hosts.http", as: host },
  GRPC_HOST: { to: "own.hosts.grpc", as: host },
  DEBUG_HOST: {
    to: "own.hosts.admin",
    if: (read) => Boolean(read("DEBUG_HOST") || !read("TIDEGATE_ADMIN_TOKEN")),
    default: "127.0.0.1",
    as: host,
  },
  PORT: { to: "ports.http", as: number },
  GRPC_PORT: { to: "ports.grpc", as: number },
  DEBUG_PORT: { to: "ports.admin", as: number },
  GRPC_UDS: { as: () => fail("is not supported: use GRPC_PORT, with GRPC_HOST=127.0.0.1") },
  GRPC_MAX_CONNECTION_AGE: { remedy: "set max_connection_duration in Envoy's cluster" },
  GRPC_SERVER_USE_TLS: {
    to: "own.tls.isOn",
    as: (text, read) => flag(text) && Boolean(needs("GRPC_SERVER_TLS_CERT")(text, read)),
  },
  GRPC_SERVER_TLS_CERT: { to: "tls.cert", if: grpcTls },
  GRPC_SERVER_TLS_KEY: { to: "tls.key", if: grpcTls },
  // The handshake of the gRPC port demands the certificate. The other ports have no TLS, so they cannot.
  GRPC_CLIENT_TLS_CACERT: {
    to: "tls",
    if: grpcTls,
    as: (clientCa) => ({ clientCa, clientCertificate: "optional" }),
  },
  GRPC_CLIENT_TLS_SAN: { to: "own.tls.name", if: grpcTls, as: needs("GRPC_CLIENT_TLS_CACERT") },
  LOG_LEVEL: { to: "log.level", as: (text) => LEVELS[text.toLowerCase()] ?? text.toLowerCase() },
  LOG_FORMAT: { if: (read) => read("LOG_FORMAT") !== "json", remedy: "the log is JSON" },
  CONFIG_TYPE: {
    as: (text, read) =>
      text === "FILE" || usesXds(read) || fail(`must be FILE or GRPC_XDS_SOTW, got ${show(text)}`),
  },
  RUNTIME_ROOT: {
    to: "envoy.files",
    if: (read) => !usesXds(read),
    default: "/srv/runtime_data/current",
    as: (root, read) =>
      posix.join(
        root,
        read("RUNTIME_SUBDIRECTORY") ?? "",
        read("RUNTIME_APPDIRECTORY") ?? "config",
      ),
  },
  CONFIG_GRPC_XDS_SERVER_URL: {
    to: "envoy.xds.url",
    if: usesXds,
    default: "localhost:18000",
    as: (text, read) => `${xdsTls(read) ? "https" : "http"}://${text.replace(/^dns:\/*/, "")}`,
  },
  CONFIG_GRPC_XDS_NODE_ID: { to: "envoy.xds.nodeId", if: usesXds, default: "default" },
  CONFIG_GRPC_XDS_NODE_METADATA: { to: "envoy.xds.nodeMetadata", if: usesXds, as: pairs("=") },
  CONFIG_GRPC_XDS_CLIENT_ADDITIONAL_HEADERS: {
    to: "envoy.xds.headers",
    if: usesXds,
    as: (text) => pairs(":")(text.replace(/(^|,)[^:]*/g, (name) => name.toLowerCase())),
  },
  CONFIG_GRPC_XDS_SERVER_USE_TLS: { as: flag },
  CONFIG_GRPC_XDS_CLIENT_TLS_CERT: { to: "envoy.xds.cert", if: xdsTls },
  CONFIG_GRPC_XDS_CLIENT_TLS_KEY: { to: "envoy.xds.key", if: xdsTls },
  CONFIG_GRPC_XDS_SERVER_TLS_CACERT: { to: "envoy.xds.ca", if: xdsTls },
  CONFIG_GRPC_XDS_SERVER_TLS_SAN: { to: "envoy.xds.serverName", if: xdsTls },
  BACKEND_TYPE: { as: oneOf("redis") },
  REDIS_URL: { to: "store", default: "/var/run/nutcracker/ratelimit.sock", as: redisUrl },
  REDIS_TYPE: { as: oneOf("single", "cluster", "sentinel") },
  REDIS_AUTH: { as: credential },
  REDIS_SENTINEL_AUTH: { as: credential },
  REDIS_TLS: { as: flag },
  REDIS_TLS_CACERT: { to: "redis.tls.ca", if: redisTls },
  REDIS_TLS_CLIENT_CERT: { to: "redis.tls.cert", if: redisTls },
  REDIS_TLS_CLIENT_KEY: { to: "redis.tls.key", if: redisTls },
  ...ifOn("REDIS_TLS_SKIP_HOSTNAME_VERIFICATION", "set TIDEGATE_REDIS_TLS_NAME to its name"),
  ...ifOn("REDIS_PERSECOND", "all limits are counted in the Redis of REDIS_URL"),
  REDIS_TIMEOUT: {
    to: "envoy.fileDefaults.timeout",
    as(text, _, warn) {
      // In Go, 0 is no timeout.
      const ms = parseGoDuration(text) || Number.POSITIVE_INFINITY;
      if (ms > MAX_TIMEOUT_MS)
        warn(`is too long: a check waits at most ${MAX_TIMEOUT_MS} ms for Redis`);
      return `${Math.min(ms, MAX_TIMEOUT_MS)}ms`;
    },
  },
  CACHE_KEY_PREFIX: { to: "redis.prefix" },
  REDIS_HEALTH_CHECK_ACTIVE_CONNECTION: { to: "own.health.needsRedis", as: flag },
  HEALTHY_WITH_AT_LEAST_ONE_CONFIG_LOADED: { to: "own.health.needsLimits", as: flag },
  SHADOW_MODE: { to: "envoy.fileDefaults", as: (text) => (flag(text) ? { shadow: true } : {}) },
  NEAR_LIMIT_RATIO: { to: "envoy.fileDefaults.nearLimit", as: number },
  RESPONSE_DYNAMIC_METADATA: { to: "own.sendsMetadata", as: flag },
  ...ifOn("QUOTA_MODE", "set quota_mode in the rules"),
  LIMIT_RESPONSE_HEADERS_ENABLED: { as: flag },
  LIMIT_LIMIT_HEADER: { to: "own.headers.limit", if: sendsHeaders, default: "RateLimit-Limit" },
  LIMIT_REMAINING_HEADER: {
    to: "own.headers.remaining",
    if: sendsHeaders,
    default: "RateLimit-Remaining",
  },
  LIMIT_RESET_HEADER: { to: "own.headers.reset", if: sendsHeaders, default: "RateLimit-Reset" },
  USE_PROMETHEUS: { as: flag },
  PROMETHEUS_ADDR: { to: "own.prometheus", if: prometheus, default: ":9090", as: listenAddress },
  PROMETHEUS_PATH: { to: "own.prometheus.path", if: prometheus },
  // The file of Envoy Gateway has the default labels.
  PROMETHEUS_MAPPER_YAML: {
    if: (read) => read("PROMETHEUS_MAPPER_YAML") !== "/etc/statsd-exporter/conf.yaml",
    remedy: "the labels are domain, key1 and key2",
  },
  ...ifOn("USE_STATSD", USE_PROMETHEUS),
  ...ifOn("USE_DOG_STATSD", USE_PROMETHEUS),
  STATSD_HOST: { if: (read) => read("USE_STATSD") === undefined, remedy: USE_PROMETHEUS },
  EXTRA_TAGS: { remedy: "add the labels in Prometheus" },
  OTEL_EXPORTER_OTLP_ENDPOINT: {
    to: "tracing.url",
    if: isOn("TRACING_ENABLED"),
    default: "http://localhost:4318",
  },
  TRACING_EXPORTER_PROTOCOL: {
    if: (read) => read("TRACING_EXPORTER_PROTOCOL") !== "http",
    remedy: TRACES,
  },
  TRACING_SERVICE_NAME: { remedy: TRACES },
  TRACING_SAMPLING_RATE: { remedy: TRACES },
};

/** Returns the settings and the options that the variables stand for, and sentences about the others. */
export function translateVariables(environment: Environment) {
  const read: Read = (name) => environment[name] || undefined;
  const problems: string[] = [];
  const warnings: string[] = [];
  // Envoy calls each pod directly, and Envoy Gateway gives the pod no preStop hook.
  let tree: unknown = { host: "::", drain: { delay: "5s" } };
  for (const [name, row] of Object.entries(VARIABLES)) {
    const text = read(name) ?? row.default;
    if (text === undefined || row.if?.(read) === false) continue;
    const warn = (message: string) => void warnings.push(`${name} ${message}`);
    if (row.remedy) warn(`is not supported: ${row.remedy}`);
    try {
      const value = row.as ? row.as(text, read, warn) : text;
      const branch = row.to?.split(".").reduceRight((inner, key) => ({ [key]: inner }), value);
      tree = merge(branch, tree);
    } catch (error) {
      problems.push(`${name} ${(error as Error).message}`);
    }
  }
  const { own: options = {}, ...settings } = tree as { own?: RatelimitOptions };
  return { settings, options, problems, warnings };
}
