// Makes the limiters of one process count as one node of a shared store. They announce themselves to the store under
// one id. So during an outage they have one share of each limit, and must count it in the same memory.
// docs/design/outages.md has the reasons.

import { getOrCreate } from "../../../platform/collections.ts";
import { sharedByCopies } from "../../../platform/shared-by-copies.ts";
import type { RemoteStore } from "../../../ports/shared-store.ts";
import type { StoreContext } from "../../../ports/store.ts";
import { InMemory } from "../../../stores/memory/memory-store.ts";
import type { LiveNodes, Member } from "./live-nodes.ts";

/** The state that the limiters with the same `nodeName` have in common. */
export interface ProcessNode {
  /** Keeps this node's counts while the store is down. */
  readonly memory: InMemory;
  /** The id and the policies that the node announces. */
  readonly member: Member;
  /** Sends the announcements, once for each connection to the store. */
  readonly liveNodes: WeakMap<RemoteStore, LiveNodes>;
  /** By the name of a "hybrid" policy: the one limiter that may give this node's credit. */
  readonly creditHolders: Map<string, object>;
  /** Removes a limiter from the node. The counts are discarded when the last one leaves. */
  leave(): void;
}

interface CountedNode extends ProcessNode {
  limiters: number;
}

/** Adds a limiter to its node. Without a `nodeName`, the limiter is a node of its own. */
export function joinNode(context: StoreContext): ProcessNode {
  const { nodeName } = context;
  const node = nodeName ? findOrCreateNode(nodeName, context) : createNode(context);
  node.limiters += 1;
  return node;
}

function findOrCreateNode(name: string, context: StoreContext): CountedNode {
  // A process may have loaded several copies of the library, and is still one node.
  const nodes = sharedByCopies("nodes", () => new Map<string, CountedNode>());
  return getOrCreate(nodes, name, () => createNode(context, () => nodes.delete(name)));
}

function createNode(context: StoreContext, onLastLeave?: () => void): CountedNode {
  const node: CountedNode = {
    memory: new InMemory(context),
    member: { policies: new Map() },
    liveNodes: new WeakMap(),
    creditHolders: new Map(),
    limiters: 0,
    leave() {
      node.limiters -= 1;
      if (node.limiters === 0) onLastLeave?.();
    },
  };
  return node;
}
