// Parses Redis URLs: one server, a Unix socket, a Cluster, or Sentinels. Also checks the prefix of keys.

import type { TidegateError } from "../errors.ts";
import { optionError } from "./options.ts";
import { rejectPlaceholder } from "./placeholder.ts";
import { type FieldName, invalid } from "./problem.ts";
import { redactUrl } from "./redact.ts";

/** A parsed Redis URL. */
export interface RedisUrl {
  readonly kind: "single" | "socket" | "cluster" | "sentinel";
  readonly tls: boolean;
  readonly username: string | undefined;
  readonly password: string | undefined;
  /** The single server, or the listed nodes of the Cluster or of the Sentinels. Empty for a socket. */
  readonly nodes: readonly { readonly host: string; readonly port: number }[];
  /** Path of the Unix socket. */
  readonly path: string | undefined;
  readonly database: number;
  /** IP version to use for host names; 0 for both. */
  readonly family: 0 | 4 | 6;
  /** Name of the master that the Sentinels watch. */
  readonly masterName: string | undefined;
  /** User and password of the Sentinels. `username` and `password` are those of the master. */
  readonly sentinelUsername: string | undefined;
  readonly sentinelPassword: string | undefined;
}

// The class URL accepts only one host, so we split "rediss+cluster://user:password@host1,host2/path?query" ourselves.
const SCHEME =
  /(?:redis|valkey)(?<secure>s?)(?:\+(?<variant>cluster|sentinel|unix))?|(?<unix>unix)/;
