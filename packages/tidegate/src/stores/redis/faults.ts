// Errors for failed Redis calls, with a remedy if there is one.

import { TidegateError, unavailable } from "../../errors.ts";
import { messageOf } from "../../platform/message-of.ts";

export const NO_MOCK =
  "a mock such as ioredis-mock cannot run Tidegate's scripts, so test in memory: leave out the store";

/** Creates the error for a failed call. `cluster` is true if the client supports a Cluster. */
export function storeUnavailable(cause: unknown, cluster: boolean): TidegateError {
  if (cause instanceof TidegateError) return cause;
  const words = describeRedisFault(cause, cluster);
  return unavailable(`Redis gave no answer: ${words}`, words, cause);
}

export function describeRedisFault(cause: unknown, cluster: boolean): string {
  const reason = messageOf(cause);
  const remedy = findRemedy(reason, cluster);
  return remedy === undefined ? reason : `${remedy} (${reason})`;
}

function findRemedy(reason: string, cluster: boolean): string | undefined {
  if (!cluster && /^(MOVED|ASK|CROSSSLOT|CLUSTERDOWN)\b/.test(reason)) {
    return "it is a Redis Cluster node; use a redis+cluster:// URL or a Cluster client";
  }
  if (/cluster support disabled|unknown command .sentinel/i.test(reason))
    return "it is a single Redis; use a redis:// URL";
  if (/unknown command .eval/i.test(reason))
    return "the server runs no scripts; if it is a Sentinel, use redis+sentinel://hosts/master-name";
  if (/\bREADONLY\b/.test(reason))
    return "it is a replica; if this persists, use the URL of the primary";
  if (/\bSELECT \d+ failed: (?!NOAUTH|NOPERM|LOADING)/.test(reason)) {
    return "the server has no such database; remove the number from the url, and set a prefix instead";
  }
  if (reason.includes("TIME failed")) {
    return "the server forbids TIME in scripts, but all nodes count by its clock; grant +time, or use another server";
  }
  if (lacksPermission(reason)) {
    return "the Redis user lacks a permission; `redis-cli ACL LOG` names it, and SECURITY.md lists the required ones";
  }
  if (/\bglobal (variable )?'(struct|cjson)'/.test(reason)) {
    return "the server's Lua lacks the library struct or cjson; use Redis or Valkey, or in tests a limiter in memory";
  }
  if (isSlotMoving(reason)) {
    return "the key's Cluster slot is moving (TRYAGAIN); if this persists, run `redis-cli --cluster fix`";
  }
  if (/\bsentinels\b.*\b(NOAUTH|WRONGPASS)\b/.test(reason)) {
    return "the Sentinels need their own password; add ?sentinelPassword=… to the url, or correct it";
  }
  if (reason === "The client is closed") return "the client is not connected; call its connect()";
  if (/ replicas confirmed the write /.test(reason)) {
    return "a replica is down or slow; see `redis-cli INFO replication`";
  }
  if (/certificate|\b(SSL|TLS)\b|\baltnames\b/.test(reason)) {
    return "TLS failed; check rediss:// and the option tls (redis.tls in the service): ca, name, cert and key";
  }
  if (isOtherProtocol(reason))
    return "the server does not speak the Redis protocol; check the port, and whether it needs rediss://";
  if (/^no connection \(the connection is closed\)|\bECONNRESET\b/.test(reason)) {
    return (
      "the server closed the connection; if it always does, it may need rediss://, or be a proxy that rejects a " +
      "database number, a user name or replicas"
    );
  }
  return undefined;
}

/** Redis returns NOPERM for a command, and the other texts, depending on its version, for a command in a script. */
export function lacksPermission(reason: string): boolean {
  return /\bNOPERM\b|\buser\b.* (can't run|no permissions)/.test(reason);
}

/** Whether ioredis could not parse an answer. The second text is that of version 5. */
export function isOtherProtocol(reason: string): boolean {
  return /Unknown RESP type|as reply type byte/.test(reason);
}

/** While a slot moves, Redis rejects a call unless all its keys exist on one node. ioredis then goes in a circle. */
export function isSlotMoving(reason: string): boolean {
  return /\bTRYAGAIN\b|^Too many Cluster redirections.*\b(ASK|MOVED)\b/.test(reason);
}

/** Whether Redis rejected a write because it is a replica. Redis 6 reports that inside the script's error. */
export function isReadOnly(error: Error): boolean {
  return /\bREADONLY\b/.test(error.message);
}

/** Whether a call has failed because another node of a Cluster has its key. */
export function isRedirected(call: PromiseSettledResult<unknown>): call is PromiseRejectedResult {
  return call.status === "rejected" && /\bMOVED\b/.test(messageOf(call.reason));
}
