// Translates the variables of envoyproxy/ratelimit into Tidegate's settings, by a table with a row for each.
// docs/coming-from/envoy-ratelimit.md lists them.
//
// For example, the row `PORT: { to: "ports.http", as: toNumber }` turns PORT=80 into { ports: { http: 80 } }.

import { posix } from "node:path";
import { show } from "tidegate/internal/options";
import { merge } from "../../base/merge.ts";
import type { Environment } from "../../config/environment.ts";
import type { NumberHeaders } from "../../frontends/envoy/write-response.ts";
import {
  type Converter,
  checkOneOf,
  checkPassword,
  isTrue,
  type ReadVariable,
  requireOff,
  requireVariable,
  toFlag,
  toHeaders,
  toHost,
  toListenAddress,
  toLogLevel,
  toNumber,
  toPairs,
  toPasswordFile,
  toRedisUrl,
  toTimeout,
} from "./variable-values.ts";

/** The options that tidegate.yaml does not have. */
export interface RatelimitOptions {
  /** By frontend. */
  readonly hosts?: Readonly<Record<string, string>>;
  readonly tls?: { readonly isOn?: boolean; readonly name?: string };
  readonly health?: { readonly needsRedis?: boolean; readonly needsLimits?: boolean };
  readonly prometheus?: { readonly host: string; readonly port: number; readonly path?: string };
  readonly headers?: NumberHeaders;
  readonly requestHeaders?: NumberHeaders;
  readonly sendsUnitHeaders?: boolean;
  readonly sendsMetadata?: boolean;
  readonly chargesOnlyDenials?: boolean;
}

interface Row {
  /** A path in tidegate.yaml, or "options." and a path in RatelimitOptions. Without it, the value is only checked. */
  readonly to?: string;
  /** Converts the value. If it throws, the service does not start. */
  readonly as?: Converter;
  /** The row applies only if this is true. */
  readonly if?: (read: ReadVariable) => boolean;
  readonly default?: string;
  /** The variable is not supported. It causes a warning with this remedy. */
  readonly remedy?: string;
}

const DEFAULT_SETTINGS = {
  host: "::",
  // Envoy calls each pod directly, and Envoy Gateway gives the pod no preStop hook, so a drain needs a delay.
  drain: { delay: "5s" },
  // Without Redis, envoyproxy/ratelimit counts nothing and returns an error. Our frontend turns "allow" into it.
  envoy: { fileDefaults: { onStoreFailure: "allow" } },
};

/** An invalid flag counts as off here. Its own row reports it. */
const isOn = (name: string) => (read: ReadVariable) => isTrue(read(name));
const usesXds = (read: ReadVariable) => read("CONFIG_TYPE") === "GRPC_XDS_SOTW";
const usesXdsTls = (read: ReadVariable) =>
  usesXds(read) && isTrue(read("CONFIG_GRPC_XDS_SERVER_USE_TLS"));
const usesGrpcTls = isOn("GRPC_SERVER_USE_TLS");
const usesRedisTls = isOn("REDIS_TLS");
const usesPrometheus = isOn("USE_PROMETHEUS");
const sendsHeaders = isOn("LIMIT_RESPONSE_HEADERS_ENABLED");
const sendsRequestHeaders = isOn("LIMIT_REQUEST_HEADERS_ENABLED");

const CALENDAR_REMEDY =
  "remove it, and replace those limits by policies with a calendar-window, in the file of TIDEGATE_CONFIG";
const IAM_REMEDY = "let a sidecar write the token to REDIS_AUTH_FILE";
const PROMETHEUS_REMEDY = "set USE_PROMETHEUS=true";
const TRACING_REMEDY =
  "Tidegate sends the spans of sampled requests, by OTLP/HTTP, as the service tidegate";

