// Tracks the policies of one limiter that depend on the number of nodes, and has the shared store count those nodes.
// Two kinds of policy divide something among the nodes:
// - With `onStoreFailure: "share"`, each node gets its share of the limit during an outage.
// - With the coordination "hybrid", each node gets its share of the overshoot as *credit*: the units that it may
//   allow without asking the store.
//
// A node is normally a process, however many limiters it has. But each limiter gives credit by itself. So if a second
// limiter of the process has the same "hybrid" policy, it must be counted as a further node.

import type { Policy } from "../../../policy/policy.ts";
import { withoutUnit } from "../../../ports/parts.ts";
import type { IsDown } from "./heartbeat.ts";
import type { LiveNodes } from "./live-nodes.ts";
import type { NodeCount } from "./node-count.ts";
import { type ConnectedContext, createLiveNodes, type ProcessNode } from "./process-node.ts";

interface Registration {
  /** Announces the policy to the store. */
  readonly liveNodes: LiveNodes;
  readonly count: NodeCount;
}

export class DividedPolicies {
  readonly #options: ConnectedContext;
  readonly #processNode: ProcessNode;
  /** Passed to LiveNodes, which serves several limiters, and skips its calls to a store that we find unreachable. */
  readonly #isDown: IsDown;
  /** Announces the process as a node. */
  readonly #asProcess: LiveNodes;
  /** Announces this limiter as a further node, if that is needed. */
  #asFurtherNode: LiveNodes | undefined;
  /** By policy name. A policy's units, such as "api/tokens", share the entry "api". */
  readonly #registrations = new Map<string, Registration>();
  /** An index of the "hybrid" ones among them, the oldest first. It spares `awaitsCredit` a search under load. */
  readonly #hybridCounts = new Map<string, NodeCount>();

  constructor(options: ConnectedContext, node: ProcessNode, isDown: IsDown) {
    this.#options = options;
    this.#processNode = node;
    this.#isDown = isDown;
    this.#asProcess = node.liveNodesOf(options);
  }

  /** Returns the number of nodes that have a policy, at the last count. */
  countOf(policy: Policy): number {
    return this.#findCount(policy)?.value ?? this.#options.expectedNodes;
  }

  /** Whether that number is recent, and the other nodes include this one in theirs. `now` is on the steady clock. */
  isCertain(policy: Policy, now: number): boolean {
    return this.#findCount(policy)?.isCertain(now) ?? false;
  }

  /** Whether "hybrid" lacks a certain count. Policies are announced together, so the oldest stands for all of them. */
  get awaitsCredit(): boolean {
    const oldest = this.#hybridCounts.values().next().value;
    return oldest !== undefined && !oldest.isCertain(this.#options.clock.steady());
  }

  /** Call it for each request. With some stores, a node without requests stops its announcements. */
  wake(): void {
    this.#asProcess.wake(this.#isDown);
    this.#asFurtherNode?.wake(this.#isDown);
  }

  /** Adds or replaces a policy. */
  set(policy: Policy): void {
    const name = withoutUnit(policy.name);
    const isHybrid = policy.maxOvershoot > 0;
    const isDivided = isHybrid || policy.onStoreFailure === "share";
    if (!isDivided || !this.#canBeCounted) {
      this.delete(name);
      return;
    }

    // Join before leaving, so that a replaced policy keeps its count.
    const replaced = this.#registrations.get(name);
    const liveNodes = isHybrid ? this.#chooseNodeForCredit(name) : this.#asProcess;
    const count = liveNodes.join(name, this.#options.expectedNodes, this.#isDown);
    this.#registrations.set(name, { liveNodes, count });
    replaced?.liveNodes.leave(name, this.#isDown);

    if (isHybrid) this.#hybridCounts.set(name, count);
    else this.#hybridCounts.delete(name);
  }

  delete(name: string): void {
    this.#registrations.get(name)?.liveNodes.leave(name, this.#isDown);
    this.#registrations.delete(name);
    this.#hybridCounts.delete(name);
    this.#processNode.releaseCredit(name, this);
  }

  clear(): void {
    for (const name of this.#registrations.keys()) this.delete(name);
  }

  get #canBeCounted(): boolean {
    const { store, onlyWatches } = this.#options;
    return !store.isServerless && !onlyWatches;
  }

  #findCount({ name }: Policy): NodeCount | undefined {
    // Most names have no unit, so the first lookup saves time.
    const registration =
      this.#registrations.get(name) ?? this.#registrations.get(withoutUnit(name));
    return registration?.count;
  }

  /** The first limiter with a "hybrid" policy gets the credit of the process. Any other is a further node. */
  #chooseNodeForCredit(name: string): LiveNodes {
    const hasCreditOfProcess = this.#processNode.claimCredit(name, this);
    if (hasCreditOfProcess) return this.#asProcess;

    this.#asFurtherNode ??= createLiveNodes(this.#options);
    return this.#asFurtherNode;
  }
}
