// Writes and sends the three messages of an anti-entropy exchange. exchanges.ts decides when each is due.
//
//   syn     our digest: the version that we have of each node's writes
//   ack     our digest, the writes that the sender of a syn lacks, and a page of our store if it is copying that
//   push    the writes that the sender of an ack lacks

import type { NodeContext } from "./counts/node-context.ts";
import type { CheckedGossip } from "./gossip-options.ts";
import type { DeltaFilter } from "./replication/delta-writer.ts";
import type { ReceivedMessage, Replica } from "./replication/replica.ts";
import type { Timestamps } from "./replication/timestamps.ts";
import type { PageServer } from "./state-transfer/page-server.ts";
import type { StateTransfer } from "./state-transfer/state-transfer.ts";
import { ByteWriter } from "./wire/bytes.ts";
import type { Header, MessageKind } from "./wire/message.ts";
import { MessageWriter } from "./wire/message-writer.ts";
import type { SignedTransport } from "./wire/signed-transport.ts";

export interface OutboxOptions {
  readonly gossip: CheckedGossip;
  readonly replica: Replica;
  readonly stateTransfer: StateTransfer;
  readonly pageServer: PageServer;
  readonly transport: SignedTransport;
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

export class Outbox {
  readonly #context: NodeContext;
  readonly #options: OutboxOptions;
  readonly #timestamps: Timestamps;
  /** The buffer of all messages. Each one is sent before the next is written. */
  readonly #buffer = new ByteWriter();

  constructor(context: NodeContext, options: OutboxOptions, timestamps: Timestamps) {
    this.#context = context;
    this.#options = options;
    this.#timestamps = timestamps;
  }

  sendSyn(to: string): void {
    const writer = this.#startMessage({ kind: "syn", to });
    writer.end();
    this.#options.transport.send(to, writer.bytes);
  }

  sendAck(syn: ReceivedMessage, { declinesPush }: { declinesPush: boolean }): void {
    const { replica, transport, pageServer } = this.#options;
    const { header, versions } = syn;
    const to = header.address;

    const writer = this.#startMessage({ kind: "ack", to, answered: syn, declinesPush });
    const { isComplete } = replica.deltaWriter.write(writer, versions, this.#filterFor(header));
    if (isComplete) {
      pageServer.writePage(writer, header, this.#context.steady());
    }
    transport.send(to, writer.bytes);
  }

  /** Sends the writes that a peer lacks according to its ack, if any. Returns whether all of them fitted. */
  sendPush(ack: ReceivedMessage): boolean {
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

  /** A peer in this region needs all writes. Traffic between regions is kept small. */
  #filterFor(peer: Header): DeltaFilter | undefined {
    if (peer.region === this.#options.replica.own.region) return undefined;
    return {
      // A region has the latest writes of its own running nodes.
      needsNode: ({ region, liveness }) => {
        return region !== peer.region || liveness.isUnreachable || liveness.isObsolete;
      },
      // A regional policy has a separate count in each region.
      needsRegister: ({ key }) => !key.policy?.isRegional,
    };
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
