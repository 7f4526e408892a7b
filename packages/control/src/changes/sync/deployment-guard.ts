// Keeps a log of changes from reaching the Redis of another deployment: docs/design/changes.md.

import { toMs } from "../../base/dates.ts";
import type { LogPage } from "../../cluster/cluster.ts";
import type { ChangeLog } from "../change-log.ts";

const FOREIGN =
  "this Redis may belong to another deployment, so this node exchanges no changes with it. To switch to that " +
  "deployment, restart the node without its saved changes. If this is the right Redis and it has lost the " +
  "changes, run `tidegate copy-changes`";

/** A new Redis may run beside the one that it replaces for this long, as in a rolling update. */
const OVERLAP_MS = 300_000;

export class DeploymentGuard {
  /** Whether the last page was rejected. */
  isForeign = false;
  /** Set while an operator vouches for the Redis. */
  isVouchedFor = false;
  readonly #log: ChangeLog;
  readonly #drawSecret: () => string;
  #last: Pick<LogPage, "redis" | "wallMs"> | undefined;

  constructor(log: ChangeLog, drawSecret: () => string) {
    this.#log = log;
    this.#drawSecret = drawSecret;
  }

  /** @throws Error if the page may be from another deployment, and this node has changes that could leak into it. */
  check(page: LogPage): LogPage {
    const log = this.#log;
    const { redis, wallMs, secret } = page;
    if (redis === undefined) return page;
    const isOwn = secret === log.secret || this.#isSuccessor(page);
    this.isForeign = !isOwn && log.changes.length > 0 && !this.isVouchedFor;
    if (this.isForeign) throw new Error(FOREIGN);
    // Take a new secret and forget the compaction time. Two deployments must never share a secret, and one's compaction
    // must not drop the other's changes.
    if (!isOwn) Object.assign(log, { secret: secret || this.#drawSecret(), compactedAt: "" });
    log.home = redis.address;
    this.#last = { redis, wallMs };
    return page;
  }

  /** Whether a Redis without our log is still ours, and has only lost it. It may hold a newly started log by now. */
  #isSuccessor({ redis, secret, wallMs }: LogPage): boolean {
    const { address, createdMs, runId, uptimeMs, onlyWatches } = redis!;
    const { home, lastAt } = this.#log;
    const last = this.#last;
    if (home !== address) return home === undefined && secret === "";
    if (createdMs > 0 && createdMs === last?.redis?.createdMs) return true;
    if (runId !== "" && runId === last?.redis?.runId) return true;
    // The address of a dashboard may be a tunnel, so it trusts only the very same server.
    if (onlyWatches) return false;
    // If the server or its log already existed while ours was in use, it belongs to another deployment.
    if (last?.redis?.runId && wallMs - uptimeMs < last.wallMs - OVERLAP_MS) return false;
    return secret === "" || createdMs >= Math.floor(last?.wallMs ?? toMs(lastAt || 0));
  }
}
