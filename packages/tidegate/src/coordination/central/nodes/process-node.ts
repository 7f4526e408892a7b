// A node is a process, however many limiters it has. They announce one id, and so they must count the node's share of a
// limit together during an outage. See docs/design/outages.md.

import { sharedByCopies } from "../../../platform/shared-by-copies.ts";
import type { RemoteStore } from "../../../ports/shared-store.ts";
import type { StoreContext } from "../../../ports/store.ts";
import { InMemory } from "../../../stores/memory/memory-store.ts";
import type { LiveNodes, Member } from "./live-nodes.ts";

/** The part that the limiters of a process with the same store options have in common. */
export interface ProcessNode {
  /** Has this node's counts while the store is unavailable. */
  readonly memory: InMemory;
  readonly member: Member;
  /** The limiters of one connection share their announcements. */
  readonly liveNodes: WeakMap<RemoteStore, LiveNodes>;
  /** By the name of a "hybrid" policy: the limiter that has the credit of this node. */
  readonly creditHolders: Map<string, object>;
  /** Removes a limiter from the node. The counts are discarded when the last one leaves. */
  leave(): void;
}

/** Returns the node of a limiter: a new one if it has no `nodeName`. */
export function joinNode(context: StoreContext): ProcessNode {
  const { nodeName = "" } = context;
  const nodes: Map<string, ProcessNode & { limiters: number }> = nodeName
    ? sharedByCopies("nodes", () => new Map())
    : new Map();
  const node = nodes.get(nodeName) ?? {
    memory: new InMemory(context),
    member: { policies: new Map() },
    liveNodes: new WeakMap(),
    creditHolders: new Map(),
    limiters: 0,
    leave() {
      node.limiters -= 1;
      if (node.limiters === 0) nodes.delete(nodeName);
    },
  };
  node.limiters += 1;
  nodes.set(nodeName, node);
  return node;
}