/** The variables that are not here need nothing: they tune pools, caches and retries that Tidegate does not have. */
export const VARIABLES: Readonly<Record<string, Row>> = {
  // Listeners
  HOST: { to: "options.hosts.http", as: toHost },
  GRPC_HOST: { to: "options.hosts.grpc", as: toHost },
  // Without a token, the admin port listens only on this machine by default. With one, it keeps the service's host.
  DEBUG_HOST: {
    to: "options.hosts.admin",
    if: (read) => Boolean(read("DEBUG_HOST") || !read("TIDEGATE_ADMIN_TOKEN")),
    default: "127.0.0.1",
    as: toHost,
  },
  PORT: { to: "ports.http", as: toNumber },
  GRPC_PORT: { to: "ports.grpc", as: toNumber },
  DEBUG_PORT: { to: "ports.admin", as: toNumber },
  GRPC_UDS: {
    as() {
      throw new Error("is not supported: use GRPC_PORT, with GRPC_HOST=127.0.0.1");
    },
  },
  GRPC_MAX_CONNECTION_AGE: { remedy: "set max_connection_duration in Envoy's cluster" },

  // TLS of the gRPC port
  GRPC_SERVER_USE_TLS: {
    to: "options.tls.isOn",
    as(text, read) {
      const usesTls = toFlag(text);
      if (usesTls) requireVariable("GRPC_SERVER_TLS_CERT", read);
      return usesTls;
    },
  },
  GRPC_SERVER_TLS_CERT: { to: "tls.cert", if: usesGrpcTls },
  GRPC_SERVER_TLS_KEY: { to: "tls.key", if: usesGrpcTls },
  // The handshake of the gRPC port demands the certificate. The other ports have no TLS, so they cannot.
  GRPC_CLIENT_TLS_CACERT: {
    to: "tls",
    if: usesGrpcTls,
    as: (clientCa) => ({ clientCa, clientCertificate: "optional" }),
  },
  GRPC_CLIENT_TLS_SAN: {
    to: "options.tls.name",
    if: usesGrpcTls,
    as(name, read) {
      requireVariable("GRPC_CLIENT_TLS_CACERT", read);
      return name;
    },
  },

  // The log
  LOG_LEVEL: { to: "log.level", as: toLogLevel },
  LOG_FORMAT: { if: (read) => read("LOG_FORMAT") !== "json", remedy: "the log is JSON" },

  // The source of the limits
  CONFIG_TYPE: {
    as(text, read) {
      if (text !== "FILE" && !usesXds(read))
        throw new Error(`must be FILE or GRPC_XDS_SOTW, got ${show(text)}`);
    },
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
    as: (text, read) => `${usesXdsTls(read) ? "https" : "http"}://${text.replace(/^dns:\/*/, "")}`,
  },
  CONFIG_GRPC_XDS_NODE_ID: { to: "envoy.xds.nodeId", if: usesXds, default: "default" },
  CONFIG_GRPC_XDS_NODE_METADATA: {
    to: "envoy.xds.nodeMetadata",
    if: usesXds,
    as: (text) => toPairs(text, "="),
  },
  CONFIG_GRPC_XDS_CLIENT_ADDITIONAL_HEADERS: {
    to: "envoy.xds.headers",
    if: usesXds,
    as: toHeaders,
  },
  CONFIG_GRPC_XDS_SERVER_USE_TLS: { as: toFlag },
  CONFIG_GRPC_XDS_CLIENT_TLS_CERT: { to: "envoy.xds.cert", if: usesXdsTls },
  CONFIG_GRPC_XDS_CLIENT_TLS_KEY: { to: "envoy.xds.key", if: usesXdsTls },
  CONFIG_GRPC_XDS_SERVER_TLS_CACERT: { to: "envoy.xds.ca", if: usesXdsTls },
  CONFIG_GRPC_XDS_SERVER_TLS_SAN: { to: "envoy.xds.serverName", if: usesXdsTls },

  // Redis
  BACKEND_TYPE: { as: checkOneOf("redis") },
  REDIS_URL: { to: "store", default: "/var/run/nutcracker/ratelimit.sock", as: toRedisUrl },
  REDIS_TYPE: { as: checkOneOf("single", "cluster", "sentinel") },
  REDIS_AUTH: { as: checkPassword },
  REDIS_AUTH_FILE: { to: "redis.passwordFile", as: toPasswordFile },
  REDIS_AWS_IAM_AUTH: { as: requireOff(IAM_REMEDY) },
  REDIS_GCP_IAM_AUTH: { as: requireOff(IAM_REMEDY) },
  REDIS_SENTINEL_AUTH: { as: checkPassword },
  REDIS_TLS: { as: toFlag },
  REDIS_TLS_CACERT: { to: "redis.tls.ca", if: usesRedisTls },
  REDIS_TLS_CLIENT_CERT: { to: "redis.tls.cert", if: usesRedisTls },
  REDIS_TLS_CLIENT_KEY: { to: "redis.tls.key", if: usesRedisTls },
  REDIS_TLS_SKIP_HOSTNAME_VERIFICATION: {
    if: isOn("REDIS_TLS_SKIP_HOSTNAME_VERIFICATION"),
    remedy: "set TIDEGATE_REDIS_TLS_NAME to its name",
  },
  REDIS_PERSECOND: {
    if: isOn("REDIS_PERSECOND"),
    remedy: "all limits are counted in the Redis of REDIS_URL",
  },
  REDIS_TIMEOUT: { to: "envoy.fileDefaults.timeout", as: toTimeout },
  CACHE_KEY_PREFIX: { to: "redis.prefix" },

  // Health checks
  REDIS_HEALTH_CHECK_ACTIVE_CONNECTION: { to: "options.health.needsRedis", as: toFlag },
  REDIS_HEALTH_CHECK_PING_INTERVAL: {
    to: "options.health.needsRedis",
    if: (read) => /[1-9]/.test(read("REDIS_HEALTH_CHECK_PING_INTERVAL") ?? ""),
    as: () => true,
  },
  HEALTHY_WITH_AT_LEAST_ONE_CONFIG_LOADED: { to: "options.health.needsLimits", as: toFlag },

  // Windows. YEAR_RATE_LIMIT_START_MONTH has an effect only on a calendar year.
  USE_CALENDAR_MONTH_RATE_LIMIT: { as: requireOff(CALENDAR_REMEDY) },
  USE_CALENDAR_YEAR_RATE_LIMIT: { as: requireOff(CALENDAR_REMEDY) },
  WEEK_RATE_LIMIT_RESET_DAY: {
    as(day) {
      // Fixed windows are counted from 1 January 1970, which was a Thursday.
      if (day.toLowerCase() !== "thursday") {
        throw new Error(`can only be Thursday: ${CALENDAR_REMEDY}`);
      }
    },
  },

  // Decisions and responses
  SHADOW_MODE: { to: "envoy.fileDefaults", as: (text) => (toFlag(text) ? { shadow: true } : {}) },
  NEAR_LIMIT_RATIO: { to: "envoy.fileDefaults.nearLimit", as: toNumber },
  STOP_CACHE_KEY_INCREMENT_WHEN_OVERLIMIT: { to: "options.chargesOnlyDenials", as: toFlag },
  RESPONSE_DYNAMIC_METADATA: { to: "options.sendsMetadata", as: toFlag },
  QUOTA_MODE: { if: isOn("QUOTA_MODE"), remedy: "set quota_mode in the rules" },
  LIMIT_RESPONSE_HEADERS_ENABLED: { as: toFlag },
  LIMIT_LIMIT_HEADER: { to: "options.headers.limit", if: sendsHeaders, default: "RateLimit-Limit" },
  LIMIT_REMAINING_HEADER: {
    to: "options.headers.remaining",
    if: sendsHeaders,
    default: "RateLimit-Remaining",
  },
  LIMIT_RESET_HEADER: { to: "options.headers.reset", if: sendsHeaders, default: "RateLimit-Reset" },
  LIMIT_PER_UNIT_HEADERS_ENABLED: { to: "options.sendsUnitHeaders", as: toFlag },
  LIMIT_REQUEST_HEADERS_ENABLED: { as: toFlag },
  LIMIT_REQUEST_LIMIT_HEADER: {
    to: "options.requestHeaders.limit",
    if: sendsRequestHeaders,
    default: "RateLimit-Limit",
  },
  LIMIT_REQUEST_REMAINING_HEADER: {
    to: "options.requestHeaders.remaining",
    if: sendsRequestHeaders,
    default: "RateLimit-Remaining",
  },
  LIMIT_REQUEST_RESET_HEADER: {
    to: "options.requestHeaders.reset",
    if: sendsRequestHeaders,
    default: "RateLimit-Reset",
  },

  // Metrics
  USE_PROMETHEUS: { as: toFlag },
  PROMETHEUS_ADDR: {
    to: "options.prometheus",
    if: usesPrometheus,
    default: ":9090",
    as: toListenAddress,
  },
  PROMETHEUS_PATH: { to: "options.prometheus.path", if: usesPrometheus },
  // The file of Envoy Gateway has the default labels.
  PROMETHEUS_MAPPER_YAML: {
    if: (read) => read("PROMETHEUS_MAPPER_YAML") !== "/etc/statsd-exporter/conf.yaml",
    remedy: "the labels are domain, key1 and key2",
  },
  USE_STATSD: { if: isOn("USE_STATSD"), remedy: PROMETHEUS_REMEDY },
  USE_DOG_STATSD: { if: isOn("USE_DOG_STATSD"), remedy: PROMETHEUS_REMEDY },
  STATSD_HOST: { if: (read) => read("USE_STATSD") === undefined, remedy: PROMETHEUS_REMEDY },
  SANITIZE_DESCRIPTOR_METRIC_DOTS: {
    if: isOn("SANITIZE_DESCRIPTOR_METRIC_DOTS"),
    remedy: "the labels are those of the original without it",
  },
  EXTRA_TAGS: { remedy: "add the labels in Prometheus" },

  // Tracing
  OTEL_EXPORTER_OTLP_ENDPOINT: {
    to: "tracing.url",
    if: isOn("TRACING_ENABLED"),
    default: "http://localhost:4318",
  },
  TRACING_EXPORTER_PROTOCOL: {
    if: (read) => read("TRACING_EXPORTER_PROTOCOL") !== "http",
    remedy: TRACING_REMEDY,
  },
  TRACING_SERVICE_NAME: { remedy: TRACING_REMEDY },
  TRACING_SAMPLING_RATE: { remedy: TRACING_REMEDY },
};

/** Returns the settings and the options that the variables stand for, and sentences about the others. */
export function translateVariables(environment: Environment) {
  const read: ReadVariable = (name) => environment[name] || undefined;
  const problems: string[] = [];
  const warnings: string[] = [];
  let tree: unknown = DEFAULT_SETTINGS;

  for (const [name, row] of Object.entries(VARIABLES)) {
    const text = read(name) ?? row.default;
    if (text === undefined || row.if?.(read) === false) continue;

    const warn = (message: string) => warnings.push(`${name} ${message}`);
    if (row.remedy) warn(`is not supported: ${row.remedy}`);
    try {
      const value = row.as ? row.as(text, read, warn) : text;
      // Where two rows set the same path, the later one wins.
      if (row.to !== undefined) tree = merge(nestAt(row.to, value), tree);
    } catch (error) {
      problems.push(`${name} ${(error as Error).message}`);
    }
  }

  const { options = {}, ...settings } = tree as { options?: RatelimitOptions };
  return { settings, options, problems, warnings };
}

/** For the path "a.b", returns { a: { b: value } }. */
function nestAt(path: string, value: unknown): unknown {
  return path.split(".").reduceRight((inner, key) => ({ [key]: inner }), value);
}
