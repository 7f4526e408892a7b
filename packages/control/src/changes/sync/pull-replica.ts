// Reads another copy of the log of changes, a replica, page by page, and adds its changes to this node's log. Each page
// also has the replica's head, with its digest: a checksum, which is the sum of the weights of all its changes.

import { inSlices, mapSteps } from "../../base/slices.ts";
import { DIGEST_RANGE, type LogPage, type LogReplica } from "../../cluster/cluster.ts";
import { type Change, parseChange, tryParseChange, weightOf } from "../change.ts";
import type { ChangeLog } from "../change-log.ts";
import type { DeploymentGuard } from "./deployment-guard.ts";
import type { LocalLog, LocalLogOptions } from "./local-log.ts";

/** No replica has this digest, so each sends all its changes. */
const NO_DIGEST = -1;

export interface PullContext extends Pick<LocalLogOptions, "timers" | "sharedClock" | "problems"> {
  /** For reading. Changes go through `local`. */
  readonly log: ChangeLog;
  readonly local: LocalLog;
  readonly guard: DeploymentGuard;
}

/** The result of reading a whole replica. */
export interface Inventory {
  readonly lastPage: LogPage;
  readonly ids: ReadonlySet<string>;
  /** Its changes that our log has not taken, because they are older than our compaction. */
  readonly tooOld: readonly Change[];
  /**
   * "complete": the changes that were read add up to the replica's digest.
   * "changed": they do not, but the replica was written to during the read.
   * "damaged": they do not, although its digest was the same on all pages.
   */
  readonly state: "complete" | "changed" | "damaged";
}

/** Pulls the changes after a position; none if both copies are equal. Returns the last page. */
export function pullAfter(
  context: PullContext,
  replica: LogReplica,
  position: number,
): Promise<LogPage> {
  return pull(context, replica, { knownDigest: context.log.digest, after: position });
}

/** Pulls all changes, and checks that they add up to the digest that the replica states. */
export async function pullAll(context: PullContext, replica: LogReplica): Promise<Inventory> {
  const ids = new Set<string>();
  const tooOld: Change[] = [];
  const statedDigests = new Set<number>();
  let digest = 0;
  const onPageAdded = (changes: readonly Change[], page: LogPage) => {
    statedDigests.add(page.digest);
    for (const change of changes) {
      ids.add(change.id);
      digest = (digest + weightOf(change)) % DIGEST_RANGE;
      if (context.log.find(change.id) === undefined) tooOld.push(change);
    }
  };
  const lastPage = await pull(context, replica, { knownDigest: NO_DIGEST, after: 0, onPageAdded });

  if (digest === lastPage.digest) return { lastPage, ids, tooOld, state: "complete" };
  return { lastPage, ids, tooOld, state: statedDigests.size > 1 ? "changed" : "damaged" };
}

interface PullOptions {
  /** A replica with this digest sends no changes. */
  readonly knownDigest: number;
  /** The position to start from. */
  readonly after: number;
  readonly onPageAdded?: (changes: readonly Change[], page: LogPage) => void;
}

/** Adds a replica's changes after a position to our log, and then adopts its head. Returns the last page. */
async function pull(
  context: PullContext,
  replica: LogReplica,
  { knownDigest, after, onPageAdded }: PullOptions,
): Promise<LogPage> {
  const { local, guard, timers } = context;
  // If a damaged replica can be discarded, its unreadable changes are skipped. Otherwise they fail the sync.
  const parse = replica.discard ? tryParseChange : parseChange;

  const askedAtMs = timers.now();
  let page = await replica.read(knownDigest, after);
  guard.accept(page);
  recordClock(context, replica, page, askedAtMs);

  for (;;) {
    if (page.entries.length > 0) local.requireRoom();
    const parsed = await inSlices(mapSteps(page.entries, parse), timers);
    const changes = parsed.filter((change) => change !== undefined);
    await local.add(changes);
    onPageAdded?.(changes, page);
    if (page.isLast) break;

    page = await replica.read(knownDigest, page.position);
    guard.accept(page);
  }
  await local.adoptIfEqual(page);
  return page;
}

/** Reports a clock skew, even though the shared clock corrects for it: the shared clock may be the wrong one. */
function recordClock(
  context: PullContext,
  { name }: LogReplica,
  page: LogPage,
  askedAtMs: number,
): void {
  const { sharedClock, problems } = context;
  const aheadMs = sharedClock.record(name, page, askedAtMs);
  if (aheadMs === 0) return;

  const seconds = `${Math.round(Math.abs(aheadMs) / 1_000)} s`;
  const problem =
    `the clock of this node is ${seconds} ${aheadMs > 0 ? "ahead of" : "behind"} that of ${name}; blocks and ` +
    "overrides expire by the clock of Redis, or of most peers; fix the clock that is wrong, for example with NTP";
  problems.reportRecurring("clock", problem);
}
