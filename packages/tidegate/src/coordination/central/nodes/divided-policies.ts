// The policies of a limiter that depend on the number of nodes: those with "share" or with "hybrid".

import type { Policy } from "../../../policy/policy.ts";
import { withoutUnit } from "../../../ports/parts.ts";
import type { RemoteStore } from "../../../ports/shared-store.ts";
import type { StoreContext } from "../../../ports/store.ts";
import { type IsDown, LiveNodes, type Member } from "./live-nodes.ts";
import type { NodeCount } from "./node-count.ts";
import type { ProcessNode } from "./process-node.ts";

type Context = StoreContext & { readonly store: RemoteStore };

export class DividedPolicies {
  readonly #context: Context;
  readonly #node: ProcessNode;
  readonly #isDown: IsDown;
  readonly #ofProcess: LiveNodes;
  /** Each limiter has credit of its own, so a second one with the same policy must count as a node of its own. */
  #ofLimiter: LiveNodes | undefined;
  readonly #byName = new Map<string, { readonly nodes: LiveNodes; readonly count: NodeCount }>();
  /** By name: the counts of the "hybrid" policies. */
  readonly #creditCounts = new Map<string, NodeCount>();

  constructor(context: Context, node: ProcessNode, isDown: IsDown) {
    this.#context = context;
    this.#node = node;
    this.#isDown = isDown;
    this.#ofProcess = node.liveNodes.get(context.store) ?? this.#createNodes(node.member);
    node.liveNodes.set(context.store, this.#ofProcess);
  }

  /** Adds or replaces a policy. */
  set(policy: Policy): void {
    const { store, onlyWatches, expectedNodes } = this.#context;
    const name = withoutUnit(policy.name);
    const isDivided = policy.onStoreFailure === "share" || policy.maxOvershoot > 0;
    if (store.isServerless || onlyWatches || !isDivided) {
      this.delete(name);
      return;
    }

    const nodes = policy.maxOvershoot > 0 ? this.#claimCredit(name) : this.#ofProcess;
    const before = this.#byName.get(name);
    const count = nodes.join(name, expectedNodes, this.#isDown);
    this.#byName.set(name, { nodes, count });
    before?.nodes.leave(name, this.#isDown);

    if (policy.maxOvershoot > 0) this.#creditCounts.set(name, count);
    else this.#creditCounts.delete(name);
  }

  delete(name: string): void {
    this.#byName.get(name)?.nodes.leave(name, this.#isDown);
    this.#byName.delete(name);
    this.#creditCounts.delete(name);
    if (this.#node.creditHolders.get(name) === this) this.#node.creditHolders.delete(name);
  }

  clear(): void {
    for (const name of this.#byName.keys()) this.delete(name);
  }

  /** Undefined if the nodes of this policy are not counted. */
  countOf({ name }: Policy): NodeCount | undefined {
    return (this.#byName.get(name) ?? this.#byName.get(withoutUnit(name)))?.count;
  }

  /** Whether "hybrid" lacks a certain count. Policies are announced together, so the oldest stands for all of them. */
  get awaitsCredit(): boolean {
    const oldest = this.#creditCounts.values().next().value;
    return oldest !== undefined && !oldest.isCertain(this.#context.clock.steady());
  }

  /** See LiveNodes.wake(). */
  wake(): void {
    this.#ofProcess.wake(this.#isDown);
    this.#ofLimiter?.wake(this.#isDown);
  }

  #claimCredit(name: string): LiveNodes {
    const { creditHolders } = this.#node;
    if (!creditHolders.has(name)) creditHolders.set(name, this);
    if (creditHolders.get(name) === this) return this.#ofProcess;
    this.#ofLimiter ??= this.#createNodes({ policies: new Map() });
    return this.#ofLimiter;
  }

  #createNodes(member: Member): LiveNodes {
    const { store, timer, scheduler, random, clock } = this.#context;
    const steady = { now: clock.steady.bind(clock) };
    return new LiveNodes({ store, timer, scheduler, random, member, clock: steady });
  }
}
