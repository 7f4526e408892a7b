// Counts the nodes that have each policy, by heartbeats. About once a second, a node *announces* itself to the shared
// store with its *roster*: the names of its policies. The store answers with the rosters of all nodes that have done so
// recently. While the store is down, the last counts stay in use.
//
//   resting ── wake() ──► announce ──► the answer, or none ──► wait for the rest of a second ──► announce ──► …
//      ▲───── the last policy leaves, or the node is idle ─────────┘

import type { Random } from "../../../ports/random.ts";
import type { RemoteStore, RosterCounts } from "../../../ports/shared-store.ts";
import { BACKGROUND } from "../../../ports/timer.ts";
import { createSystemId } from "../../../runtime/system.ts";
import type { Timing } from "../queue/cohort-context.ts";
import { type TimedCall, withinTimeout } from "../queue/timed-call.ts";
import { ANNOUNCE_MS, GONE_MS, MIN_JITTER, NodeCount } from "./node-count.ts";

/** A client that the application provides may queue an announcement for long, or lose its answer. */
const ANSWER_TIMEOUT_MS = 30_000;
/** If the store has `restsWhenIdle`, a node rests after this many announcements without a request. */
const MAX_IDLE_ANNOUNCEMENTS = 6;
/** Separates the names in a roster. A policy's name cannot contain it. */
const SEPARATOR = ":";

/** The identity under which a node announces itself. Its connections share it, and each has its own LiveNodes. */
export interface Member {
  /** Created with the first policy, because a Cloudflare Worker has no random numbers while it loads. */
  id?: string;
  /** By policy name: the number of the node's limiters that have the policy. */
  readonly policies: Map<string, number>;
}

interface LiveNodesOptions extends Timing {
  readonly store: RemoteStore;
  readonly member: Member;
  readonly random: Random;
}

/** Whether a limiter finds the store unreachable. Announcements are then skipped. */
export type IsDown = () => boolean;

/** The state of the node when it began an announcement. */
interface Round {
  readonly askedAt: number;
  /** A policy that joins later is not in this roster, so the answer is not about it. */
  readonly counts: ReadonlyMap<string, NodeCount>;
}

type NodesByPolicy = Map<string, number>;

/** Announces a node over one connection to the store. */
export class LiveNodes {
  readonly #options: LiveNodesOptions;
  /** By policy name. */
  readonly #counts = new Map<string, NodeCount>();
  /** The highest count at the last answer. A new policy starts with it, because it may be added during an outage. */
  #highestCount = 1;
  /** The policies of the limiters on this connection, once for each limiter. `member.policies` has all connections. */
  #joinedPolicies = 0;
  /** Several limiters share this object. The one with the latest request has the best view of the store. */
  #isDown: IsDown | undefined;

  /** A node rests while it has no policy, or has been idle for long. */
  #state: "announcing" | "resting" = "resting";
  #idleAnnouncements = 0;
  /** Cancels the present step of the loop: the wait for the next announcement, or for an answer. */
  #cancelStep: (() => void) | undefined;

  constructor(options: LiveNodesOptions) {
    this.#options = options;
  }

  /** Adds a policy of a limiter, and returns its count. The first policy starts the announcements. */
  join(policy: string, expectedNodes: number, isDown: IsDown): NodeCount {
    const { member } = this.#options;
    member.id ??= createSystemId();
    member.policies.set(policy, (member.policies.get(policy) ?? 0) + 1);

    const count = this.#counts.get(policy) ?? new NodeCount(this.#highestCount);
    this.#counts.set(policy, count);
    count.expect(expectedNodes);

    this.#joinedPolicies += 1;
    this.wake(isDown);
    return count;
  }

