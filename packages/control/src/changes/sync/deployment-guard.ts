// Keeps a log of changes from reaching the Redis of another deployment, as when a tunnel moves from staging to
// production. A log's secret identifies its deployment. See docs/design/changes.md.

import { toMs } from "../../base/dates.ts";
import type { LogPage, RedisIdentity } from "../../cluster/cluster.ts";
import type { ChangeLog } from "../change-log.ts";

const FOREIGN =
  "this Redis may belong to another deployment, so this node exchanges no changes with it. To switch to that " +
  "deployment, restart the node without its saved changes. If this is the right Redis and it has lost the " +
  "changes, run `tidegate copy-changes`";

/** A new Redis may run beside the one that it replaces for this long, as in a rolling update. */
const OVERLAP_MS = 300_000;

interface Contact {
  readonly redis: RedisIdentity;
  /** The time by the clock of that Redis. */
  readonly wallMs: number;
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
    const contact = { redis, wallMs };
    const isSameDeployment = secret === log.secret || this.#isSuccessor(contact, secret);
    this.#isForeign = !isSameDeployment && log.changes.length > 0 && !this.#isVouchedFor;
    if (this.#isForeign) throw new Error(FOREIGN);

    if (!isSameDeployment) {
      // Two deployments must never share a secret, and the compaction of one must not drop the other's changes.
      log.secret = secret || this.#drawSecret();
      log.compactedAt = "";
    }
    log.home = redis.address;
    this.#lastContact = contact;
  }

  /** Whether a Redis without our log is still ours, and has only lost it. It may have a newly started log by now. */
  #isSuccessor({ redis, wallMs }: Contact, secret: string): boolean {
    const { home, lastAt } = this.#log;
    const last = this.#lastContact;
    const isEmpty = secret === "";
    if (home !== redis.address) return home === undefined && isEmpty;

    const isSameCopy = redis.createdMs > 0 && redis.createdMs === last?.redis.createdMs;
    const isSameProcess = redis.runId !== "" && redis.runId === last?.redis.runId;
    if (isSameCopy || isSameProcess) return true;
    // The address of a dashboard may be a tunnel, so it trusts only the very same server.
    if (redis.onlyWatches) return false;

    // If the server or its log already existed while ours was in use, it belongs to another deployment.
    const startedMs = wallMs - redis.uptimeMs;
    if (last?.redis.runId && startedMs < last.wallMs - OVERLAP_MS) return false;
    const lastUsedMs = last?.wallMs ?? toMs(lastAt || 0);
    return isEmpty || redis.createdMs >= Math.floor(lastUsedMs);
  }
}
