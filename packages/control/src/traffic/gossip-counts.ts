// Counters of gossip, and access to its state.

import type { GossipMessage, GossipStatus } from "tidegate/internal";

export class GossipCounts {
  readonly messages = { sent: 0, received: 0 };
  readonly bytes = { sent: 0, received: 0 };
  /** Messages that this node rejected, by reason. */
  readonly rejected = { malformed: 0, unsigned: 0, version: 0, "too-large": 0, unlisted: 0 };
  /** Messages to other nodes that did not arrive, by reason. */
  readonly lost = { queue: 0, unreachable: 0, rejected: 0, "too-large": 0, unlisted: 0 };
  /** Returns the state of gossip; undefined before it starts. */
  status: () => GossipStatus | undefined = () => undefined;
  readonly #onRejected: (reason: string, peer?: string) => void;

  /** @param onRejected called with the reason for each rejected message. */
  constructor(onRejected: (reason: string, peer?: string) => void = () => undefined) {
    this.#onRejected = onRejected;
  }

  /** Counts a message. `peer` is the address of an unlisted sender. */
  gossiped({ direction, bytes, reason = "malformed" }: GossipMessage, peer?: string): void {
    if (direction === "rejected") {
      this.rejected[reason] += 1;
      this.#onRejected(reason, peer);
    } else {
      this.messages[direction] += 1;
      this.bytes[direction] += bytes;
    }
  }
}
