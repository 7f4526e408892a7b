// Logs changes of other nodes and of their DNS name, and rejected messages at most once in ten seconds for each reason.

import type { PeerChange } from "tidegate/internal";
import type { Logger, Timers } from "tidegate-control/base";
import { seldom } from "../../telemetry/fault-log.ts";

const ADVICE: Readonly<Record<string, string>> = {
  unsigned: "a node with a different peers.secret, or another program",
  version: "a node with a different version of Tidegate",
  "too-large": "a node with a larger gossip.maxMessageSize, or another program",
  malformed: "probably not a Tidegate node",
  unlisted:
    "a node of another cluster, or a new node that is not yet listed in peers.members or peers.dns",
};

const UNLISTED_REMEDY =
  "if the peer belongs to another cluster, remove it from peers.members or peers.dns here; otherwise add this " +
  "node to the peer's list";

/** Until DNS lists a new node, the others reject it. That is no fault, because DNS caches last up to 30 s. */
const LISTING_MS = 60_000;
const MAX_NEWCOMERS = 256;

export type PeersLog = ReturnType<typeof createPeersLog>;

/**
 * Creates the log.
 * @param whyUnreachable returns why a node is unreachable, if that is known.
 */
export function createPeersLog(
  logger: Logger,
  timers: Timers,
  whyUnreachable: (address: string) => string | undefined,
  usesDns: boolean,
) {
  /** The time of the first rejection, by the address of the other node. */
  const newcomers = new Map<string | undefined, number>();
  const awaitsDns = (peer: string | undefined) => {
    if (usesDns && !newcomers.has(peer) && newcomers.size < MAX_NEWCOMERS)
      newcomers.set(peer, timers.now());
    return newcomers.has(peer) && timers.now() - newcomers.get(peer)! < LISTING_MS;
  };
  const logUnlisted = seldom<string>(timers, (peer, leftOut) => {
    logger.warn({ peer, remedy: UNLISTED_REMEDY, leftOut }, "a peer does not list this node");
  });
  const rejectionLogs = new Map<string, (peer: string | undefined) => void>();
  const createRejectionLog = (reason: string) =>
    seldom<string | undefined>(timers, (peer, leftOut) => {
      logger.warn({ reason, from: ADVICE[reason], peer, leftOut }, "rejected a gossip message");
    });
  return {
    changed({ peer, reachable, nodes }: PeerChange): void {
      const { address, region, state } = peer;
      const fields = { peer: address, region: region || undefined, reachable, nodes };
      if (state !== "unreachable") newcomers.delete(address);
      if (state === "reachable") logger.info(fields, "peer is reachable");
      // DNS may list a pod before it listens, and two caches may disagree about it.
      else if (usesDns && peer.instance === "")
        logger.info(fields, state === "left" ? "DNS does not list a peer" : "DNS lists a new peer");
      else if (state === "left") logger.info(fields, "peer left");
      else logger.warn({ ...fields, reason: whyUnreachable(address) }, "peer is unreachable");
    },
    /** A message was rejected. */
    rejected(reason: string, peer?: string): void {
      if (reason === "unlisted" && awaitsDns(peer)) return;
      if (!rejectionLogs.has(reason)) rejectionLogs.set(reason, createRejectionLog(reason));
      rejectionLogs.get(reason)!(peer);
    },
    /** The node at this address rejected a message. */
    unlistedBy(peer: string): void {
      if (!awaitsDns(peer)) logUnlisted(peer);
    },
    /** Lookups of peers.dns began to fail, with this error, or succeed again, without one. */
    resolved(error: Error | undefined, { length: nodes }: readonly string[]): void {
      if (error === undefined) logger.info({ nodes }, "DNS lookup of peers.dns succeeded again");
      else {
        const message = "DNS lookup of peers.dns failed; keeping the last known members";
        logger.warn({ nodes, reason: error.message }, message);
      }
    },
  };
}
