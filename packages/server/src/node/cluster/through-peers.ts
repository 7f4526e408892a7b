// Nodes that gossip. The reachable node with the lowest address has the primary copy of the log. There is no election:
// if nodes choose different primaries for a while, their logs are merged later.

import { createHmac, timingSafeEqual } from "node:crypto";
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

/** After a failed request, a peer is not the primary for this long. */
const BACKOFF_MS = 5_000;
const SIGNATURE_BYTES = 32;
/** Signed with each request, so that no other signed message passes as one. */
const REQUEST = Buffer.from("admin request");

export function throughPeers(node: PeerNode, options: ThroughPeersOptions): PeerCluster {
  const { transport, peers, secrets = [""], timers } = options;
  const ownSecret = secrets[0]!;
  const backoffs = new Map<string, number>();
  let turn = 0;
  transport.serve(async (bytes) => {
    const request = verify<Request>(secrets, REQUEST, bytes);
    const response = await answer(node, request).then(
      (value) => ({ value }),
      (error: unknown) => ({ error: messageOf(error) }),
    );
    return sign(ownSecret, bytes.subarray(0, SIGNATURE_BYTES), response);
  });
  async function ask<Value>(address: string, request: Request): Promise<Value> {
    // The response is signed with the request's signature, which is unique. So a recorded response is of no use.
    const bytes = sign(ownSecret, REQUEST, { ...request, nonce: drawBytes(12).toString("hex") });
    try {
      const response = await transport.request(address, bytes);
      const context = bytes.subarray(0, SIGNATURE_BYTES);
      const { value, error } = verify<{ value: Value; error?: string }>(secrets, context, response);
      if (error !== undefined) throw new Error(error);
      backoffs.delete(address);
      return value;
    } catch (cause) {
      backoffs.set(address, timers.now() + BACKOFF_MS);
      throw new Error(`peer ${address}: ${messageOf(cause)}`, { cause });
    }
  }
  const replicaOf = (address: string): LogReplica => ({
    name: address,
    read: (known, after) => ask(address, { kind: "read", known, after }),
    write: (write) => ask(address, { kind: "write", write }),
  });
  const listReachable = () =>
    peers()
      .flatMap((peer) => (peer.state === "reachable" ? peer.address : []))
      .sort();
  /** Returns undefined if this node is the primary. */
  const findPrimary = () => {
    for (const [address, endMs] of backoffs) if (endMs <= timers.now()) backoffs.delete(address);
    return listReachable().find((address) => address < transport.address && !backoffs.has(address));
  };
  return {
    primary() {
      const address = findPrimary();
      return address === undefined ? node.replica : replicaOf(address);
    },
    claims: primaryClaims(node, findPrimary, ask),
    next() {
      const all = listReachable();
      turn += 1;
      return all.length === 0 ? undefined : replicaOf(all[turn % all.length]!);
    },
    reports: () => askAll(peers(), (address) => ask(address, { kind: "report" })),
    peerSteps(page, skipped) {
      const asked = peers().filter(({ address }) => !skipped.has(address));
      return askAll(asked, (address) => ask(address, { kind: "steps", page }));
    },
    close: async () => undefined,
  };
}

async function askAll<Value>(
  peers: ReturnType<ThroughPeersOptions["peers"]>,
  ask: (address: string) => Promise<Value>,
): Promise<PeerAnswers<Value>> {
  const expected = peers.filter(({ state }) => state !== "left");
  const answers = expected.map(async ({ address, state }) => {
    const value = state === "reachable" ? await ask(address).catch(() => undefined) : undefined;
    return [address, value] as const;
  });
  return new Map(await Promise.all(answers));
}

function primaryClaims(
  node: PeerNode,
  findPrimary: () => string | undefined,
  ask: (address: string, request: Request) => Promise<ClaimPage>,
): ClaimLog {
  let last: string | undefined;
  return async (text, position) => {
    const address = findPrimary();
    // A position means nothing in the log of another node.
    const after = address === last ? position : 0;
    const page = await (address
      ? ask(address, { kind: "claims", text, after })
      : node.claims(text, after));
    last = address;
    return page;
  };
}

async function answer(node: PeerNode, request: Request): Promise<unknown> {
  if (request.kind === "read") return node.replica.read(request.known, request.after);
  if (request.kind === "write") return node.replica.write(request.write);
  if (request.kind === "claims") return node.claims(request.text, request.after);
  if (request.kind === "steps") return node.steps?.(request.page) ?? [];
  if (request.kind === "report") return node.report();
  const { kind } = request as { kind: string };
  throw new Error(`the request "${kind}" needs a newer version of Tidegate on this peer`);
}

function signatureOf(secret: string, context: Uint8Array, body: Uint8Array): Buffer {
  return createHmac("sha256", secret).update(context).update(body).digest();
}

function sign(secret: string, context: Uint8Array, message: object): Buffer {
  const body = Buffer.from(JSON.stringify(message));
  return Buffer.concat([signatureOf(secret, context, body), body]);
}

function verify<Message>(
  secrets: readonly string[],
  context: Uint8Array,
  bytes: Uint8Array,
): Message {
  const body = bytes.subarray(SIGNATURE_BYTES);
  const hasSigned = (secret: string) =>
    timingSafeEqual(signatureOf(secret, context, body), bytes.subarray(0, SIGNATURE_BYTES));
  if (body.length === 0 || !secrets.some(hasSigned)) {
    throw new Error("the signature is wrong: is peers.secret the same on all nodes?");
  }
  return JSON.parse(new TextDecoder().decode(body));
}
