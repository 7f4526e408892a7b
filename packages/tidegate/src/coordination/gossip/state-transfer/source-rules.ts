// Which peers can be the source of a state transfer, in which this node copies a peer's whole store.

import type { Replica } from "../replication/replica.ts";
import type { Header } from "../wire/message.ts";
import type { PageClient } from "./page-client.ts";

/** We abandon a running transfer if its source is gone, or to get exact counts in place of merged ones. */
export function shouldSwitchSource(
  replica: Replica,
  running: PageClient,
  candidate: Header,
): boolean {
  const isUnreachable = ({ instance }: Header) => {
    return replica.find(instance)?.liveness.isUnreachable === true;
  };
  if (isUnreachable(running.source) && !isUnreachable(candidate)) return true;
  return candidate.hasAllCounts && !running.isExact;
}

/**
 * We correct a peer's states by our registers, the nodes' recent totals. That works only if the peer has the writes
 * that we have compacted, and lists every node that has registers here.
 */
export function coversOurWrites(
  replica: Replica,
  peerVersions: ReadonlyMap<string, number>,
): boolean {
  return replica.listed().every((node) => {
    if (node.isForgotten) return true;
    const peerVersion = peerVersions.get(node.instance) ?? 0;
    const hasCompactedWrites = peerVersion >= node.loggedAfter;
    const listsNodeIfNeeded = node.log.size === 0 || peerVersion > 0;
    return hasCompactedWrites && listsNodeIfNeeded;
  });
}
