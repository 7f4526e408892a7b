// Counts the nodes that have each policy, over one connection to the shared store. While a limiter on that connection
// has a policy, a heartbeat announces this node to the store, and each answer updates the counts. While the store is
// down, the last counts stay in use.

import { Heartbeat, type HeartbeatOptions, type IsDown, type Round } from "./heartbeat.ts";
import type { NodesByPolicy } from "./member.ts";
import { NodeCount } from "./node-count.ts";

export class LiveNodes {
  readonly #options: HeartbeatOptions;
  readonly #heartbeat: Heartbeat;
  /** By policy name. */
  readonly #counts = new Map<string, NodeCount>();
  /** The highest count at the last answer. A new policy starts with it, because it may be added during an outage. */
  #highestCount = 1;
  /** The calls of join() that have had no leave() yet. The node may have further policies on other connections. */
  #joinedPolicies = 0;

  constructor(options: HeartbeatOptions) {
    this.#options = options;
    this.#heartbeat = new Heartbeat(options, () => this.#beginRound());
  }

  /** Adds a policy of a limiter, and returns its count. The first policy starts the heartbeat. */
  join(policy: string, expectedNodes: number, isDown: IsDown): NodeCount {
    this.#options.member.add(policy);

    const count = this.#counts.get(policy) ?? new NodeCount(this.#highestCount);
    this.#counts.set(policy, count);
    count.expect(expectedNodes);

    this.#joinedPolicies += 1;
    this.wake(isDown);
    return count;
  }

  /** Call it for each request. A node that has been idle registers like a new one, but keeps its last counts. */
  wake(isDown: IsDown): void {
    this.#heartbeat.recordRequest(isDown);
    if (this.#heartbeat.isRunning || this.#joinedPolicies === 0) return;

    for (const count of this.#counts.values()) count.resume();
    this.#heartbeat.start();
  }

  /** Removes a policy of a limiter. The last one stops the heartbeat. */
  leave(policy: string, isDown: IsDown): void {
    const { member } = this.#options;
    member.remove(policy);
    if (!member.has(policy)) this.#counts.delete(policy);

    this.#joinedPolicies -= 1;
    if (this.#joinedPolicies > 0) return;

    this.#counts.clear();
    if (this.#heartbeat.isRunning) this.#stopAndDeregister(isDown);
  }

  #stopAndDeregister(isDown: IsDown): void {
    const { member, store } = this.#options;
    this.#heartbeat.stop();

    const isUsedElsewhere = member.hasPolicies;
    if (isUsedElsewhere || isDown()) return;

    // A ttl of 0 removes the node at once. If this call fails, its last announcement expires within seconds.
    store.announce(member.id, 0, "").catch(() => undefined);
  }

  #beginRound(): Round {
    const askedAt = this.#options.clock.now();
    // A policy that joins later is not in this announcement, so the answer is not about it.
    const announced = new Map(this.#counts);
    return { askedAt, receive: (answer) => this.#updateCounts(announced, askedAt, answer) };
  }

  #updateCounts(
    announced: ReadonlyMap<string, NodeCount>,
    askedAt: number,
    answer: NodesByPolicy | undefined,
  ): void {
    let highest = 1;
    for (const [policy, count] of announced) {
      const nodes = answer?.get(policy);
      if (nodes === undefined) count.interrupt();
      else count.update(nodes, askedAt, this.#options.clock.now());

      highest = Math.max(highest, count.value);
    }
    if (answer !== undefined) this.#highestCount = highest;
  }
}
