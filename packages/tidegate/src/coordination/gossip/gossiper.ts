// Drives the anti-entropy of a node, from its start to its departure. In each round, about once per `interval`, it
// publishes this node's counts and chooses a few random peers to exchange counts with. exchanges.ts has the messages.
// "Near" peers are those of this region, and "far" ones those of others.

import { waitAtMost } from "../../ports/timer.ts";
import type { ActiveKey } from "./counts/counted-key.ts";
import type { NodeContext } from "./counts/node-context.ts";
import { Exchanges, type ExchangesOptions } from "./exchanges.ts";
import type { Publisher } from "./replication/publisher.ts";
import type { Requests } from "./replication/requests.ts";
import { TriggeredUpdates } from "./replication/triggered-updates.ts";

export interface GossiperOptions extends Omit<ExchangesOptions, "isLeaving"> {
  readonly publisher: Publisher;
  /** Called after each round that a timer has started. The first rounds run before the limiter has its policies. */
  readonly afterRound: () => void;
}

/** Only this many nodes of a region, its bridges, exchange counts with other regions. */
const BRIDGES_PER_REGION = 2;

/** The number of unreachable peers that a joining node asks in each round. Afterwards it asks one. */
const MAX_PROBES_WHILE_JOINING = 16;

// A node that leaves asks a few peers again and again, until one confirms its last counts or the time is up.
const LEAVE_PEERS = 3;
const LEAVE_RETRY_MS = 20;
const LEAVE_TIMEOUT_MS = 500;

/** If its transport cannot be opened, a node stays "opening", and works alone. */
type Phase = "opening" | "open" | "leaving" | "closed";

export class Gossiper {
  readonly #context: NodeContext;
  readonly #options: GossiperOptions;
  readonly #exchanges: Exchanges;
  readonly #requests: Requests;
  readonly #earlyUpdates: TriggeredUpdates;
  #phase: Phase = "opening";
  #cancelNextRound: (() => void) | undefined;
  #nextFarExchangeAt = Number.NEGATIVE_INFINITY;

