// Parses Redis URLs: one server, a Unix socket, a Cluster, or Sentinels.

import type { TidegateError } from "../errors.ts";
import { rejectPlaceholder } from "./placeholder.ts";
import { invalid, show } from "./problem.ts";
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
  try {
    return parsePieces(splitUrl(url));
  } catch (error) {
    throw error instanceof MalformedUrl ? toOptionError(error, url) : error;
  }
}

/** The steps of the parser throw this. It lacks the URL, so that only toOptionError() has to hide the password. */
class MalformedUrl {
  readonly expected: string;

  constructor(expected: string) {
    this.expected = expected;
  }
}

function parsePieces(pieces: UrlPieces): RedisUrl {
  const { kind, tls, user, query } = pieces;
  const parameters = parseParameters(query);

  const connection = {
    ...parseUser(user),
    family: parseFamily(parameters.get("family")),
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
    throw new MalformedUrl(
      "redis+sentinel://hosts/master-name if it has a Sentinel user or password",
    );
  }

  const parseLocation = kind === "socket" ? parseSocket : parseServers;
  return { kind, tls, ...connection, ...parseLocation(pieces, parameters.get("db")) };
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
  if (groups === undefined) throw new MalformedUrl(EXPECTED);

  const { secure, variant, unix, user, hosts = "", path = "", query = "" } = groups;
  return { kind: kindOf(variant ?? unix), tls: secure === "s", user, hosts, path, query };
}

function kindOf(variant: string | undefined): RedisUrl["kind"] {
  if (variant === "unix") return "socket";
  return variant === "cluster" || variant === "sentinel" ? variant : "single";
}

function parseSocket({ hosts, path, tls }: UrlPieces, db: string | undefined): Location {
  if (hosts !== "" || path === "" || tls) {
    throw new MalformedUrl("unix:// and the path of a socket, such as unix:///run/redis.sock?db=0");
  }
  const database = parseDatabase([], db);
  return { nodes: [], path: decode(path), database, masterName: undefined };
}

function parseServers({ kind, hosts, path }: UrlPieces, db: string | undefined): Location {
  const defaultPort = kind === "sentinel" ? SENTINEL_PORT : REDIS_PORT;
  const nodes = hosts.split(",").map((node) => parseNode(node, defaultPort));
  if (kind === "single" && nodes.length > 1) {
    throw new MalformedUrl("one host, or redis+cluster:// for several");
  }

  // The path is "/database", and for Sentinels "/master-name/database".
  const segments = path.length > 1 ? path.slice(1).split("/") : [];
  const masterName = kind === "sentinel" ? segments.shift() : undefined;
  if (kind === "sentinel" && !masterName) {
    throw new MalformedUrl("redis+sentinel://hosts/master-name, with the name");
  }

  const database = parseDatabase(segments, db);
  if (kind === "cluster" && database !== 0) {
    const expected = "a Cluster URL without a database number, because a Cluster has one database";
    throw new MalformedUrl(expected);
  }
  return { nodes, path: undefined, database, masterName };
}

function parseParameters(query: string): Map<string, string> {
  const parameters = new Map<string, string>();
  for (const part of query === "" ? [] : query.split("&")) {
    const { name, value = "" } = PARAMETER.exec(part)?.groups ?? {};
    if (name === undefined || parameters.has(name)) {
      const known = "db, family, sentinelUsername and sentinelPassword";
      throw new MalformedUrl(`a URL with no parameters but ${known}, each once`);
    }
    parameters.set(name, decode(value));
  }
  return parameters;
}

/** Reads the number of the database from the end of the path, or from `?db=`. */
function parseDatabase(segments: readonly string[], parameter: string | undefined): number {
  const candidates = parameter === undefined ? segments : [...segments, parameter];
  const [database = "0"] = candidates;
  if (candidates.length <= 1 && /^\d{1,5}$/.test(database)) return Number(database);
  throw new MalformedUrl("a URL with a single database number, such as /0 or ?db=0");
}

function parseFamily(text = "0"): RedisUrl["family"] {
  if (/^[046]$/.test(text)) return Number(text) as RedisUrl["family"];
  throw new MalformedUrl("a URL with family=4 for IPv4, family=6 for IPv6, or family=0 for both");
}

function parseUser(text: string | undefined) {
  if (text === undefined || text === "") return { username: undefined, password: undefined };

  const colon = text.indexOf(":");
  const username = decode(colon < 0 ? text : text.slice(0, colon));
  const password = colon < 0 ? undefined : decode(text.slice(colon + 1));
  return { username: username === "" ? undefined : username, password };
}

function decode(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    throw new MalformedUrl("a percent-encoded URL (% is %25)");
  }
}

function parseNode(text: string, defaultPort: number) {
  const { host, portText } = HOST_AND_PORT.exec(text)?.groups ?? {};
  const port = portText === undefined ? defaultPort : Number(portText);
  if (host === undefined || port < 1 || port > 65_535) throw new MalformedUrl(EXPECTED);

  const withoutBrackets = host.replace(/^\[|\]$/g, "");
  return { host: withoutBrackets, port };
}

function toOptionError({ expected }: MalformedUrl, url: unknown): TidegateError {
  const got = typeof url === "string" ? `"${redactUrl(url).slice(0, 200)}"` : show(url);
  const remedy = /^"postgres/i.test(got)
    ? 'for PostgreSQL, use postgresStore from "tidegate/postgres"'
    : undefined;
  return invalid({ path: ["url"], expected, got, remedy });
}
