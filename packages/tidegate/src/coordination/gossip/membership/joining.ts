// Decides when a node that starts has joined the cluster, and so is ready. It joins as soon as it has the counts of its
// peers. Otherwise it gives up after a time without progress: 2 s if they are absent, and 30 s if one is only slow.
// Silence cannot tell the two apart, so the transport reports whether a process is listening.

import { withResolvers } from "../../../platform/es2024.ts";
import type { Transport } from "../../../ports/transport.ts";
import type { NodeContext } from "../counts/node-context.ts";
import type { Replica } from "../replication/replica.ts";
import type { Header } from "../wire/message.ts";
import type { Peers } from "./peers.ts";

export interface JoiningOptions {
  readonly replica: Replica;
  readonly peers: Peers;
  readonly transport: Transport;
  /** Whether a state transfer has merged the counts of a peer that lacks some itself. That peer has no more to send. */
  readonly hasMerged: (address: string) => boolean;
}

/** How long to wait for peers that are down. Rounds must pass too, because a frozen node has sent no requests. */
const ABSENT_US = 2_000_000;
const ABSENT_ROUNDS = 10;

/** The wait for a peer that listens, but sends nothing new. */
const SLOW_US = 30_000_000;

/** Longest wait for the list of members, and for a member to list this node. DNS caches last up to 30 s. */
const MEMBERS_US = 60_000_000;

export class Joining {
  readonly #joined = withResolvers<void>();
  /** Resolves when the node has the existing counts, or has given up. */
  readonly joined = this.#joined.promise;
  /** Whether the node gave up. */
  hasTimedOut = false;
  /** Addresses of the peers that prolong the wait, or did so until the node gave up. */
  slowPeers: readonly string[] = [];
  readonly #context: NodeContext;
  readonly #options: JoiningOptions;
  readonly #startedAt: number;
  /** Addresses of the peers that have sent all their counts. */
  readonly #complete = new Set<string>();
  /** When the current wait began. Any progress restarts it. */
  #wait: { readonly since: number; readonly round: number } | undefined;

  constructor(context: NodeContext, options: JoiningOptions) {
    this.#context = context;
    this.#options = options;
    this.#startedAt = context.steady();
  }

  /** Call it in each round once the transport is open. */
  update(now: number): void {
    const { cluster } = this.#context;
    const { transport, replica } = this.#options;
    if (cluster.hasJoined) return;
    const lacksMembers = transport.knowsMembers?.() === false && now - this.#startedAt < MEMBERS_US;
    const { round } = cluster;
    if (this.#wait === undefined || lacksMembers || this.#waitsToBeListed(now))
      this.#wait = { since: now, round };
    else if (replica.lastProgressAt > this.#wait.since)
      this.#wait = { since: replica.lastProgressAt, round };
    const waitedUs = now - this.#wait.since;
    const hasStalled = waitedUs > ABSENT_US && round - this.#wait.round >= ABSENT_ROUNDS;
    this.slowPeers = hasStalled ? this.#findSlowPeers() : [];
    this.hasTimedOut = hasStalled && (this.slowPeers.length === 0 || waitedUs > SLOW_US);
    if (this.hasTimedOut || (cluster.nodes === 1 && !lacksMembers)) this.end();
  }

  /**
   * Records that a peer has sent all its counts. That is enough if the peer is in this region and has joined itself.
   * Otherwise, as when a whole cluster starts, each peer may have counts that the others lack.
   */
  recordComplete({ address, region, hasJoined }: Header): void {
    if (this.#context.cluster.hasJoined) return;
    this.#complete.add(address);
    const isEnough = hasJoined && region === this.#context.region;
    if (isEnough || this.#options.peers.addresses().every((peer) => this.#complete.has(peer)))
      this.end();
  }

  /** Ends the wait. */
  end(): void {
    this.#context.cluster.hasJoined = true;
    this.#options.replica.start = undefined;
    if (!this.hasTimedOut) this.slowPeers = [];
    this.#complete.clear();
    this.#joined.resolve();
  }

  #findSlowPeers(): string[] {
    const { peers, transport, hasMerged } = this.#options;
    const pending = peers
      .addresses()
      .filter((peer) => !this.#complete.has(peer) && !hasMerged(peer));
    return pending.filter((peer) => transport.isListening?.(peer));
  }

  /**
   * Whether a member may have counts, but does not list this node yet. It may also belong to another cluster. So nodes
   * that reach each other stop waiting for it, or it would keep them from starting.
   */
  #waitsToBeListed(now: number): boolean {
    const { transport, peers } = this.#options;
    const isAlone = peers.unreachable().length === peers.addresses().length;
    return transport.isRejected?.() === true && (isAlone || now - this.#startedAt < MEMBERS_US);
  }
}
