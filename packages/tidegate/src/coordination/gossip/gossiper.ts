// Runs the anti-entropy rounds of a node: chooses the peers to ask, answers their messages, joins the cluster and
// leaves it.

import { withResolvers } from "../../platform/es2024.ts";
import { type Timer, waitAtMost } from "../../ports/timer.ts";
import type { NodeContext } from "./counts/node-context.ts";
import type { ActiveKey } from "./counts/register.ts";
import type { CheckedGossip } from "./gossip-options.ts";
import type { Joining } from "./membership/joining.ts";
import type { Peers } from "./membership/peers.ts";
import { Congestion } from "./replication/congestion.ts";
import type { Publisher } from "./replication/publisher.ts";
import type { RemoteUsage } from "./replication/remote-usage.ts";
import type { ReceivedMessage, Replica } from "./replication/replica.ts";
import { RequestQueue } from "./replication/request-queue.ts";
import { TriggeredUpdates } from "./replication/triggered-updates.ts";
import type { StateTransfer } from "./state-transfer/state-transfer.ts";
import { ByteWriter } from "./wire/bytes.ts";
import { type MessageKind, MessageWriter } from "./wire/message.ts";
import { readMessage } from "./wire/read-message.ts";
import type { SignedTransport } from "./wire/signed-transport.ts";

export interface GossiperOptions {
  readonly gossip: CheckedGossip;
  readonly replica: Replica;
  readonly peers: Peers;
  readonly joining: Joining;
  readonly publisher: Publisher;
  readonly usage: RemoteUsage;
  readonly stateTransfer: StateTransfer;
  readonly transport: SignedTransport;
  readonly timer: Timer;
  /** Called after each round that a timer has started. The first ones run before the limiter has its policies. */
  readonly eachRound: () => void;
}

/** Nodes of a region that exchange counts with other regions. */
const BRIDGES = 2;

/** Longest wait for an answer before the next request, in rounds. */
const MAX_TIMEOUT_ROUNDS = 2;

/** Follow-up requests to one node in a round, if its counts do not fit one message. */
const MAX_FOLLOW_UPS = 16;

/** Unreachable nodes that a joining node asks in each round. */
const MAX_PROBES = 16;

/** Longest wait for a confirmation when the node leaves. */
const LEAVE_MS = 500;
const LEAVE_STEP_MS = 20;
/** After this many microseconds, an unanswered request no longer holds back a new one. */
const ASK_AGAIN_US = 50_000;

/** The range of the timestamps' random origin: 142 years, so that those of two runs practically never overlap. */
const TIMESTAMP_RANGE_US = 2 ** 52;

export class Gossiper {
  readonly #context: NodeContext;
  readonly #options: GossiperOptions;
  readonly #requests: RequestQueue;
  readonly #congestion = new Congestion();
  readonly #updates: TriggeredUpdates;
  /** Buffer of all outgoing messages. Each one is sent before the next is written. */
  readonly #writer = new ByteWriter();
  #cancel: (() => void) | undefined;
  /** Whether the transport is open. */
  #isOpen = false;
  #isClosed = false;
  #isLeaving = false;
  #nextFarAt = Number.NEGATIVE_INFINITY;
  /** Resolves when a peer confirms that this node has left. */
  readonly #departure = withResolvers<void>();
  /** When the open requests were sent, by address. Each round clears it, because some peers never answer. */
  readonly #waitingSince = new Map<string, number>();
  /** Follow-up requests in the present round, by address. */
  readonly #followUps = new Map<string, number>();
  /** Zero of the timestamps in messages. Random, so that timestamps of an earlier run are out of range. */
  readonly #timestampZero: number;
  readonly #startedAt: number;

