// Waits until a starting node has joined its gossip peers, and logs how that went. A node has joined once it has the
// counts of the others, or has found that there are no others, or has given up.

import type { GossipStatus } from "tidegate/internal";
import type { GossipCounts } from "tidegate-control";
import type { Infrastructure } from "../../telemetry/infrastructure.ts";
import type { GossipReadiness } from "../reports/status-resources.ts";

interface JoinOptions extends Pick<Infrastructure, "logger" | "timers"> {
  /** The numbers of messages. Its `status()` reads the present state of the limiter's gossip. */
  readonly statistics: GossipCounts;
  /** Returns a status as /readyz shows it. */
  readonly describe: (status: GossipStatus) => GossipReadiness;
}

/** Interval at which the node checks whether it has joined. `limiter.ping()` is not enough: it also needs the store. */
const CHECK_EVERY_MS = 1_000;

/** The `instance` of a peer is the id of its latest start. It has this value while that is unknown. */
const NEVER_HEARD_OF = "";

export class JoinWatch {
  readonly #options: JoinOptions;
  #phase: "joining" | "waiting for slow peers" | "joined" = "joining";
  #endWait: (() => void) | undefined;

  constructor(options: JoinOptions) {
    this.#options = options;
  }

  get hasJoined(): boolean {
    return this.#phase === "joined";
  }

  /**
   * Resolves once the node has joined, or stops. Call it once.
   * @param ping the ping of the limiter. It resolves just after the join, and so saves the wait for the next check.
   */
  whenJoined(ping: () => Promise<void>): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    const check = () => this.#checkJoin();
    const stopChecks = this.#options.timers.every(CHECK_EVERY_MS, check);
    this.#endWait = () => {
      stopChecks();
      resolve();
    };

    ping().then(check, () => undefined);
    return promise;
  }

  /** Ends the wait of `whenJoined`. */
  stop(): void {
    this.#endWait?.();
  }

  #checkJoin(): void {
    const status = this.#options.statistics.status();
    if (this.hasJoined || status === undefined) return;

    const { joined, slowPeers } = status;
    if (joined) {
      this.#phase = "joined";
      this.#logJoin(status);
      this.#endWait?.();
    } else if (this.#phase === "joining" && slowPeers.length > 0) {
      this.#phase = "waiting for slow peers";
      this.#options.logger.info({ slowPeers }, "waiting for the counts of slow peers");
    }
  }

  #logJoin(status: GossipStatus): void {
    const { logger } = this.#options;
    const { slowPeers, joinTimedOut, lacksCounts } = status;
    const { address, region, reachable, nodes } = this.#options.describe(status);
    const fields = { address, region: region || undefined, reachable, nodes };

    const hasPeers = reachable > 1;
    // A timeout alone is no failure: some peers may be down, or this node may be the only one that is listed.
    const gaveUpAlone = joinTimedOut && !hasPeers && nodes !== 1;

    if (slowPeers.length > 0) {
      logger.warn(
        { ...fields, slowPeers },
        "gave up waiting for slow peers: accepting requests although some of their counts are missing",
      );
    } else if (hasPeers && lacksCounts) {
      logger.warn(
        fields,
        "joined with incomplete counts; the rest will be copied when a peer has them",
      );
    } else if (!gaveUpAlone) {
      logger.info(fields, "joined: received the counts of the other nodes");
    } else if (this.#hasMetPeer(status)) {
      logger.warn(fields, "lost the peers before all their counts had arrived");
    } else {
      logger.warn(fields, "found no peers: counting alone until one connects");
    }
  }

  /** A peer that we have heard of may be known only from the saved counts, so a message must have arrived too. */
  #hasMetPeer({ peers }: GossipStatus): boolean {
    const hasMessages = this.#options.statistics.messages.received > 0;
    return hasMessages && peers.some(({ instance }) => instance !== NEVER_HEARD_OF);
  }
}
