// Carries out the anti-entropy exchanges of a node, on both sides. `Gossiper` chooses when and whom to ask.
//
//   A ── syn ──► B      A's digest: its version of each node's writes
//   A ◄─ ack ─── B      the writes that A lacks, B's digest, and a page of B's store if A is copying it
//   A ── push ─► B      the writes that B lacks, if there are any
//
// If the writes do not fit one message, A follows up with another syn. Any message may be lost: the next round repeats
// its content. "Near" peers are those of this region, and "far" ones those of others.

import { withResolvers } from "../../platform/es2024.ts";
import type { Timer } from "../../ports/timer.ts";
import type { NodeContext } from "./counts/node-context.ts";
import type { CheckedGossip } from "./gossip-options.ts";
import type { Joining } from "./membership/joining.ts";
import type { Peers } from "./membership/peers.ts";
import type { DeltaFilter } from "./replication/delta-writer.ts";
import type { RemoteUsage } from "./replication/remote-usage.ts";
import type { ReceivedMessage, Replica } from "./replication/replica.ts";
import { Requests } from "./replication/requests.ts";
import { Timestamps } from "./replication/timestamps.ts";
import type { PageServer } from "./state-transfer/page-server.ts";
import type { StateTransfer } from "./state-transfer/state-transfer.ts";
import { ByteWriter } from "./wire/bytes.ts";
import type { Header, MessageKind } from "./wire/message.ts";
import { MessageWriter } from "./wire/message-writer.ts";
import { readMessage } from "./wire/read-message.ts";
import type { SignedTransport } from "./wire/signed-transport.ts";

export interface ExchangesOptions {
  readonly gossip: CheckedGossip;
  readonly replica: Replica;
  readonly peers: Peers;
  readonly joining: Joining;
  readonly usage: RemoteUsage;
  readonly stateTransfer: StateTransfer;
  readonly pageServer: PageServer;
  readonly transport: SignedTransport;
  readonly timer: Timer;
  readonly isLeaving: () => boolean;
}

/** A message has a delta, a run of writes, for each node. Their list ends with a marker of this size. */
const END_MARK_BYTES = 1;

interface Outgoing {
  readonly kind: MessageKind;
  readonly to: string;
  /** The message that this one answers. */
  readonly answered?: ReceivedMessage;
  readonly declinesPush?: boolean;
}

export class Exchanges {
  /** Starts exchanges, by sending their syn. */
  readonly requests: Requests;
  readonly #context: NodeContext;
  readonly #options: ExchangesOptions;
  readonly #timestamps: Timestamps;
  /** The buffer of all outgoing messages. Each one is sent before the next is written. */
  readonly #buffer = new ByteWriter();
  readonly #departure = withResolvers<void>();

  constructor(context: NodeContext, options: ExchangesOptions) {
    this.#context = context;
    this.#options = options;
    this.#timestamps = new Timestamps(context);

    const { gossip, timer, stateTransfer, isLeaving } = options;
    this.requests = new Requests({
      gossip,
      timer,
      steady: context.steady,
      send: (address) => this.#sendSyn(address),
      // A node that is leaving has no time to wait, and a state transfer that pauses would time out and start again.
      isUrgent: (address, now) => isLeaving() || stateTransfer.isPageDue(address, now),
    });
  }

  /** Resolves when this node is leaving, and a peer has confirmed all its writes. */
  get departureConfirmed(): Promise<void> {
    return this.#departure.promise;
  }

  /**
   * Merges a message, and answers it.
   * @throws MalformedMessage if the message is invalid.
   */
  receive(bytes: Uint8Array): void {
    const { peers, replica } = this.#options;
    const now = this.#context.steady();
    const received = this.#merge(bytes, now);
    const { header } = received;

    if (header.instance === replica.own.instance) {
      // We have asked ourselves, under another address.
      peers.addOwnAddress(header.to, now);
      return;
    }
    // An answer to no message of ours is a replay, or was meant for the previous run of this node.
    if (header.kind !== "syn" && !received.isAnswer) return;

    peers.addAlias(header.askedAddress, header.address);
    if (header.kind === "syn") {
      this.#receiveSyn(received);
    } else {
      this.#receiveAnswer(received, bytes.length, now);
    }
  }

  /** Reads a message, and charges its writes to the store. */
  #merge(bytes: Uint8Array, now: number): ReceivedMessage {
    const { replica, usage } = this.#options;
    return usage.countMessage(() => {
      const message = readMessage(bytes);
      return replica.receive(message, now, this.#timestamps.decode(message.header.echo));
    });
  }