  constructor(context: NodeContext, options: GossiperOptions) {
    this.#context = context;
    this.#options = options;
    const { steady, random } = context;
    this.#startedAt = steady();
    this.#timestampZero = this.#startedAt - Math.floor(random.next() * TIMESTAMP_RANGE_US) - 1;
    const { intervalMs, fanout } = options.gossip;
    this.#requests = new RequestQueue({
      timer: options.timer,
      steady,
      send: (address) => this.#ask(address),
      timeoutMs: intervalMs / fanout,
      maxTimeoutMs: MAX_TIMEOUT_ROUNDS * intervalMs,
    });
    this.#updates = new TriggeredUpdates(context, {
      timer: options.timer,
      publisher: options.publisher,
      exchange: (max) => {
        // The other peers get the new counts in the push that follows their answer, unless they decline it.
        const idle = options.peers.near().filter((address) => !this.#isWaitingFor(address));
        const addresses = this.#chooseRandom(idle, max);
        this.#requests.add(addresses);
        return addresses.length;
      },
    });
  }

  /**
   * Starts the rounds at once, and the exchange of messages when the transport is open.
   * @throws the transport's error if it cannot be opened. The node then works alone.
   */
  async open(): Promise<void> {
    this.#round();
    try {
      await this.#options.transport.open((message) => this.#receive(message));
    } catch (error) {
      this.#options.joining.end();
      throw error;
    }
    if (this.#isLeaving) return;
    this.#isOpen = true;
    this.#cancel?.();
    this.#round();
  }

  /** Sends the remaining counts to a peer, and closes the transport. */
  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#cancel?.();
    this.#requests.stop();
    this.#updates.stop();
    this.#isLeaving = true;
    await this.#leave();
    this.#isClosed = true;
    this.#options.joining.end();
    await this.#options.transport.close();
  }

  /** Sends the new units of a key to the nodes of this region, without waiting for the next round. */
  trigger(key: ActiveKey): void {
    if (this.#isOpen && !this.#isLeaving) this.#updates.add(key);
  }

  #round(): void {
    const { steady, cluster, random } = this.#context;
    const { gossip, publisher, peers, eachRound, timer, replica, stateTransfer, joining } =
      this.#options;
    if (this.#isLeaving) return;
    const now = steady();
    // Vary the interval, so that nodes that started together do not stay in step.
    const nextMs = gossip.intervalMs * (0.9 + 0.2 * random.next());
    this.#cancel = timer.after(nextMs, () => {
      this.#round();
      eachRound();
    });
    cluster.round += 1;
    replica.own.asOf = now;
    publisher.publish(now);
    peers.refresh(now);
    this.#followUps.clear();
    this.#waitingSince.clear();
    this.#congestion.forgetIdlePeers(now);
    if (!this.#isOpen) return;
    // Also ask unreachable nodes, and own addresses that may belong to another node by now.
    const unreachable = this.#chooseRandom(peers.unreachable(), cluster.hasJoined ? 1 : MAX_PROBES);
    const sources = this.#chooseRandom(stateTransfer.startRound(now), 1);
    // A slow peer of another region might not be asked again otherwise.
    const slow = cluster.hasJoined ? [] : this.#chooseRandom(joining.slowPeers, 1);
    const own = peers.startOwnAddressChecks(now);
    const probed = new Set([...unreachable, ...slow, ...sources, ...own]);
    for (const address of probed) {
      if (!this.#isHeldBack(address)) this.#request(address);
    }
    this.#requests.start(this.#chooseTargets(now), nextMs);
    joining.update(now);
  }

  /** Returns the nodes to ask, in order: some of this region, and every `regionInterval` one of each other region. */
  #chooseTargets(now: number): string[] {
    const { peers, gossip, replica } = this.#options;
    const near = this.#chooseRandom(peers.near(), gossip.fanout);
    if (now < this.#nextFarAt) return near;
    this.#nextFarAt = now + 1_000 * gossip.regionIntervalMs;
    const isBridge = peers.nearInstances().indexOf(replica.own.instance) < BRIDGES;
    if (!isBridge) return near;
    const far = [...peers.far().values()].flatMap((addresses) => this.#chooseRandom(addresses, 1));
    // Other regions go first: a round may end before its last requests, and near nodes are asked again in the next one.
    return [...far, ...near];
  }

  #chooseRandom(addresses: readonly string[], count: number): string[] {
    const { random } = this.#context;
    const rest = [...addresses];
    return Array.from({ length: Math.min(count, rest.length) }, () => {
      const index = Math.floor(random.next() * rest.length);
      const chosen = rest[index]!;
      rest[index] = rest[0]!;
      rest.shift();
      return chosen;
    });
  }

  /** Sends a request whose answer the queue waits for. */
  #ask(address: string): void {
    if (this.#isHeldBack(address)) return;

    this.#requests.expectAnswer(address);
    this.#waitingSince.set(address, this.#context.steady());
    this.#request(address);
  }

  #isWaitingFor(address: string): boolean {
    const since = this.#waitingSince.get(address);
    return since !== undefined && this.#context.steady() - since < ASK_AGAIN_US;
  }

  #isHeldBack(address: string): boolean {
    const now = this.#context.steady();

    // A node that is leaving has no time to wait, and a state transfer that pauses would time out and start again.
    const isUrgent = this.#isLeaving || this.#options.stateTransfer.isPageDue(address, now);
    return !isUrgent && this.#congestion.holdsBack(address, now);
  }

  #request(address: string): void {
    this.#congestion.recordRequest(address, this.#context.steady());
    const writer = this.#startMessage("syn", address);
    writer.end(false);
    this.#options.transport.send(address, writer.bytes);
  }

  #receive(bytes: Uint8Array): void {
    if (this.#isClosed) return;
    const { peers, replica, usage } = this.#options;
    const { own } = replica;
    const now = this.#context.steady();
    usage.startMessage();
    const message = readMessage(bytes);
    const { header } = message;
    const received = replica.receive(message, now, this.#timeOf(header.echo));
    usage.endMessage();
    if (header.instance === own.instance) {
      peers.addOwnAddress(header.to, now);
      return;
    }
    // Ignore an answer to no message of ours: it is a replay, or was meant for the previous run of this node.
    if (header.kind !== "syn" && !received.isAnswer) return;
    peers.addAlias(header.askedAddress, header.address);
    const node = replica.find(header.instance);
    const wasUnreachable = node?.isUnreachable !== false;
    if (header.kind === "syn") {
      // Ask a node that has just appeared at once. Its answer contains all counts, so the ack may decline a push.
      if (wasUnreachable) this.#followUp(header.address);
      this.#answer("ack", received);
      return;
    }
    this.#requests.recordAnswer(header.askedAddress, bytes.length);
    if (wasUnreachable && node !== undefined && !peers.isUnreachable(node, now)) peers.refresh(now);
    if (header.kind === "ack") {
      const answer = { roundTripUs: received.roundTripUs, bytes: bytes.length };
      this.#congestion.recordAnswer(header.askedAddress, answer, now);
      this.#receiveAck(received);
    }
    if (!this.#isLeaving) this.#requests.sendNext();
  }

  /** Pushes the counts that a node lacks according to its answer, and asks again if the answer was incomplete. */
  #receiveAck(received: ReceivedMessage): void {
    const { header, versions, isComplete } = received;
    const { replica, stateTransfer, joining } = this.#options;
    const { own } = replica;
    this.#waitingSince.delete(header.askedAddress);
    // Push before the next request: the node's next digest then includes these counts, and they are not sent twice.
    const isPushed = (!header.declinesPush || this.#isLeaving) && this.#answer("push", received);
    const wantsPage = !this.#isLeaving && stateTransfer.receive(received, this.#context.steady());
    if (wantsPage) this.#ask(header.address);
    else if (!isComplete) this.#followUp(header.address);
    else if (!replica.lacksCounts || stateTransfer.hasCompleted) joining.recordComplete(header);
    if (!this.#isLeaving) return;
    // Give the push time to arrive before asking for its confirmation.
    this.#waitingSince.set(header.askedAddress, this.#context.steady());
    if ((versions.get(own.instance) ?? 0) >= own.version) this.#departure.resolve();
    else if (!isPushed) this.#followUp(header.address);
  }

  #followUp(address: string): void {
    const count = this.#followUps.get(address) ?? 0;
    if (count >= MAX_FOLLOW_UPS) return;
    this.#followUps.set(address, count + 1);
    this.#ask(address);
  }

  /** Sends the counts that a node lacks, and returns whether all of them fitted. */
  #answer(kind: MessageKind, received: ReceivedMessage): boolean {
    const { header, versions } = received;
    const { replica, transport, stateTransfer } = this.#options;
    const isFar = header.region !== replica.own.region;
    // If another node is already sending its counts, a push would repeat them.
    const declinesPush = kind === "ack" && this.#requests.isBusy;
    if (kind === "ack" && !declinesPush && !isFar && this.#isBehind(versions)) {
      this.#requests.expectAnswer(header.address);
    }
    const writer = this.#startMessage(kind, header.address, received, declinesPush);
    const emptyLength = writer.bytes.length + 1;
    const isComplete = replica.writeDeltas(writer, versions, (node, register) => {
      // A region has the latest counts of its running nodes, and needs none for limits that are split by region.
      const isTheirs = node.region === header.region && !node.isUnreachable && !node.isObsolete;
      return !isFar || !(isTheirs || register?.key.policy?.isRegional);
    });
    if (kind === "ack" && isComplete)
      stateTransfer.writePage(writer, header, this.#context.steady());
    if (kind === "ack" || writer.bytes.length > emptyLength) {
      transport.send(header.address, writer.bytes);
    }
    return isComplete;
  }

  /** Whether a node with these versions has newer counts than this one. */
  #isBehind(versions: ReadonlyMap<string, number>): boolean {
    return [...versions].some(([instance, version]) => {
      return version > (this.#options.replica.find(instance)?.version ?? 0);
    });
  }

  #startMessage(
    kind: MessageKind,
    to: string,
    answered?: ReceivedMessage,
    declinesPush = false,
  ): MessageWriter {
    const { replica, gossip, stateTransfer } = this.#options;
    const { instance, address, region } = replica.own;
    const now = this.#context.steady();
    replica.own.asOf = now;
    const header = {
      kind,
      instance,
      address,
      region,
      to,
      hasJoined: this.#context.cluster.hasJoined,
      askedAddress: answered?.header.to ?? "",
      declinesPush,
      hasAllCounts: replica.hasAllCounts,
      wanted: kind === "syn" ? stateTransfer.wantedFrom(to, now) : undefined,
      timestamp: Math.floor(now - this.#timestampZero),
      echo: answered?.header.timestamp ?? 0,
    };
    const writer = new MessageWriter(
      this.#writer,
      header,
      now,
      gossip.maxMessageBytes,
      answered?.digest,
    );
    writer.digest(kind === "push" ? [] : replica.listed());
    return writer;
  }

  /**
   * Returns when this node wrote the message with a given timestamp; -Infinity if it wrote none. The answer to it was
   * written later, so the ages in the answer are counted from this time. Counted from its arrival, slow messages would
   * look too recent, and a node that has stopped would never count as unreachable.
   */
  #timeOf(timestamp: number): number {
    const time = this.#timestampZero + timestamp;
    const isValid = time >= this.#startedAt && time <= this.#context.steady();
    return isValid ? time : Number.NEGATIVE_INFINITY;
  }

  /** Sends all counts and the departure to up to three nodes, and waits until one of them confirms. */
  async #leave(): Promise<void> {
    const { peers, publisher, replica, timer } = this.#options;
    const { steady } = this.#context;
    const near = peers.near();
    publisher.publish(steady(), Number.POSITIVE_INFINITY);
    replica.own.hasLeft = true;
    replica.own.version += 1;
    const targets = this.#chooseRandom(
      near.length > 0 ? near : [...peers.far().values()].flat(),
      3,
    );
    if (targets.length === 0) return;
    // Messages may be lost, and only an answer written after the push confirms it. So ask repeatedly.
    const ask = () => {
      for (const address of targets) if (!this.#isWaitingFor(address)) this.#ask(address);
    };
    const cancels: (() => void)[] = [];
    for (let ms = LEAVE_STEP_MS; ms < LEAVE_MS; ms += LEAVE_STEP_MS) {
      cancels.push(timer.after(ms, ask));
    }
    ask();
    await waitAtMost(LEAVE_MS, timer, this.#departure.promise);
    for (const cancel of cancels) cancel();
  }
}