  /** Call it for each request. A node that has rested registers like a new one, but keeps its last counts. */
  wake(isDown: IsDown): void {
    this.#isDown = isDown;
    this.#idleAnnouncements = 0;
    if (this.#state === "announcing" || this.#joinedPolicies === 0) return;

    this.#state = "announcing";
    for (const count of this.#counts.values()) count.resume();
    this.#announceSoon();
  }

  /** Removes a policy of a limiter. The last one stops the announcements. */
  leave(policy: string, isDown: IsDown): void {
    const { policies } = this.#options.member;
    const otherLimiters = policies.get(policy)! - 1;
    if (otherLimiters > 0) {
      policies.set(policy, otherLimiters);
    } else {
      policies.delete(policy);
      this.#counts.delete(policy);
    }

    this.#joinedPolicies -= 1;
    if (this.#joinedPolicies > 0) return;

    this.#counts.clear();
    if (this.#state === "announcing") this.#stopAndDeregister(isDown);
  }

  #stopAndDeregister(isDown: IsDown): void {
    const { member, store } = this.#options;
    this.#state = "resting";
    this.#cancelStep?.();

    const isUsedElsewhere = member.policies.size > 0;
    if (isUsedElsewhere || isDown()) return;

    // A ttl of 0 removes the node at once. If this call fails, the others stop counting it after GONE_MS.
    store.announce(member.id!, 0, "").catch(() => undefined);
  }

  /** Waits for a microtask, so that the first announcement has all policies of a new limiter. */
  #announceSoon(): void {
    let isCancelled = false;
    this.#cancelStep = () => {
      isCancelled = true;
    };
    Promise.resolve().then(() => {
      if (!isCancelled) this.#announce();
    });
  }

  #announce(): void {
    const round = { askedAt: this.#options.clock.now(), counts: new Map(this.#counts) };
    if (this.#isDown?.()) this.#endRound(round, undefined);
    else this.#awaitAnswer(round, this.#send());
  }

  async #awaitAnswer(round: Round, announcement: TimedCall<RosterCounts>): Promise<void> {
    let isCancelled = false;
    this.#cancelStep = () => {
      isCancelled = true;
      announcement.end(new Error("the limiter was closed"));
    };

    const answer = await announcement.answer.then(sumByPolicy).catch(() => undefined);
    if (!isCancelled) this.#endRound(round, answer);
  }

  /**
   * Updates the counts, and then plans the next announcement or rests.
   * @param answer undefined if the announcement was skipped or has failed.
   */
  #endRound(round: Round, answer: NodesByPolicy | undefined): void {
    const { store, clock } = this.#options;
    this.#updateCounts(round, answer);

    this.#idleAnnouncements += 1;
    if (store.restsWhenIdle && this.#idleAnnouncements >= MAX_IDLE_ANNOUNCEMENTS) {
      this.#state = "resting";
      return;
    }

    // An answer ages from the time of its request, so the interval begins there too. Otherwise, the answers of a busy
    // store would expire before the next ones arrive. "hybrid" would then give no credit, and keep that store busy.
    const elapsedMs = answer === undefined ? 0 : (clock.now() - round.askedAt) / 1_000;
    this.#announceLater(elapsedMs);
  }

  #send(): TimedCall<RosterCounts> {
    const { store, member } = this.#options;
    const roster = [...member.policies.keys()].sort().join(SEPARATOR);
    return withinTimeout(ANSWER_TIMEOUT_MS, this.#options, () =>
      store.announce(member.id!, GONE_MS, roster),
    );
  }

  #updateCounts({ counts, askedAt }: Round, answer: NodesByPolicy | undefined): void {
    let highest = 1;
    for (const [policy, count] of counts) {
      const nodes = answer?.get(policy);
      if (nodes === undefined) count.interrupt();
      else count.update(nodes, askedAt, this.#options.clock.now());

      highest = Math.max(highest, count.value);
    }
    if (answer !== undefined) this.#highestCount = highest;
  }

  /** @param elapsedMs the part of the interval that has already passed. */
  #announceLater(elapsedMs: number): void {
    const { timer, random } = this.#options;
    const jitter = MIN_JITTER + (1 - MIN_JITTER) * random.next();
    const delayMs = Math.max(Math.ceil(ANNOUNCE_MS * jitter - elapsedMs), 1);
    this.#cancelStep = timer.after(delayMs, () => this.#announce(), BACKGROUND);
  }
}

/** For example, 3 nodes with "api:login" and 2 with "api" make 5 for "api" and 3 for "login". */
function sumByPolicy(rosters: RosterCounts): NodesByPolicy {
  const sums: NodesByPolicy = new Map();
  for (const [roster, nodes] of rosters) {
    for (const policy of roster.split(SEPARATOR)) {
      sums.set(policy, (sums.get(policy) ?? 0) + nodes);
    }
  }
  return sums;
}