  #receiveSyn(syn: ReceivedMessage): void {
    const sender = this.#options.replica.find(syn.header.instance);
    if (sender === undefined || sender.liveness.isUnreachable) {
      // Ask a node that has just appeared at once. Its answer contains all counts, so our ack may decline a push.
      this.requests.followUp(syn.header.address);
    }
    this.#sendAck(syn);
  }

  /** Handles an ack or a push. */
  #receiveAnswer(answer: ReceivedMessage, byteCount: number, now: number): void {
    const { peers, replica, isLeaving } = this.#options;
    const { header, roundTripUs } = answer;
    this.requests.answers.record(header.askedAddress, byteCount);

    const sender = replica.find(header.instance);
    if (sender !== undefined) {
      peers.refreshIfReturned(sender, now);
    }

    if (header.kind === "ack") {
      this.requests.recordAck(header.askedAddress, { roundTripUs, bytes: byteCount }, now);
      if (isLeaving()) {
        this.#receiveAckWhileLeaving(answer);
      } else {
        this.#receiveAck(answer);
      }
    }
    this.requests.queue.sendNext();
  }

  #receiveAck(ack: ReceivedMessage): void {
    // Push before the next request: the peer's next digest then includes these writes, and they are not sent twice.
    if (!ack.header.declinesPush) {
      this.#sendPush(ack);
    }

    const wantsPage = this.#options.stateTransfer.receive(ack, this.#context.steady());
    if (wantsPage) {
      this.requests.ask(ack.header.address);
    } else {
      this.#followUpOrFinish(ack);
    }
  }

  /** A node that is leaving pushes even if the peer declines, and starts no state transfer. */
  #receiveAckWhileLeaving(ack: ReceivedMessage): void {
    const { header, versions } = ack;
    const { own } = this.#options.replica;
    const hasPushedAll = this.#sendPush(ack);
    this.#followUpOrFinish(ack);

    // Give the push time to arrive before asking for its confirmation.
    this.requests.startWaitingFor(header.askedAddress);

    const peerHasAllWrites = (versions.get(own.instance) ?? 0) >= own.version;
    if (peerHasAllWrites) {
      this.#departure.resolve();
    } else if (!hasPushedAll) {
      this.requests.followUp(header.address);
    }
  }

  /** Asks for the rest of an incomplete answer. A complete one counts towards joining, unless we must still copy. */
  #followUpOrFinish({ header, isComplete }: ReceivedMessage): void {
    const { replica, stateTransfer, joining } = this.#options;
    if (!isComplete) {
      this.requests.followUp(header.address);
    } else if (!replica.catchUp.lacksCounts || stateTransfer.hasHadExactTransfer) {
      joining.recordComplete(header);
    }
  }

  #sendSyn(to: string): void {
    const writer = this.#startMessage({ kind: "syn", to });
    writer.end();
    this.#options.transport.send(to, writer.bytes);
  }

  #sendAck(syn: ReceivedMessage): void {
    const { replica, transport, pageServer } = this.#options;
    const { header, versions } = syn;
    const to = header.address;

    // If a large answer is on its way from another node, a push would repeat its counts.
    const declinesPush = this.requests.answers.isLargeOneInFlight;
    const isPeerAhead = [...versions].some(([id, version]) => version > replica.versionOf(id));
    if (!declinesPush && isPeerAhead && this.#isNear(header)) {
      // Its push will follow, so our own requests wait for it as for an ack.
      this.requests.answers.expect(to);
    }

    const writer = this.#startMessage({ kind: "ack", to, answered: syn, declinesPush });
    const { isComplete } = replica.deltaWriter.write(writer, versions, this.#filterFor(header));
    if (isComplete) {
      pageServer.writePage(writer, header, this.#context.steady());
    }
    transport.send(to, writer.bytes);
  }

  /** Sends the writes that a peer lacks according to its ack, if any. Returns whether all of them fitted. */
  #sendPush(ack: ReceivedMessage): boolean {
    const { replica, transport } = this.#options;
    const { header, versions } = ack;

    const writer = this.#startMessage({ kind: "push", to: header.address, answered: ack });
    const emptyLength = writer.bytes.length + END_MARK_BYTES;
    const { isComplete } = replica.deltaWriter.write(writer, versions, this.#filterFor(header));
    const hasDeltas = writer.bytes.length > emptyLength;
    if (hasDeltas) {
      transport.send(header.address, writer.bytes);
    }
    return isComplete;
  }

  /** A near peer needs all writes. Traffic between regions is kept small. */
  #filterFor(peer: Header): DeltaFilter | undefined {
    if (this.#isNear(peer)) return undefined;
    return {
      // A region has the latest writes of its own running nodes.
      needsNode: ({ region, liveness }) => {
        return region !== peer.region || liveness.isUnreachable || liveness.isObsolete;
      },
      // A regional policy has a separate count in each region.
      needsRegister: ({ key }) => !key.policy?.isRegional,
    };
  }

  #isNear({ region }: Header): boolean {
    return region === this.#options.replica.own.region;
  }

  /** Writes the header and the digest. A push is not answered, so its digest is empty. */
  #startMessage({ kind, to, answered, declinesPush = false }: Outgoing): MessageWriter {
    const { replica, gossip, stateTransfer } = this.#options;
    const { instance, address, region } = replica.own;
    const now = this.#context.steady();
    replica.own.markCurrent(now);

    const header: Header = {
      kind,
      instance,
      address,
      region,
      to,
      hasJoined: this.#context.cluster.hasJoined,
      askedAddress: answered?.header.to ?? "",
      declinesPush,
      hasAllCounts: replica.catchUp.hasAllCounts,
      wanted: kind === "syn" ? stateTransfer.takePageRequest(to, now) : undefined,
      timestamp: this.#timestamps.encode(now),
      echo: answered?.header.timestamp ?? 0,
    };
    const { maxMessageBytes } = gossip;
    const writer = new MessageWriter(this.#buffer, header, now, maxMessageBytes, answered?.digest);
    writer.digest(kind === "push" ? [] : replica.listed());
    return writer;
  }
}