  constructor(context: NodeContext, options: GossiperOptions) {
    this.#context = context;
    this.#options = options;
    this.#exchanges = new Exchanges(context, { ...options, isLeaving: () => this.#isStopping() });
    this.#requests = this.#exchanges.requests;
    this.#earlyUpdates = new TriggeredUpdates(context, {
      timer: options.timer,
      publisher: options.publisher,
      exchange: (max) => this.#askNearPeersNow(max),
    });
  }

  /**
   * Starts the rounds at once, and the exchange of messages when the transport is open.
   * @throws the transport's error if it cannot be opened.
   */
  async open(): Promise<void> {
    const { transport, joining } = this.#options;
    this.#runRound();

    try {
      await transport.open((message) => {
        if (this.#phase !== "closed") this.#exchanges.receive(message);
      });
    } catch (error) {
      joining.end();
      throw error;
    }
    if (this.#isStopping()) return;

    // Ask the peers now, instead of waiting for the next round.
    this.#phase = "open";
    this.#cancelNextRound?.();
    this.#runRound();
  }

  /** Sends the remaining counts to a peer, and closes the transport. */
  async close(): Promise<void> {
    if (this.#phase === "closed") return;

    this.#cancelNextRound?.();
    this.#requests.stop();
    this.#earlyUpdates.stop();
    this.#phase = "leaving";
    await this.#leave();

    this.#phase = "closed";
    this.#options.joining.end();
    await this.#options.transport.close();
  }

  /** Sends the new units of a key to near peers, without waiting for the next round. */
  reportEarly(key: ActiveKey): void {
    if (this.#phase === "open") {
      this.#earlyUpdates.add(key);
    }
  }

  #isStopping(): boolean {
    return this.#phase === "leaving" || this.#phase === "closed";
  }

  #runRound(): void {
    if (this.#isStopping()) return;
    const { publisher, peers, replica, joining, pageServer } = this.#options;
    const now = this.#context.steady();
    const roundMs = this.#scheduleNextRound();

    // Publish first, so that the messages of this round have the latest counts.
    this.#context.cluster.round += 1;
    replica.own.markCurrent(now);
    publisher.publish(now);
    peers.refresh(now);
    this.#requests.startRound(now);

    // The rest needs an open transport.
    if (this.#phase === "opening") return;
    pageServer.dropIdleListings(now);
    this.#sendProbes(now);
    this.#requests.queueRound(this.#choosePartners(now), roundMs);
    joining.update(now);
  }

  /** Returns the time until the next round. */
  #scheduleNextRound(): number {
    const { gossip, timer, afterRound } = this.#options;
    // Vary the interval by 10 %, so that nodes that started together do not stay in step.
    const roundMs = gossip.intervalMs * (0.9 + 0.2 * this.#context.random.next());
    this.#cancelNextRound = timer.after(roundMs, () => {
      this.#runRound();
      afterRound();
    });
    return roundMs;
  }

  /** Returns the peers to ask in this round, in order: some near ones, and when due, one in each other region. */
  #choosePartners(now: number): string[] {
    const { peers, gossip, replica } = this.#options;
    const near = this.#chooseRandom(peers.nearAddresses(), gossip.fanout);
    if (now < this.#nextFarExchangeAt) return near;
    this.#nextFarExchangeAt = now + 1_000 * gossip.regionIntervalMs;

    // All nodes of a region sort their ids in the same way, so they agree on the bridges.
    const isBridge = peers.nearInstances().indexOf(replica.own.instance) < BRIDGES_PER_REGION;
    if (!isBridge) return near;

    // Far peers go first: a round may end before its last requests, and near ones are asked again in the next round.
    const far = [...peers.farAddressesByRegion().values()].flatMap((addresses) =>
      this.#chooseRandom(addresses, 1),
    );
    return [...far, ...near];
  }

  /** Asks a few addresses besides the partners. The round does not wait for their answers. */
  #sendProbes(now: number): void {
    const { peers, stateTransfer, joining } = this.#options;
    const { hasJoined } = this.#context.cluster;

    const unreachableCount = hasJoined ? 1 : MAX_PROBES_WHILE_JOINING;
    const unreachable = this.#chooseRandom(peers.unreachableAddresses(), unreachableCount);
    // A node that lacks counts looks for a peer whose store it can copy.
    const possibleSources = stateTransfer.startRound(now);
    const transferSource = this.#chooseRandom(possibleSources, 1);
    // A slow peer in another region might not be asked again otherwise.
    const slow = hasJoined ? [] : this.#chooseRandom(joining.slowPeers, 1);
    // An address of this node may belong to another one by now.
    const ownToRecheck = peers.takeOwnAddressesToCheck(now);

    for (const address of new Set([...unreachable, ...slow, ...transferSource, ...ownToRecheck])) {
      this.#requests.probe(address);
    }
  }

  /** Starts up to `max` exchanges between two rounds, and returns their number. */
  #askNearPeersNow(max: number): number {
    // A peer that we have just asked gets the new counts in the push that follows its answer, unless it declines that.
    const near = this.#options.peers.nearAddresses();
    const notYetAsked = near.filter((address) => !this.#requests.isWaitingFor(address));

    const chosen = this.#chooseRandom(notYetAsked, max);
    this.#requests.enqueue(chosen);
    return chosen.length;
  }

  /** Publishes the last counts and the departure, and waits until a peer has them. */
  async #leave(): Promise<void> {
    const { peers, publisher, replica, timer } = this.#options;
    const near = peers.nearAddresses();
    publisher.publishAll(this.#context.steady());
    replica.own.announceDeparture();

    const candidates = near.length > 0 ? near : [...peers.farAddressesByRegion().values()].flat();
    const targets = this.#chooseRandom(candidates, LEAVE_PEERS);
    if (targets.length === 0) return;

    // Messages may be lost, and only an answer that was written after our push confirms it. So ask repeatedly.
    const askTargets = () => {
      for (const address of targets) {
        if (!this.#requests.isWaitingFor(address)) this.#requests.ask(address);
      }
    };
    const cancels: (() => void)[] = [];
    for (let ms = LEAVE_RETRY_MS; ms < LEAVE_TIMEOUT_MS; ms += LEAVE_RETRY_MS) {
      cancels.push(timer.after(ms, askTargets));
    }
    askTargets();

    await waitAtMost(LEAVE_TIMEOUT_MS, timer, this.#exchanges.departureConfirmed);
    for (const cancel of cancels) {
      cancel();
    }
  }

  /** Returns up to `count` different addresses, by a partial Fisher-Yates shuffle. */
  #chooseRandom(addresses: readonly string[], count: number): string[] {
    const rest = [...addresses];
    const chosen: string[] = [];
    while (chosen.length < count && rest.length > 0) {
      const index = Math.floor(this.#context.random.next() * rest.length);
      chosen.push(rest[index]!);
      // The first address fills the gap.
      rest[index] = rest[0]!;
      rest.shift();
    }
    return chosen;
  }
}
