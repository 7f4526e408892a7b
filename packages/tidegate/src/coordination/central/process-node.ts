// A node is a process, however many limiters it has. They announce one id, and so they must count the node's share of a
// limit together during an outage. See docs/decisions/0122-a-node-is-a-process.md.

import { sharedByCopies } from "../../platform/shared-by-copies.ts";
import type { LocalStore, StoreContext } from "../../ports/store.ts";
import { createSystemId } from "../../runtime/system.ts";
import { InMemory } from "../../stores/memory/memory-store.ts";

/** The part that the limiters of a process with the same store options have in common. */
export interface ProcessNode {
  /** Counts this node's share of each limit while the store is unavailable. */
  readonly memory: LocalStore;
  /** By the name of a policy with `maxOvershoot`: the limiter that has the credit of this node. */
  readonly creditHolders: Map<string, object>;
  /** The last limiter to leave takes the counts with it. */
  leave(limiter: object): void;
}

export const processId = (): string => sharedByCopies("processId", createSystemId);

/** Returns the node of a limiter: a new one if it has no `nodeName`. */
export function joinNode(context: StoreContext): ProcessNode {
  const { nodeName = "" } = context;
  const mapOf = <Value>(name: string): Map<string, Value> =>
    nodeName ? sharedByCopies(name, () => new Map()) : new Map();
  const nodes = mapOf<ProcessNode & { limiters: number }>("nodes");
  const node = nodes.get(nodeName) ?? {
    memory: new InMemory(context),
    creditHolders: mapOf<object>("creditHolders"),
    limiters: 0,
    leave(limiter: object) {
      for (const [name, holder] of node.creditHolders)
        if (holder === limiter) node.creditHolders.delete(name);
      node.limiters -= 1;
      if (node.limiters === 0) nodes.delete(nodeName);
    },
  };
  node.limiters += 1;
  nodes.set(nodeName, node);
  return node;
}
