// The log lines about gossip peers: changes of their state, failures of DNS, and rejected messages. Rejections come in
// floods, so each reason is logged at most once in ten seconds.

import type { PeerChange } from "tidegate/internal";
import type { Logger, Timers } from "tidegate-control/base";
import { seldom } from "../../telemetry/fault-log.ts";

/** The likely sender of a rejected message, by the reason. */
const LIKELY_SENDERS: Readonly<Record<string, string>> = {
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
const DNS_GRACE_MS = 60_000;
const MAX_NEWCOMERS = 256;

export type PeersLog = ReturnType<typeof createPeersLog>;

export function createPeersLog(logger: Logger, timers: Timers, { usesDns }: { usesDns: boolean }) {
  /** By address: when a node and this one first rejected each other as unlisted. Empty without DNS. */
  const newcomers = new Map<string | undefined, number>();
  const rejectionLogs = new Map<string, (peer: string | undefined) => void>();
  const logUnlisted = seldom<string>(timers, (peer, leftOut) => {
    logger.warn({ peer, remedy: UNLISTED_REMEDY, leftOut }, "a peer does not list this node");
  });

  function startGrace(peer: string | undefined): void {
    if (usesDns && !newcomers.has(peer) && newcomers.size < MAX_NEWCOMERS) {
      newcomers.set(peer, timers.now());
    }
  }

  function isInGrace(peer: string | undefined): boolean {
    const startMs = newcomers.get(peer);
    return startMs !== undefined && timers.now() - startMs < DNS_GRACE_MS;
  }

  function createRejectionLog(reason: string) {
    return seldom<string | undefined>(timers, (peer, leftOut) => {
      logger.warn(
        { reason, from: LIKELY_SENDERS[reason], peer, leftOut },
        "rejected a gossip message",
      );
    });
  }

  return {
    changed({ peer, reachable, nodes }: PeerChange, whyUnreachable?: string): void {
      const { address, region, state } = peer;
      if (state !== "unreachable") newcomers.delete(address);

      const fields = { peer: address, region: region || undefined, reachable, nodes };
      const isKnownOnlyFromDns = usesDns && peer.instance === "";
      if (state === "reachable") {
        logger.info(fields, "peer is reachable");
      } else if (isKnownOnlyFromDns) {
        // This is no fault: DNS may list a pod before it listens, and two caches may disagree about it.
        logger.info(fields, state === "left" ? "DNS does not list a peer" : "DNS lists a new peer");
      } else if (state === "left") {
        logger.info(fields, "peer left");
      } else {
        logger.warn({ ...fields, reason: whyUnreachable }, "peer is unreachable");
      }
    },

    /** This node has rejected a message. */
    rejected(reason: string, peer?: string): void {
      if (reason === "unlisted") {
        startGrace(peer);
        if (isInGrace(peer)) return;
      }

      const log = rejectionLogs.get(reason) ?? createRejectionLog(reason);
      rejectionLogs.set(reason, log);
      log(peer);
    },

    /** A peer has rejected our message, because it does not list this node. */
    unlistedBy(peer: string): void {
      startGrace(peer);
      if (!isInGrace(peer)) logUnlisted(peer);
    },

    /** Lookups of peers.dns have begun to fail with this error, or succeed again. */
    resolved(error: Error | undefined, members: readonly string[]): void {
      const nodes = members.length;
      if (error === undefined) {
        logger.info({ nodes }, "DNS lookup of peers.dns succeeded again");
      } else {
        const message = "DNS lookup of peers.dns failed; keeping the last known members";
        logger.warn({ nodes, reason: error.message }, message);
      }
    },
  };
}
