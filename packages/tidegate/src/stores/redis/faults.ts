// Interprets the errors of Redis and its clients, which differ only in their text, and adds a remedy if there is one.

import { markNotRun, TidegateError, unavailable, wasNotRun } from "../../errors.ts";
import { messageOf } from "../../platform/message-of.ts";
import { asRecord } from "../../platform/untyped.ts";

export const NO_MOCK =
  "a mock such as ioredis-mock cannot run Tidegate's scripts, so test in memory: leave out the store";

/** Creates the error for a failed call. `cluster` is true if the client supports a Cluster. */
export function storeUnavailable(cause: unknown, cluster: boolean): TidegateError {
  if (cause instanceof TidegateError) return cause;

  const reason = describeRedisFault(cause, cluster);
  const error = unavailable(`Redis gave no answer: ${reason}`, reason, copyForLogs(cause));
  return showsNotRun(cause) ? markNotRun(error) : error;
}

/** Whether the error of a call shows that it has written nothing. */
export function showsNotRun(cause: unknown): boolean {
  const reason = messageOf(cause);
  const isRefused = /^(LOADING|BUSY|MASTERDOWN|CLUSTERDOWN|TRYAGAIN|NOAUTH|WRONGPASS)\b/.test(
    reason,
  );
  // Redis raises these at the first write of a script, or not at all. Redis 6 reports them inside the script's error.
  const isWriteRefused = /(^|: +-)(READONLY|MISCONF|OOM) /.test(reason);
  // If a command inside the script is not permitted, the error names the script, and others may have run before it.
  const isCallForbidden = /^NOPERM\b(?!.*\bscript\b)/.test(reason);
  // A script reads the time before anything else.
  const lacksTime = reason.includes("TIME failed");
  const hasNoConnection =
    /^(connect ECONNREFUSED|getaddrinfo|The client is (closed|offline)|Stream isn't writeable)/.test(
      reason,
    );
  const isForbidden = isCallForbidden || lacksTime;
  return wasNotRun(cause) || isRefused || isWriteRefused || isForbidden || hasNoConnection;
}

/**
 * A client's error may carry the command that failed, with the keys of callers. In ioredis 5, that of a failed login
 * has the password. Loggers print the cause of an error with all its fields, so we pass on only the harmless ones.
 */
function copyForLogs(error: unknown): Error {
  const { name = "Error", code } = asRecord(error);
  return Object.assign(new Error(messageOf(error)), { name, code });
}

/** Returns the message of an error, after a remedy if one is known: "REMEDY (MESSAGE)". */
export function describeRedisFault(cause: unknown, cluster: boolean): string {
  const reason = messageOf(cause);
  const remedy = KNOWN_FAULTS.find(({ matches }) => matches(reason, cluster))?.remedy;
  return remedy === undefined ? reason : `${remedy} (${reason})`;
}

interface KnownFault {
  /** Tests the error's message. It may come from Redis, from a client, or from Tidegate's own connection. */
  readonly matches: (reason: string, cluster: boolean) => boolean;
  readonly remedy: string;
}

