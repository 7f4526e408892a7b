// Stores that a test can both call by itself and pass to a limiter. A stand-in is a test's own small store, which
// implements only the calls of StoreProtocol. The functions here add the other members that a limiter expects of a
// shared store, such as Redis, or of a local one, such as memory.

import type { Store } from "tidegate";
import { type AnyStore, CountFeed, type RemoteStore, shareStore } from "tidegate/internal";
import { unwrapStore } from "tidegate/internal/service";
import { countRosters, type SharedStore } from "../../packages/tidegate/src/ports/shared-store.ts";
import type { LocalStore, StoreProtocol } from "../../packages/tidegate/src/ports/store.ts";

export type { LocalStore, SharedStore, StoreProtocol };
export type TestStore = StoreProtocol & AnyStore;
export type SharedTestStore = RemoteStore & SharedStore;
/** The members that each stand-in writes by itself. */
export type StandIn = StoreProtocol & Partial<RemoteStore>;

/** Returns the store behind a handle. Its own methods have no timeout and no fallback. */
export function protocolOf(handle: Store): TestStore {
  const store = unwrapStore(handle);
  return store.isShared ? Object.assign(store.remote, store) : store;
}

/** Completes a stand-in for a server, in place. Without `announce`, its limiters do not count each other. */
export function asShared<T extends StandIn>(store: T): T & SharedTestStore {
  const countsNodes = "announce" in store;
  const defaults = {
    isServerless: false,
    isCluster: "nodeOf" in store,
    restsWhenIdle: false,
    busyAnswers: 0,
    counts: new CountFeed(),
    connecting() {},
    nodeOf: () => "",
  };
  for (const [name, value] of Object.entries(defaults)) Object(store)[name] ??= value;

  const remote = store as T & RemoteStore;
  const shared = shareStore(remote);
  // A limiter that only watches does not announce itself as a node.
  const open: SharedStore["open"] = (context) =>
    shared.open(countsNodes ? context : { ...context, onlyWatches: true });
  return Object.assign(remote, shared, { open });
}

/** Gives a stand-in a list of nodes, unless it has one. Without it, "hybrid" gives no credit. Nodes never expire. */
export function addNodeList(store: StoreProtocol): void {
  if ("announce" in store) return;

  const rosterByNode = new Map<string, string>();
  const announce: RemoteStore["announce"] = async (node, _ttlMs, roster) => {
    rosterByNode.set(node, roster);
    return countRosters([...rosterByNode.values()]);
  };
  asShared(Object.assign(store, { announce }));
}

/** Completes a stand-in that a limiter calls without a guard, in place. It may answer later, unlike a real one. */
export function asLocal<T extends StandIn>(store: T): T & LocalStore {
  const local = store as unknown as LocalStore;
  const defaults: Partial<LocalStore> = {
    isShared: false,
    checkNow: (part) => local.check(part),
    takeNow: (parts) => local.run({ kind: "take", parts }),
  };
  return Object.assign(local, { ...defaults, ...store });
}
