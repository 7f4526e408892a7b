// Shares the log of changes, the reports and the history among nodes that gossip, by requests over gossip's transport.
//
// Each node has a replica of the log. The reachable node with the lowest address is the primary, to which all write.
// There is no election: if nodes choose different primaries for a while, their logs are merged later.

import type { HttpTransport } from "tidegate/gossip";
import type { Peer } from "tidegate/internal";
import { messageOf } from "tidegate/internal/platform";
import type {
  Cluster,
  LogReplica,
  LogWrite,
  OwnNode,
  PeerAnswers,
  StepPage,
} from "tidegate-control";
import { drawBytes, type Timers } from "tidegate-control/base";
import type { ClaimLog, ClaimPage } from "tidegate-envoy-quota";
import { sign, signatureOf, verify } from "./signed-messages.ts";

export interface PeerNode extends OwnNode {
  /** The log of claims on Envoy's quotas in its memory. */
  readonly claims: ClaimLog;
}

export interface PeerCluster extends Cluster {
  /** The log of the primary, which all nodes write to. */
  readonly claims: ClaimLog;
}

export interface ThroughPeersOptions {
  readonly transport: Pick<HttpTransport, "address" | "request" | "serve">;
  readonly peers: () => readonly Pick<Peer, "address" | "state">[];
  /** The first one signs, and each is accepted. Undefined if mutual TLS authenticates the peers. */
  readonly secrets: readonly string[] | undefined;
  readonly timers: Timers;
}

type Request =
  | { readonly kind: "read"; readonly known: number; readonly after: number }
  | { readonly kind: "write"; readonly write: LogWrite }
  | { readonly kind: "claims"; readonly text: string; readonly after: number }
  | { readonly kind: "steps"; readonly page: StepPage }
  | { readonly kind: "report" };

interface Response<Value> {
  readonly value: Value;
  /** The message, if the request has failed on the peer. */
  readonly error?: string;
}

/** After a failed request, a peer is not the primary for this long. */
const BACKOFF_MS = 5_000;
const NONCE_BYTES = 12;
/**
 * The context in which requests are signed, so that no other signed message passes as one. That of a response is the
 * signature of its request, which the nonce makes unique. So a recorded response is of no use.
 */
const REQUEST_CONTEXT = Buffer.from("admin request");

export function throughPeers(node: PeerNode, options: ThroughPeersOptions): PeerCluster {
  const { peers } = options;
  const link = new PeerRequests(options);
  link.serve((request) => handle(node, request));

  const replicaAt = (address: string): LogReplica => ({
    name: address,
    read: (known, after) => link.send(address, { kind: "read", known, after }),
    write: (write) => link.send(address, { kind: "write", write }),
  });

  let round = 0;
  return {
    primary() {
      const address = link.findPrimary();
      return address === undefined ? node.replica : replicaAt(address);
    },
    next() {
      const addresses = link.listReachable();
      round += 1;
      const address = addresses[round % addresses.length];
      return address === undefined ? undefined : replicaAt(address);
    },
    claims: claimsOfPrimary(node, link),
    reports: () => link.sendToAll(peers(), { kind: "report" }),
    peerSteps(page, skipped) {
      const asked = peers().filter(({ address }) => !skipped.has(address));
      return link.sendToAll(asked, { kind: "steps", page });
    },
    close: async () => undefined,
  };
}

async function handle(node: PeerNode, request: Request): Promise<unknown> {
  switch (request.kind) {
    case "read":
      return node.replica.read(request.known, request.after);
    case "write":
      return node.replica.write(request.write);
    case "claims":
      return node.claims(request.text, request.after);
    case "steps":
      return node.steps?.(request.page) ?? [];
    case "report":
      return node.report();
    default: {
      const { kind }: { kind: string } = request;
      throw new Error(`the request "${kind}" needs a newer version of Tidegate on this peer`);
    }
  }
}

function claimsOfPrimary(node: PeerNode, link: PeerRequests): ClaimLog {
  let lastPrimary: string | undefined;
  return async (text, position) => {
    // A position means nothing in the log of another node, so a new primary is read from its start.
    const primary = link.findPrimary();
    const after = primary === lastPrimary ? position : 0;

    const page =
      primary === undefined
        ? await node.claims(text, after)
        : await link.send<ClaimPage>(primary, { kind: "claims", text, after });
    lastPrimary = primary;
    return page;
  };
}

/** Sends and serves signed requests, and remembers which peers have failed to answer. */
class PeerRequests {
  readonly #options: ThroughPeersOptions;
  readonly #secrets: readonly string[];
  readonly #signingSecret: string;
  /** By address. */
  readonly #backoffEndMs = new Map<string, number>();

  constructor(options: ThroughPeersOptions) {
    this.#options = options;
    // With mutual TLS, messages keep their format, and are signed with the empty secret.
    this.#secrets = options.secrets ?? [""];
    this.#signingSecret = this.#secrets[0] ?? "";
  }

  serve(handler: (request: Request) => Promise<unknown>): void {
    this.#options.transport.serve(async (bytes) => {
      const request = verify<Request>(this.#secrets, REQUEST_CONTEXT, bytes);
      const response = await handler(request).then(
        (value) => ({ value }),
        (error: unknown) => ({ error: messageOf(error) }),
      );
      return sign(this.#signingSecret, signatureOf(bytes), response);
    });
  }

  async send<Value>(address: string, request: Request): Promise<Value> {
    const { transport, timers } = this.#options;
    const nonce = drawBytes(NONCE_BYTES).toString("hex");
    const sent = sign(this.#signingSecret, REQUEST_CONTEXT, { ...request, nonce });

    try {
      const received = await transport.request(address, sent);
      const { value, error } = verify<Response<Value>>(this.#secrets, signatureOf(sent), received);
      if (error !== undefined) throw new Error(error);

      this.#backoffEndMs.delete(address);
      return value;
    } catch (cause) {
      this.#backoffEndMs.set(address, timers.now() + BACKOFF_MS);
      throw new Error(`peer ${address}: ${messageOf(cause)}`, { cause });
    }
  }

  /** A peer that is unreachable or fails has undefined as its answer. One that has left is not listed. */
  async sendToAll<Value>(
    peers: ReturnType<ThroughPeersOptions["peers"]>,
    request: Request,
  ): Promise<PeerAnswers<Value>> {
    const expected = peers.filter(({ state }) => state !== "left");
    const answers = expected.map(async ({ address, state }) => {
      if (state !== "reachable") return [address, undefined] as const;
      return [address, await this.send<Value>(address, request).catch(() => undefined)] as const;
    });
    return new Map<string, Value | undefined>(await Promise.all(answers));
  }

  /** Lowest address first. */
  listReachable(): string[] {
    const reachable = this.#options.peers().filter(({ state }) => state === "reachable");
    return reachable.map(({ address }) => address).sort();
  }

  /** Returns undefined if this node is the primary. */
  findPrimary(): string | undefined {
    const { transport, timers } = this.#options;
    for (const [address, endMs] of this.#backoffEndMs) {
      if (endMs <= timers.now()) this.#backoffEndMs.delete(address);
    }

    return this.listReachable().find(
      (address) => address < transport.address && !this.#backoffEndMs.has(address),
    );
  }
}