/** The first match wins, so a special case stands before a general one. */
const KNOWN_FAULTS: readonly KnownFault[] = [
  // The URL or the client does not fit the server.
  {
    // "MOVED 3999 10.0.0.2:6379"
    matches: (reason, cluster) => !cluster && /^(MOVED|ASK|CROSSSLOT|CLUSTERDOWN)\b/.test(reason),
    remedy: "it is a Redis Cluster node; use a redis+cluster:// URL or a Cluster client",
  },
  {
    matches: (reason) => /cluster support disabled|unknown command .sentinel/i.test(reason),
    remedy: "it is a single Redis; use a redis:// URL",
  },
  {
    matches: (reason) => /unknown command .eval/i.test(reason),
    remedy:
      "the server runs no scripts; if it is a Sentinel, use redis+sentinel://hosts/master-name",
  },
  {
    matches: isReadOnly,
    remedy: "it is a replica; if this persists, use the URL of the primary",
  },
  {
    // From reconnecting-client.ts: "SELECT 20 failed: ERR DB index is out of range".
    matches: (reason) => /\bSELECT \d+ failed: (?!NOAUTH|NOPERM|LOADING)/.test(reason),
    remedy:
      "the server has no such database; remove the number from the url, and set a prefix instead",
  },

  // The server cannot run the script.
  {
    matches: (reason) => reason.includes("TIME failed"),
    remedy:
      "the server forbids TIME in scripts, but all nodes count by its clock; grant +time, or use another server",
  },
  {
    matches: lacksPermission,
    remedy:
      "the Redis user lacks a permission; `redis-cli ACL LOG` names it, and SECURITY.md lists the required ones",
  },
  {
    matches: (reason) => /\bglobal (variable )?'(struct|cjson)'/.test(reason),
    remedy:
      "the server's Lua lacks the library struct or cjson; use Redis or Valkey, or in tests a limiter in memory",
  },
  {
    matches: isSlotMoving,
    remedy:
      "the key's Cluster slot is moving (TRYAGAIN); if this persists, run `redis-cli --cluster fix`",
  },

  // A server cannot be reached.
  {
    matches: (reason) => /\bsentinels\b.*\b(NOAUTH|WRONGPASS)\b/.test(reason),
    remedy:
      "the Sentinels need their own password; add ?sentinelPassword=… to the url, or correct it",
  },
  {
    matches: (reason) => reason === "The client is closed",
    remedy: "the client is not connected; call its connect()",
  },
  {
    // From replicas.ts: "0 of 1 replicas confirmed the write within 80 ms".
    matches: (reason) => reason.includes(" replicas confirmed the write "),
    remedy: "a replica is down or slow; see `redis-cli INFO replication`",
  },
  {
    matches: (reason) => /certificate|\b(SSL|TLS)\b|\baltnames\b/.test(reason),
    remedy:
      "TLS failed; check rediss:// and the option tls (redis.tls in the service): ca, name, cert and key",
  },
  {
    matches: isOtherProtocol,
    remedy:
      "the server does not speak the Redis protocol; check the port, and whether it needs rediss://",
  },
  {
    matches: (reason) => /^no connection \(the connection is closed\)|\bECONNRESET\b/.test(reason),
    remedy:
      "the server closed the connection; if it always does, it may need rediss://, or be a proxy that rejects a " +
      "database number, a user name or replicas",
  },
];

/** Redis returns NOPERM for a command, and the other texts, depending on its version, for a command in a script. */
export function lacksPermission(reason: string): boolean {
  return /\bNOPERM\b|\buser\b.* (can't run|no permissions)/.test(reason);
}

/** Whether ioredis could not parse an answer. The second text is that of its version 5. */
export function isOtherProtocol(reason: string): boolean {
  return /Unknown RESP type|as reply type byte/.test(reason);
}

/**
 * While a Cluster moves a slot, it rejects a call unless all its keys exist on one node. The error is TRYAGAIN, or a
 * redirection that ioredis follows back and forth until it gives up.
 */
export function isSlotMoving(reason: string): boolean {
  return /\bTRYAGAIN\b|^Too many Cluster redirections.*\b(ASK|MOVED)\b/.test(reason);
}

/**
 * Whether a client has refused a command without sending it, because it has too many others. These are the errors of
 * Valkey GLIDE's `inflightRequestsLimit`, and of `commandsQueueMaxLength` and `acquireTimeout` in the package `redis`.
 */
export function isClientFull(reason: string): boolean {
  return [
    "Reached maximum inflight requests",
    "Inflight request limit exceeded",
    "The queue is full",
    "Timeout waiting for a client",
  ].some((start) => reason.startsWith(start));
}

/** Whether Redis rejected a write because it is a replica. Redis 6 reports that inside the script's error. */
export function isReadOnly(reason: string): boolean {
  return /\bREADONLY\b/.test(reason);
}

/** Whether a call has failed because another node of a Cluster has its key. */
export function isRedirected(call: PromiseSettledResult<unknown>): call is PromiseRejectedResult {
  return call.status === "rejected" && /\bMOVED\b/.test(messageOf(call.reason));
}
