// Shares the log of changes, the reports and the history among nodes that gossip, by requests over gossip's transport.
//
// Each node has a replica of the log. The reachable node with the lowest address is the primary, to which all write.
// There is no election: if nodes choose different primaries for a while, their logs are merged later.

import type { Cluster, LogReplica, OwnNode } from "tidegate-control";
import type { ClaimLog } from "tidegate-envoy-quota";
import { type PeerOptions, PeerRequests, type Request } from "./peer-requests.ts";

export interface PeerNode extends OwnNode {
  /** The log of claims on Envoy's quotas in its memory. */
  readonly claims: ClaimLog;
}

export interface PeerCluster extends Cluster {
  /** The log of the primary, which all nodes write to. */
  readonly claims: ClaimLog;
}

/** The node that all write to, with its two logs. */
interface Primary {
  /** Undefined for this node. */
  readonly address: string | undefined;
  readonly replica: LogReplica;
  readonly claims: ClaimLog;
}

export function throughPeers(node: PeerNode, options: PeerOptions): PeerCluster {
  const { peers, transport } = options;
  const link = new PeerRequests(options);
  link.serve((request) => handle(node, request));

  const replicaAt = (address: string): LogReplica => ({
    name: address,
    read: (knownDigest, after) => link.send(address, { kind: "read", known: knownDigest, after }),
    write: (write) => link.send(address, { kind: "write", write }),
  });

  const local: Primary = {
    address: undefined,
    replica: node.replica,
    claims: (text, after) => node.claims(text, after),
  };

  function findPrimary(): Primary {
    const address = link.listResponsive().find((peer) => peer < transport.address);
    if (address === undefined) return local;

    const claims: ClaimLog = (text, after) => link.send(address, { kind: "claims", text, after });
    return { address, replica: replicaAt(address), claims };
  }

  let round = 0;
  /** Returns the replicas of the peers in turn. A node compares its log with each, to repair any differences. */
  function nextReplica(): LogReplica | undefined {
    const addresses = link.listReachable();
    round += 1;
    const address = addresses[round % addresses.length];
    return address === undefined ? undefined : replicaAt(address);
  }

  return {
    primary: () => findPrimary().replica,
    next: nextReplica,
    missing() {
      const responsive = link.listResponsive();
      return peers().flatMap(({ address }) => (responsive.includes(address) ? [] : address));
    },
    claims: claimsOfPrimary(findPrimary),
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

function claimsOfPrimary(findPrimary: () => Primary): ClaimLog {
  let lastAddress: Primary["address"];
  return async (text, position) => {
    // A position means nothing in the log of another node, so a new primary is read from its start.
    const { address, claims } = findPrimary();
    const page = await claims(text, address === lastAddress ? position : 0);
    lastAddress = address;
    return page;
  };
}
