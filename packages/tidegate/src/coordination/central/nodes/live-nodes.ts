// Counts the nodes that have each policy. A node announces itself about once a second, with one call for all its
// policies. While the store is unavailable, the last counts stay in use.

import type { Random } from "../../../ports/random.ts";
import type { RemoteStore, RosterCounts } from "../../../ports/shared-store.ts";
import { BACKGROUND } from "../../../ports/timer.ts";
import { createSystemId } from "../../../runtime/system.ts";
import type { Timing } from "../queue/tick.ts";
import { type TimedCall, withinTimeout } from "../queue/timeout.ts";
import { ANNOUNCE_MS, GONE_MS, NodeCount } from "./node-count.ts";

/** Timeout of an announcement. A client that the application provides may queue it for long, or lose its answer. */
const ANSWER_MS = 30_000;
/** Announcements after the last call, if the store has `restsWhenIdle`. */
const IDLE_ANNOUNCEMENTS = 6;
/** Separates the policy names in an announcement. A name cannot contain it. */
const SEPARATOR = ":";

/** A node as it announces itself, on all of its connections. */
export interface Member {
  /** Created with the first policy, because a Worker has no random numbers while it loads. */
  id?: string;
  /** By the name of a policy: the number of limiters that have it. */
  readonly policies: Map<string, number>;
}

export interface LiveNodesOptions extends Timing {
  readonly store: RemoteStore;
  readonly member: Member;
  readonly random: Random;
}

/** Whether a limiter finds the store unavailable. Announcements are then skipped. */
export type IsDown = () => boolean;

export class LiveNodes {
  readonly #options: LiveNodesOptions;
  readonly #counts = new Map<string, NodeCount>();
  /** The highest count at the last answer. A new policy starts with it, because it may be added during an outage. */
  #highest = 1;
  #cancelNext: (() => void) | undefined;
  #announcement: TimedCall<RosterCounts> | undefined;
  /** Calls of `join` without a `leave`. */
  #joined = 0;
  /** The outage check of the limiter that made the last call. */
  #isDown: IsDown | undefined;
  /** Announcements since the last call. */
  #sinceCall = 0;
  #isResting = true;

  constructor(options: LiveNodesOptions) {
    this.#options = options;
  }

  /** Adds a policy of a limiter, and returns its count. The first one starts the announcements. */
  join(policy: string, expectedNodes: number, isDown: IsDown): NodeCount {
    const { member } = this.#options;
    member.id ??= createSystemId();
    member.policies.set(policy, (member.policies.get(policy) ?? 0) + 1);
    const count = this.#counts.get(policy) ?? new NodeCount(this.#highest);
    this.#counts.set(policy, count);
    count.expect(expectedNodes);
    this.#joined += 1;
    this.wake(isDown);
    return count;
  }

  /** Call it with each call of a limiter. A node that has rested joins like a new one, but with its last counts. */
  wake(isDown: IsDown): void {
    this.#isDown = isDown;
    this.#sinceCall = 0;
    if (!this.#isResting || this.#joined === 0) return;
    this.#isResting = false;
    for (const count of this.#counts.values()) count.resume();
    this.#announceSoon();
  }

  /** Removes a policy of a limiter. After the last one, announces that this node leaves, and waits for no answer. */
  leave(policy: string, isDown: IsDown): void {
    const { member, store } = this.#options;
    const limiters = member.policies.get(policy)! - 1;
    if (limiters > 0) member.policies.set(policy, limiters);
    else for (const byName of [member.policies, this.#counts]) byName.delete(policy);
    this.#joined -= 1;
    if (this.#joined > 0) return;
    this.#counts.clear();
    if (this.#isResting) return;
    this.#isResting = true;
    this.#cancelNext?.();
    this.#announcement?.end(new Error("the limiter was closed"));
    this.#announcement = undefined;
    // If this fails, the other nodes stop counting this one after GONE_MS.
    if (member.policies.size === 0 && !isDown())
      store.announce(member.id!, 0, "").catch(() => undefined);
  }

  /** Waits for a microtask, so that the first announcement has all policies of a new limiter. */
  #announceSoon(): void {
    let isCancelled = false;
    this.#cancelNext = () => {
      isCancelled = true;
    };
    void Promise.resolve().then(() => (isCancelled ? undefined : this.#announce()));
  }

  async #announce(): Promise<void> {
    const { store, member, clock } = this.#options;
    const askedAt = clock.now();
    const counts = [...this.#counts];
    const announce = () =>
      store.announce(member.id!, GONE_MS, [...member.policies.keys()].sort().join(SEPARATOR));
    const call = this.#isDown?.() ? undefined : withinTimeout(ANSWER_MS, this.#options, announce);
    this.#announcement = call;
    const answer = call && (await call.answer.then(nodesByPolicy).catch(() => undefined));
    // The node has left meanwhile.
    if (this.#announcement !== call) return;

    for (const [policy, count] of counts) {
      if (answer?.has(policy)) count.update(answer.get(policy)!, askedAt, clock.now());
      else count.interrupt();
    }
    if (answer) this.#highest = counts.reduce((max, [, { value }]) => Math.max(max, value), 1);

    this.#sinceCall += 1;
    this.#isResting = store.restsWhenIdle && this.#sinceCall >= IDLE_ANNOUNCEMENTS;
    if (this.#isResting) return;

    // An answer ages from the time of its request, so the interval begins there too. Otherwise the answers of a busy
    // store would expire before the next ones arrive, and each gap in the credit would keep that store busy.
    const waitedMs = answer === undefined ? 0 : (clock.now() - askedAt) / 1_000;
    this.#announceLater(waitedMs);
  }

  /** Plans the next announcement. `waitedMs` is the part of the interval that has already passed. */
  #announceLater(waitedMs: number): void {
    const { timer, random } = this.#options;
    const intervalMs = ANNOUNCE_MS * (0.75 + 0.25 * random.next());
    const delayMs = Math.max(Math.ceil(intervalMs - waitedMs), 1);
    this.#cancelNext = timer.after(delayMs, () => void this.#announce(), BACKGROUND);
  }
}

function nodesByPolicy(rosters: RosterCounts): Map<string, number> {
  const sums = new Map<string, number>();
  for (const [roster, nodes] of rosters)
    for (const policy of roster.split(SEPARATOR)) sums.set(policy, (sums.get(policy) ?? 0) + nodes);
  return sums;
}
