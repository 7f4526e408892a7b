// Records each reload of the configuration file in the log of changes, with one entry for each policy that it changes.
//
// All nodes reload the same file, but the log should show that once. So each entry has a `transition`, a hash of the
// old and the new version. A node that finds an entry with its own transition "claims" that entry instead of adding
// one. It claims only entries that are later than its start and its previous claim, because a file may be changed,
// restored, and changed again in the same way.
//
// A reload never waits for the log, since the file is the only way to change a limit while Redis is down. Its entries
// wait in memory until they can be stored.

import { type Change, type ChangeLog, digestOf, type SharedClock } from "tidegate-control";
import {
  inSlices,
  type Logger,
  type Steps,
  type Timers,
  toIso,
  toMs,
  within,
  withoutOverlap,
} from "tidegate-control/base";
import { formatNumber, listFirstNames } from "../../base/words.ts";
import type { KeyCounts } from "../resources.ts";
import {
  compareFiles,
  describeDifference,
  type PolicyDifference,
  readRunTimeState,
  type Versions,
} from "./compare-files.ts";
import type { Control } from "./control.ts";
import { drawId } from "./edits.ts";

/** Stands for the policy in an entry about the rest of the file. Only callers who may read all policies see it. */
const WHOLE_FILE = "*";

/** Envoy's files may change thousands of policies at once. The others share one entry. */
const MAX_ENTRIES = 20;
const MAX_SUMMARY_LENGTH = 1_000;
/** During a long outage, the entries of the oldest reloads give way. */
const MAX_WAITING = 1_000;
const RETRY_EVERY_MS = 1_000;
const CLOSE_TIMEOUT_MS = 1_000;
/** An entry that is stored later than this states the time of its reload. */
const LATE_MS = 5_000;
/** The nodes of a deployment get a new file within this time. */
const ROLLOUT_MS = 600_000;

/** A reload that this node has applied. */
export interface Reload {
  readonly node: string;
  /** The names of the files that have changed. */
  readonly file: string | undefined;
  /** The policies that differ, by name. */
  readonly policies: ReadonlyMap<string, Versions>;
  /** The other top-level settings that differ, such as `access`, by name. */
  readonly settings: ReadonlyMap<string, { readonly before: unknown; readonly after: unknown }>;
}

type Content = Pick<Change, "policy" | "summary" | "keys" | "transition">;
type Draft = Content & Pick<Reload, "node" | "file"> & { readonly reloadedAt: string };

interface ReloadLogParts {
  readonly control: Control;
  readonly sharedClock: SharedClock;
  readonly timers: Timers;
  readonly logger: Logger;
}

export class ReloadLog {
  readonly #parts: ReloadLogParts;
  readonly #flush = withoutOverlap(() => this.#storeWaiting());
  readonly #stopRetrying: () => void;
  #counted = Promise.resolve();
  /** Oldest first. */
  #waiting: Draft[] = [];
  /** The time just before the first entry that this node may claim, unless `#claimedMs` has a later one. */
  readonly #startMs: number;
  /** By policy: the time of the last entry that this node has added or claimed. */
  readonly #claimedMs = new Map<string, number>();

  constructor(parts: ReloadLogParts) {
    const { control, sharedClock, timers } = parts;
    this.#parts = parts;
    this.#startMs = toMs(control.changes.log.nextTime(sharedClock.nowMs())) - 1;
    this.#stopRetrying = timers.every(RETRY_EVERY_MS, this.#flush);
  }

  /** Resolves when the reloads so far are counted, and ahead of any later change on their way to the log. */
  get counted(): Promise<void> {
    return this.#counted;
  }

  /** Counts the differences and stores them, in the background. */
  record(reload: Reload): void {
    const { timers, logger } = this.#parts;
    const reloadedAt = timers.timestamp();
    this.#counted = this.#counted
      .then(() => this.#addDrafts(reload, reloadedAt))
      .catch((error) => logger.error({ err: error }, "internal error: a reload was not recorded"));
  }

  async #addDrafts(reload: Reload, reloadedAt: string): Promise<void> {
    const { timers, logger } = this.#parts;
    const { node, file } = reload;

    for (const content of await inSlices(this.#describe(reload), timers)) {
      const { policy, summary, keys } = content;
      if (keys?.losePlan) logger.warn({ policy, reason: summary }, "a reload has taken plans away");
      this.#waiting.push({ ...content, node, file, reloadedAt });
    }
    this.#waiting = this.#waiting.slice(-MAX_WAITING);
    void this.#flush();
  }