const AFTER_SCHEME = /(?:(?<user>.*)@)?(?<hosts>[^/?#@]*)(?<path>\/[^?#]*)?(?:\?(?<query>[^#]*))?/;

/** The host is a name, an IPv4 address, or an IPv6 address with its brackets. */
const HOST_AND_PORT = /^(?<host>\[[0-9a-fA-F:.]+\]|[^:[\]\s]+)(?::(?<portText>\d{1,5}))?$/;
const PARAMETER = /^(?<name>db|family|sentinelUsername|sentinelPassword)=(?<value>.*)$/;

const REDIS_PORT = 6379;
const SENTINEL_PORT = 26379;

const EXPECTED =
  "a Redis URL such as redis://host:6379, rediss://user:password@host:6379/0, unix:///run/redis.sock, " +
  "redis+cluster://host1:7000,host2:7000 or redis+sentinel://host1:26379,host2:26379/master-name";

/**
 * Parses a Redis URL. User and password may be percent-encoded; a password alone is `redis://:password@host`. The
 * schemes of Valkey, `valkey://` and `valkeys://`, mean the same as those of Redis.
 * @throws TidegateError INVALID_OPTION, field "url"; the message never shows the password.
 */
export function parseRedisUrl(url: string): RedisUrl {
  const pieces = splitUrl(url);
  const { kind, tls, user, query } = pieces;
  const parameters = parseParameters(query, url);

  const connection = {
    ...parseUser(user, url),
    family: parseFamily(parameters.get("family"), url),
    sentinelUsername: parameters.get("sentinelUsername"),
    sentinelPassword: parameters.get("sentinelPassword"),
  };
  // A value may still be a placeholder from a template, which would otherwise be sent as the password.
  for (const value of Object.values(connection)) {
    rejectPlaceholder(
      "url",
      value,
      "pass the real URL; for the service, move it to TIDEGATE_STORE",
    );
  }
  const hasSentinelLogin = /(^|&)sentinel/.test(query);
  if (hasSentinelLogin && kind !== "sentinel") {
    throw urlError("redis+sentinel://hosts/master-name if it has a Sentinel user or password", url);
  }

  const parseLocation = kind === "socket" ? parseSocket : parseServers;
  return { kind, tls, ...connection, ...parseLocation(pieces, parameters.get("db"), url) };
}

/** The pieces of a URL, still percent-encoded. */
interface UrlPieces extends Pick<RedisUrl, "kind" | "tls"> {
  readonly user: string | undefined;
  readonly hosts: string;
  readonly path: string;
  readonly query: string;
}

type Location = Pick<RedisUrl, "nodes" | "path" | "database" | "masterName">;

function splitUrl(url: string): UrlPieces {
  const shape = new RegExp(`^(?:${SCHEME.source})://${AFTER_SCHEME.source}$`);
  const groups = typeof url === "string" ? shape.exec(url.trim())?.groups : undefined;
  if (groups === undefined) throw urlError(EXPECTED, url);

  const { secure, variant, unix, user, hosts = "", path = "", query = "" } = groups;
  return { kind: kindOf(variant ?? unix), tls: secure === "s", user, hosts, path, query };
}

function kindOf(variant: string | undefined): RedisUrl["kind"] {
  if (variant === "unix") return "socket";
  return variant === "cluster" || variant === "sentinel" ? variant : "single";
}

function parseSocket(
  { hosts, path, tls }: UrlPieces,
  db: string | undefined,
  url: string,
): Location {
  if (hosts !== "" || path === "" || tls) {
    throw urlError("unix:// and the path of a socket, such as unix:///run/redis.sock?db=0", url);
  }
  const database = parseDatabase([], db, url);
  return { nodes: [], path: decode(path, url), database, masterName: undefined };
}

function parseServers(
  { kind, hosts, path }: UrlPieces,
  db: string | undefined,
  url: string,
): Location {
  const defaultPort = kind === "sentinel" ? SENTINEL_PORT : REDIS_PORT;
  const nodes = hosts.split(",").map((node) => parseNode(node, defaultPort, url));
  if (kind === "single" && nodes.length > 1) {
    throw urlError("one host, or redis+cluster:// for several", url);
  }

  // The path is "/database", and for Sentinels "/master-name/database".
  const segments = path.length > 1 ? path.slice(1).split("/") : [];
  const masterName = kind === "sentinel" ? segments.shift() : undefined;
  if (kind === "sentinel" && !masterName) {
    throw urlError("redis+sentinel://hosts/master-name, with the name", url);
  }

  const database = parseDatabase(segments, db, url);
  if (kind === "cluster" && database !== 0) {
    const expected = "a Cluster URL without a database number, because a Cluster has one database";
    throw urlError(expected, url);
  }
  return { nodes, path: undefined, database, masterName };
}

function parseParameters(query: string, url: string): Map<string, string> {
  const parameters = new Map<string, string>();
  for (const part of query === "" ? [] : query.split("&")) {
    const { name, value = "" } = PARAMETER.exec(part)?.groups ?? {};
    if (name === undefined || parameters.has(name)) {
      const known = "db, family, sentinelUsername and sentinelPassword";
      throw urlError(`a URL with no parameters but ${known}, each once`, url);
    }
    parameters.set(name, decode(value, url));
  }
  return parameters;
}

/** Reads the number of the database from the end of the path, or from `?db=`. */
function parseDatabase(
  segments: readonly string[],
  parameter: string | undefined,
  url: string,
): number {
  const candidates = parameter === undefined ? segments : [...segments, parameter];
  const [database = "0"] = candidates;
  if (candidates.length <= 1 && /^\d{1,5}$/.test(database)) return Number(database);
  throw urlError("a URL with a single database number, such as /0 or ?db=0", url);
}

function parseFamily(text = "0", url: string): RedisUrl["family"] {
  if (/^[046]$/.test(text)) return Number(text) as RedisUrl["family"];
  throw urlError("a URL with family=4 for IPv4, family=6 for IPv6, or family=0 for both", url);
}

function parseUser(text: string | undefined, url: string) {
  if (text === undefined || text === "") return { username: undefined, password: undefined };

  const colon = text.indexOf(":");
  const username = decode(colon < 0 ? text : text.slice(0, colon), url);
  const password = colon < 0 ? undefined : decode(text.slice(colon + 1), url);
  return { username: username === "" ? undefined : username, password };
}

function decode(text: string, url: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    throw urlError("a percent-encoded URL (% is %25)", url);
  }
}

function parseNode(text: string, defaultPort: number, url: string) {
  const { host, portText } = HOST_AND_PORT.exec(text)?.groups ?? {};
  const port = portText === undefined ? defaultPort : Number(portText);
  if (host === undefined || port < 1 || port > 65_535) throw urlError(EXPECTED, url);

  const withoutBrackets = host.replace(/^\[|\]$/g, "");
  return { host: withoutBrackets, port };
}

/** Every step of the parser gets the whole URL only for this error, which shows it without its password. */
function urlError(expected: string, url: unknown): TidegateError {
  const got = typeof url === "string" ? `"${redactUrl(url).slice(0, 200)}"` : String(url);
  const remedy = /^"postgres/i.test(got)
    ? 'for PostgreSQL, use postgresStore from "tidegate/postgres"'
    : undefined;
  return invalid({ path: ["url"], expected, got, remedy });
}

/** The prefix of Redis keys, if none is set. */
export const DEFAULT_KEY_PREFIX = "tidegate";

/** Returns `value` if it is a valid prefix of Redis keys; otherwise throws INVALID_OPTION naming `field`. */
export function validateKeyPrefix(field: FieldName, value: unknown): string {
  if (typeof value === "string" && /^[\w.:-]{1,64}$/.test(value)) return value;
  throw optionError(field, '1 to 64 letters, digits, ".", ":", "_" or "-"', value);
}
