// This node's copy of the log of changes. It follows the primary copy, and writes back changes that the primary lacks,
// for example after a restart of Redis.

import { hash } from "node:crypto";
import { messageOf } from "tidegate/validation";
import { ProblemError } from "../../base/problem.ts";
import { drawBytes } from "../../base/random.ts";
import type { Timers } from "../../base/timers.ts";
import { withoutOverlap } from "../../base/without-overlap.ts";
import { type Cluster, type LogReplica, POLL_MS, type Version } from "../cluster/cluster.ts";
import { writeChangeFile } from "./change-file.ts";
import { type ChangeLog, mergeLogs, parseLog } from "./change-log.ts";
import type { Problems } from "./problems.ts";

export interface SharedLogOptions {
  /** Undefined if this node keeps no file. */
  readonly file: string | undefined;
  readonly timers: Timers;
  readonly problems: Problems;
  readonly changed: (log: ChangeLog, before: ChangeLog) => void;
}

const ANTI_ENTROPY_MS = 1_000;
/** Shorter failures are no problem: a peer restarts, or Redis fails over. */
const PATIENCE_MS = 5_000;
/** An attempt fails only if that of another node succeeds. */
const MAX_ATTEMPTS = 50;

export class SharedLog implements LogReplica {
  log: ChangeLog;
  #version: Version;
  #savedDigest: string;
  #cluster: Cluster | undefined;
  #syncedAtMs: number;
  #stops: (() => void)[] = [];
  readonly #options: SharedLogOptions;
  readonly #updates = createQueue();
  readonly #writes = createQueue();

  /** @param saved the log from the file. */
  constructor(options: SharedLogOptions, saved?: ChangeLog) {
    const secret = `${options.timers.timestamp()} ${drawBytes(32).toString("base64url")}`;
    this.log = saved ?? { format: 1, secret, compactedAt: "", changes: [] };
    this.#version = versionOf(this.log);
    this.#savedDigest = this.#version.digest;
    this.#syncedAtMs = options.timers.now();
    this.#options = options;
  }

  /** Starts to follow the other copies. */
  follow(cluster: Cluster): void {
    this.#cluster = cluster;
    const { timers } = this.#options;
    this.#stops = [
      timers.every(
        POLL_MS,
        withoutOverlap(() => this.#followPrimary()),
      ),
      timers.every(
        ANTI_ENTROPY_MS,
        withoutOverlap(() => this.#repair()),
      ),
    ];
  }

  /** Exchanges changes with the other copies now. Never rejects. */
  async catchUp(): Promise<void> {
    await Promise.all([this.#followPrimary(), this.#repair()]);
  }

  /** Resolves when the file is written. */
  async stop(): Promise<void> {
    for (const stop of this.#stops) stop();
    await this.#writes(async () => undefined);
  }

  /**
   * Stores a changed log in the primary, and returns it. If another node was faster, calls `change` again.
   * @throws ProblemError if the primary does not answer, or the error of `change`.
   */
  update(change: (log: ChangeLog) => ChangeLog): Promise<ChangeLog> {
    return this.#updates(async () => {
      for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt += 1) {
        // After a failure, another peer is the primary.
        const { primary, digest } = await this.#readPrimary()
          .catch(() => this.#readPrimary())
          .catch(refuse("Nothing was changed"));
        const next = change(this.log);
        const outcome = primary === this ? "Nothing was changed" : UNCERTAIN;
        if (!(await primary.swap(digest, versionOf(next)).catch(refuse(outcome)))) continue;
        await this.#adopt(next);
        return next;
      }
      throw new ProblemError(
        "overloaded",
        "Too many changes at once. Nothing was changed; try again.",
      );
    });
  }

  async read(known: string): ReturnType<LogReplica["read"]> {
    return known === this.#version.digest ? { digest: known } : this.#version;
  }

  swap(expected: string, next: Version): Promise<boolean> {
    return this.#writes(async () => {
      if (expected !== this.#version.digest) return false;
      const log = mergeLogs(this.log, parseLog(next.text));
      await this.#save(log, versionOf(log));
      // Not awaited: its write waits for this one.
      this.#adopt(log);
      return true;
    });
  }

  async #followPrimary(): Promise<void> {
    const { timers, problems } = this.#options;
    try {
      await this.#sync(this.#cluster!.primary());
      this.#syncedAtMs = timers.now();
      problems.set("sync", []);
    } catch (error) {
      if (timers.now() - this.#syncedAtMs < PATIENCE_MS || problems.of("sync").length > 0) return;
      const problem = `cannot exchange changes of limits; the known ones stay in force: ${messageOf(error)}`;
      problems.set("sync", [problem]);
    }
  }

  /** Reaches peers that have another primary, and retries a failed write of the file. */
  async #repair(): Promise<void> {
    const replica = this.#cluster!.next();
    if (replica !== undefined) await this.#sync(replica).catch(() => undefined);
    await this.#saveOrReport();
  }

  async #sync(replica: LogReplica): Promise<void> {
    const digest = await this.#pull(replica);
    if (digest !== this.#version.digest) await replica.swap(digest, this.#version);
  }

  async #readPrimary(): Promise<{ primary: LogReplica; digest: string }> {
    if (this.#cluster === undefined) throw new Error("the service is starting");
    const primary = this.#cluster.primary();
    return { primary, digest: await this.#pull(primary) };
  }

  /** Adds the changes of a copy to this one, and returns the digest of that copy. */
  async #pull(replica: LogReplica): Promise<string> {
    const { digest, text } = await replica.read(this.#version.digest);
    if (digest === "" && this.log.changes.length > 0)
      this.#options.problems.recur("lost", "", LOST);
    if (text !== undefined) this.#adopt(parseLog(text));
    return digest;
  }

  /** Applies the changes at once, and resolves when they are in the file. */
  #adopt(other: ChangeLog): Promise<void> {
    const before = this.log;
    const log = mergeLogs(before, other);
    const version = versionOf(log);
    if (version.digest !== this.#version.digest) {
      this.log = log;
      this.#version = version;
      this.#options.changed(log, before);
    }
    return this.#saveOrReport();
  }

  #saveOrReport(): Promise<void> {
    const { problems } = this.#options;
    return this.#writes(() => this.#save(this.log, this.#version)).then(
      () => problems.set("save", []),
      (error: unknown) => problems.set("save", [messageOf(error)]),
    );
  }

  async #save({ changes }: ChangeLog, { digest, text }: Version): Promise<void> {
    const { file } = this.#options;
    if (file === undefined || changes.length === 0 || digest === this.#savedDigest) return;
    await writeChangeFile(file, text);
    this.#savedDigest = digest;
  }
}

const LOST =
  "Redis has lost the log of changes; this node writes its blocks and overrides back. " +
  "Check that Redis has persistence and maxmemory-policy noeviction, or set changes.file";
const UNCERTAIN = "The change may not be stored; look at the list of changes before you repeat it";

function refuse(outcome: string): (error: unknown) => never {
  return (error) => {
    throw new ProblemError("not-stored", `${outcome}: ${messageOf(error)}.`);
  };
}

function versionOf(log: ChangeLog): Version {
  const text = JSON.stringify(log);
  return { text, digest: hash("sha256", text, "base64url") };
}

/** Returns a function that runs tasks one after another. */
function createQueue(): <Result>(task: () => Promise<Result>) => Promise<Result> {
  let last: Promise<unknown> = Promise.resolve();
  return (task) => {
    const result = last.then(task);
    last = result.catch(() => undefined);
    return result;
  };
}
