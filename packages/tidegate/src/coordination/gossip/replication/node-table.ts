// The nodes whose writes this node has, including itself. Each run of a node, from start to stop, is a separate entry
// with its own instance id. Its writes are registers: running totals of the units that it has allowed for each key.
//
// A node that ended long ago is removed, or "forgotten". Its units stay in the store, so its registers must not count
// again if a peer still sends them. One time stands for all such nodes: `forgottenAsOf`.
//
// All times are in microseconds of the steady clock.

import type { CountedKeys } from "../counts/counted-keys.ts";
import { NodeState } from "../counts/node-state.ts";
import { MAX_AGE_MS } from "../wire/layout.ts";
import type { Delta } from "../wire/message.ts";
import type { PageHead } from "../wire/state-page.ts";

/** The maximum number of tracked nodes, including their earlier runs. */
const MAX_NODES = 2_048;

export class NodeTable {
  readonly own: NodeState;
  /** By instance id. */
  readonly #nodes = new Map<string, NodeState>();
  readonly #keys: CountedKeys;
  #forgottenAsOf = Number.NEGATIVE_INFINITY;

  constructor(ownNode: NodeState, keys: CountedKeys) {
    this.own = ownNode;
    this.#keys = keys;
    this.#nodes.set(ownNode.instance, ownNode);
  }

  /** All nodes, including this one. */
  nodes(): Iterable<NodeState> {
    return this.#nodes.values();
  }

  /** Returns the nodes that our messages list: those of which we have a write. */
  listed(): NodeState[] {
    return [...this.#nodes.values()].filter(({ version }) => version > 0);
  }

  find(instance: string): NodeState | undefined {
    return this.#nodes.get(instance);
  }

  /** Returns our version of an instance; 0 if it is unknown. */
  versionOf(instance: string): number {
    return this.#nodes.get(instance)?.version ?? 0;
  }

  /** Removes a node and its registers. Their units stay in the store. */
  remove(node: NodeState): void {
    this.#keys.compact(node, Number.POSITIVE_INFINITY);
    this.#nodes.delete(node.instance);
  }

  /** Nodes that ended before this time may have been removed here, although the store includes their units. */
  get forgottenAsOf(): number {
    return this.#forgottenAsOf;
  }

  raiseForgottenAsOf(time: number): void {
    this.#forgottenAsOf = Math.max(this.#forgottenAsOf, time);
  }

  /** Call it with each copied page of a store. Its states include the nodes that its writer has removed. */
  adoptForgotten({ forgottenAgeMs }: PageHead, writtenAt: number): void {
    if (forgottenAgeMs < MAX_AGE_MS) {
      this.raiseForgottenAsOf(writtenAt - 1_000 * forgottenAgeMs);
    }
  }

  /**
   * Adds the node that a message describes. If the table is full, it replaces another.
   * @param asOf when the sender last had all writes of that node, if it ever did.
   */
  protected add(
    { instance, address, region, hasLeft }: Delta,
    asOf: number | undefined,
  ): NodeState {
    if (this.#nodes.size >= MAX_NODES) {
      this.remove(this.#findLeastUseful());
    }

    const earlierRun = this.listed().find((other) => other.address === address);
    const isRestart = earlierRun !== undefined && asOf !== undefined && earlierRun.asOf < asOf;
    const previousRunEnd = isRestart ? earlierRun.asOf : Number.NEGATIVE_INFINITY;

    const node = new NodeState(instance, { address, region, previousRunEnd });
    node.hasLeft = hasLeft;
    node.isForgotten = asOf !== undefined && asOf <= this.#forgottenAsOf;
    this.#nodes.set(instance, node);
    return node;
  }

  /** Returns an obsolete node if there is one, and among equals the one with the oldest counts. */
  #findLeastUseful(): NodeState {
    const others = [...this.#nodes.values()].filter((node) => node !== this.own);
    return others.reduce((worst, node) => {
      const { isObsolete } = node.liveness;
      if (isObsolete !== worst.liveness.isObsolete) return isObsolete ? node : worst;
      return node.asOf < worst.asOf ? node : worst;
    });
  }
}
