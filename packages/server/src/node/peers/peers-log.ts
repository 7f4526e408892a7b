// Logs changes of other nodes and of their DNS name, and refused messages at most once in ten seconds for each reason.

import type { PeerChange } from "tidegate";
import type { Timers } from "../../base/timers.ts";
import { seldom } from "../../telemetry/fault-log.ts";
import type { Logger } from "../../telemetry/logger.ts";

const ADVICE: Readonly<Record<string, string>> = {
  unsigned: "a node with a different peers.secret, or another program",
  version: "a node with a different version of Tidegate",
  "too-large": "a node with a larger gossip.maxMessageSize, or another program",
  malformed: "probably not a Tidegate node",
};

export type PeersLog = ReturnType<typeof createPeersLog>;

/**
 * Creates the log.
 * @param whyAway returns why a node is away, if that is known.
 */
export function createPeersLog(
  logger: Logger,
  timers: Timers,
  whyAway: (address: string) => string | undefined,
) {
  const refusalLogs = new Map<string, (reason: string) => void>();
  const logRefusal = (reason: string, leftOut: number) => {
    logger.warn(
      { reason, from: ADVICE[reason] ?? "unknown", leftOut },
      "rejected a gossip message",
    );
  };
  return {
    changed({ peer, reachable, nodes }: PeerChange): void {
      const { address, region, state } = peer;
      const fields = { peer: address, region: region || undefined, reachable, nodes };
      if (state === "reachable") logger.info(fields, "peer is reachable");
      else if (state === "left") logger.info(fields, "peer left");
      else logger.warn({ ...fields, reason: whyAway(address) }, "peer is away");
    },
    /** A message was refused. */
    refused(reason: string): void {
      if (!refusalLogs.has(reason)) refusalLogs.set(reason, seldom(timers, logRefusal));
      refusalLogs.get(reason)!(reason);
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
