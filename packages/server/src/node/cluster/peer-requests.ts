// The requests that gossip peers send each other beside their counts. They are signed JSON, on gossip's transport.

import type { HttpTransport } from "tidegate/gossip";
import type { Peer } from "tidegate/internal";
import { messageOf } from "tidegate/internal/platform";
import type { LogReplica, LogWrite, PeerAnswers, StepPage } from "tidegate-control";
import { drawBytes, type Timers } from "tidegate-control/base";
import type { ClaimPage } from "tidegate-envoy-quota";
import { sign, signatureOf, verify } from "./signed-messages.ts";

export type Request =
  // Reads the log of changes after a position, unless its digest is the `known` one.
  | { readonly kind: "read"; readonly known: number; readonly after: number }
  // Appends to the log of changes.
  | { readonly kind: "write"; readonly write: LogWrite }
  // Appends `text` to the log of claims on Envoy's quotas, and reads that log after a position.
  | { readonly kind: "claims"; readonly text: string; readonly after: number }
  // Reads intervals of the history.
  | { readonly kind: "steps"; readonly page: StepPage }
  // Reads the peer's state for the dashboard, as JSON.
  | { readonly kind: "report" };

interface Results {
  readonly read: Awaited<ReturnType<LogReplica["read"]>>;
  readonly write: boolean;
  readonly claims: ClaimPage;
  readonly steps: readonly string[];
  readonly report: string;
}

type ResultOf<Sent extends Request> = Results[Sent["kind"]];

type KnownPeer = Pick<Peer, "address" | "state">;

export interface PeerOptions {
  readonly transport: Pick<HttpTransport, "address" | "request" | "serve">;
  readonly peers: () => readonly KnownPeer[];
  /** The first one signs, and each is accepted. Undefined if mutual TLS authenticates the peers. */
  readonly secrets: readonly string[] | undefined;
  readonly timers: Timers;
}

interface Response<Value> {
  readonly value: Value;
  /** The message, if the request has failed on the peer. */
  readonly error?: string;
}

/** After a failed request, a peer counts as unresponsive for this long. */
const BACKOFF_MS = 5_000;
const NONCE_BYTES = 12;
/**
 * The context in which requests are signed, so that no other signed message passes as one. That of a response is the
 * signature of its request, which the nonce makes unique. So a recorded response is of no use.
 */
const REQUEST_CONTEXT = Buffer.from("admin request");

/** Sends and serves signed requests, and remembers which peers have failed to answer. */
export class PeerRequests {
  readonly #options: PeerOptions;
  readonly #secrets: readonly string[];
  readonly #signingSecret: string;
  /** By address. */
  readonly #backoffEndMs = new Map<string, number>();

  constructor(options: PeerOptions) {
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

  async send<Sent extends Request>(address: string, request: Sent): Promise<ResultOf<Sent>> {
    const { transport, timers } = this.#options;
    const nonce = drawBytes(NONCE_BYTES).toString("hex");
    const sent = sign(this.#signingSecret, REQUEST_CONTEXT, { ...request, nonce });

    try {
      const received = await transport.request(address, sent);
      const { value, error } = verify<Response<ResultOf<Sent>>>(
        this.#secrets,
        signatureOf(sent),
        received,
      );
      if (error !== undefined) throw new Error(error);

      this.#backoffEndMs.delete(address);
      return value;
    } catch (cause) {
      this.#backoffEndMs.set(address, timers.now() + BACKOFF_MS);
      throw new Error(`peer ${address}: ${messageOf(cause)}`, { cause });
    }
  }

  /** A peer that is unreachable or fails has undefined as its answer. One that has left is not listed. */
  async sendToAll<Sent extends Request>(
    peers: readonly KnownPeer[],
    request: Sent,
  ): Promise<PeerAnswers<ResultOf<Sent>>> {
    const expected = peers.filter(({ state }) => state !== "left");
    const answers = expected.map(async ({ address, state }) => {
      if (state !== "reachable") return [address, undefined] as const;
      return [address, await this.send(address, request).catch(() => undefined)] as const;
    });
    return new Map<string, ResultOf<Sent> | undefined>(await Promise.all(answers));
  }

  /** Lowest address first. */
  listReachable(): string[] {
    const reachable = this.#options.peers().filter(({ state }) => state === "reachable");
    return reachable.map(({ address }) => address).sort();
  }

  /** Like listReachable(), without the peers that have failed a request recently. */
  listResponsive(): string[] {
    for (const [address, endMs] of this.#backoffEndMs) {
      if (endMs <= this.#options.timers.now()) this.#backoffEndMs.delete(address);
    }
    return this.listReachable().filter((address) => !this.#backoffEndMs.has(address));
  }
}
