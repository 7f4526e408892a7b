// Keeps a log of changes from reaching the Redis of another deployment, as when a tunnel moves from staging to
// production. A log's secret identifies its deployment. See docs/design/changes.md.
//
// A Redis without our secret is either foreign, or is ours and has lost its data. At our usual address, it is ours if:
//   - it is the very server that we last used, or
//   - it has replaced that server: it did not run beside it, and has no log from before our last contact.
// A dashboard accepts only the very same server.

import { toMs } from "../../base/dates.ts";
import { type LogPage, NO_LOG, type RedisIdentity } from "../../cluster/cluster.ts";
import type { ChangeLog } from "../change-log.ts";

const FOREIGN =
  "this Redis may belong to another deployment, so this node exchanges no changes with it. To switch to that " +
  "deployment, restart the node without its saved changes. If this is the right Redis and it has lost the " +
  "changes, run `tidegate copy-changes`";

/** A new Redis may run beside the one that it replaces for this long, as in a rolling update. */
const OVERLAP_MS = 300_000;

/** What one reply has shown of a Redis. */
interface Contact {
  readonly redis: RedisIdentity;
  /** The time by the clock of that Redis. */
  readonly wallMs: number;
  /** Whether it had no log. */
  readonly isEmpty: boolean;
}

export class DeploymentGuard {
  readonly #log: ChangeLog;
  readonly #drawSecret: () => string;
  #isForeign = false;
  #isVouchedFor = false;
  /** The last Redis that was accepted. */
  #lastContact: Contact | undefined;

  constructor(log: ChangeLog, drawSecret: () => string) {
    this.#log = log;
    this.#drawSecret = drawSecret;
  }

  /** Whether the last page from Redis was rejected. */
  get isForeign(): boolean {
    return this.#isForeign;
  }

  /** Accepts any Redis while a task runs, because an operator has confirmed that it is the right one. */
  async whileVouchedFor<Result>(task: () => Promise<Result>): Promise<Result> {
    this.#isVouchedFor = true;
    try {
      return await task();
    } finally {
      this.#isVouchedFor = false;
    }
  }

  /**
   * Makes the Redis that sent a page the home of the log. Pages from peers need no check.
   * @throws Error if it may belong to another deployment, and this node has changes that could leak into it.
   */
  accept({ redis, wallMs, secret }: LogPage): void {
    if (redis === undefined) return;

    const log = this.#log;
    const contact = { redis, wallMs, isEmpty: secret === NO_LOG };
    const isSameDeployment = secret === log.secret || this.#isSuccessor(contact);
    this.#isForeign = !isSameDeployment && log.changes.length > 0 && !this.#isVouchedFor;
    if (this.#isForeign) throw new Error(FOREIGN);

    if (!isSameDeployment) this.#joinDeployment(secret);
    log.home = redis.address;
    this.#lastContact = contact;
  }

  /** Two deployments must never share a secret, and the compaction of one must not drop the other's changes. */
  #joinDeployment(secret: string): void {
    this.#log.secret = secret || this.#drawSecret();
    this.#log.compactedAt = "";
  }

  /** Whether a Redis without our log is still ours, and has only lost it. It may have a newly started log by now. */
  #isSuccessor(contact: Contact): boolean {
    const { redis, isEmpty } = contact;
    const { home, lastAt } = this.#log;
    const last = this.#lastContact;
    // A log that has never followed a Redis may move into any empty one.
    if (home === undefined) return isEmpty;
    if (home !== redis.address) return false;

    if (last !== undefined && isSameServer(redis, last.redis)) return true;
    // The address of a dashboard may be a tunnel, so it trusts only the very same server.
    if (redis.onlyWatches) return false;

    // If the server or its log already existed while ours was in use, it belongs to another deployment.
    if (last !== undefined && ranBeside(contact, last)) return false;
    // After a restart of this node, only the last change shows when the log was in use.
    const lastUsedMs = last?.wallMs ?? toMs(lastAt || 0);
    return isEmpty || redis.createdMs >= Math.floor(lastUsedMs);
  }
}

/** Whether both have the same copy of a log, or are the same process. Either fact may be unknown: 0 or "". */
function isSameServer(a: RedisIdentity, b: RedisIdentity): boolean {
  const isSameCopy = a.createdMs > 0 && a.createdMs === b.createdMs;
  const isSameProcess = a.runId !== "" && a.runId === b.runId;
  return isSameCopy || isSameProcess;
}

/** Whether a server was already running well before our last contact with another one. */
function ranBeside({ redis, wallMs }: Contact, last: Contact): boolean {
  const isLastProcessKnown = last.redis.runId !== "";
  const startedMs = wallMs - redis.uptimeMs;
  return isLastProcessKnown && startedMs < last.wallMs - OVERLAP_MS;
}