  async close(): Promise<void> {
    const { timers, logger } = this.#parts;
    this.#stopRetrying();
    await this.#counted;
    if (this.#waiting.length > 0) await within(CLOSE_TIMEOUT_MS, timers, this.#flush());

    for (const { policy, summary } of this.#waiting.slice(-MAX_ENTRIES)) {
      logger.warn(
        { policy, reason: summary },
        "a reload could not be stored in the log of changes",
      );
    }
  }

  *#describe({ policies, settings }: Reload): Steps<Content[]> {
    const { control, sharedClock } = this.#parts;
    const { log } = control.changes;
    const nowMs = sharedClock.nowMs();

    const contents: Content[] = [];
    for (const [policy, versions] of policies) {
      const runTime = yield* readRunTimeState(log, policy, nowMs);
      const difference = yield* compareFiles(versions, runTime, nowMs);
      if (difference === undefined) continue;

      const transition = digestOf([versions.before?.digest, versions.after?.digest]);
      const summary = summarize(difference);
      contents.push({ policy, summary, keys: difference.keys, transition });
    }

    // The policies whose keys lose the most plans keep entries of their own.
    contents.sort((a, b) => b.keys!.losePlan - a.keys!.losePlan);
    const entries = contents.slice(0, MAX_ENTRIES);
    const others = contents.slice(MAX_ENTRIES);
    if (others.length > 0 || settings.size > 0) entries.push(describeRest(others, settings));
    return entries;
  }

  /** Never rejects. The node reports an unreachable log already, and the timer tries again. */
  async #storeWaiting(): Promise<void> {
    while (this.#waiting.length > 0) {
      const drafts = new Set(this.#waiting);
      let claims = new Map<string, number>();
      try {
        await this.#parts.control.changes.update((log) => {
          claims = new Map(this.#claimedMs);
          return this.#claimOrAdd(log, drafts, claims);
        });
      } catch {
        return;
      }

      for (const [policy, atMs] of claims) this.#claimedMs.set(policy, atMs);
      this.#waiting = this.#waiting.filter((draft) => !drafts.has(draft));
    }
  }

  /** Returns the changes for the drafts that the log lacks, and notes the time of each draft's entry in `claims`. */
  *#claimOrAdd(
    log: ChangeLog,
    drafts: Iterable<Draft>,
    claims: Map<string, number>,
  ): Steps<Change[]> {
    const reloads: Change[] = [];
    for (const change of log.changes) {
      if (change.kind === "reload") reloads.push(change);
      yield;
    }

    const firstMs = toMs(log.nextTime(this.#parts.sharedClock.nowMs()));
    const added: Change[] = [];
    for (const draft of drafts) {
      // An old entry that a later reload has replaced, such as a canary's that was rolled back, is another event.
      const lastAt = reloads.findLast(({ policy }) => policy === draft.policy)?.at;
      const isCurrent = (at: string) =>
        at === lastAt || toMs(draft.reloadedAt) - toMs(at) < ROLLOUT_MS;

      const sinceMs = claims.get(draft.policy) ?? this.#startMs;
      let entry = reloads.find(
        ({ policy, transition, at }) =>
          policy === draft.policy &&
          transition === draft.transition &&
          toMs(at) > sinceMs &&
          isCurrent(at),
      );
      if (entry === undefined) {
        const revision = log.revision + added.length + 1;
        // Each entry gets a time of its own, so that another node can claim them one after the other.
        entry = toChange(draft, { revision, at: toIso(firstMs + added.length) });
        added.push(entry);
      }
      claims.set(draft.policy, toMs(entry.at));
      yield;
    }
    return added;
  }
}

function summarize(difference: PolicyDifference): string {
  const summary = describeDifference(difference).join("; ");
  return summary.length > MAX_SUMMARY_LENGTH ? `${summary.slice(0, MAX_SUMMARY_LENGTH)}…` : summary;
}

/** Returns one entry for the policies that get none of their own, and for the other settings. */
function describeRest(others: readonly Content[], settings: Reload["settings"]): Content {
  const transition = digestOf([others.map((content) => content.transition), [...settings]]);
  const phrases = [...settings.keys()].map((name) => `${name} was edited`);
  if (others.length === 0) return { policy: WHOLE_FILE, summary: phrases.join("; "), transition };

  const keys = others.map((content) => content.keys!).reduce(addCounts);
  const names = listFirstNames(others.map(({ policy }) => policy));
  const definition = [
    `further policies differ (${formatNumber(others.length)}): ${names}`,
    ...phrases,
  ];
  return { policy: WHOLE_FILE, summary: summarize({ definition, keys }), keys, transition };
}

function addCounts(a: KeyCounts, b: KeyCounts): KeyCounts {
  const sums = { ...a };
  for (const kind of Object.keys(sums) as (keyof KeyCounts)[]) sums[kind] += b[kind];
  return sums;
}

function toChange(
  { node, file = "the configuration", reloadedAt, ...content }: Draft,
  { revision, at }: Pick<Change, "revision" | "at">,
): Change {
  const isLate = toMs(at) - toMs(reloadedAt) > LATE_MS;
  return {
    id: drawId(),
    revision,
    at,
    kind: "reload",
    ...content,
    author: node,
    caller: node,
    reason: `reloaded ${file}${isLate ? ` at ${reloadedAt}` : ""}`,
    before: null,
    after: null,
    wasSet: false,
    isSet: false,
  };
}
