// The signed requests with which a service asks its peers for changes, history and reports. record() captures one of
// each kind, and read() proves that this version decodes those of any version.

import assert from "node:assert/strict";
import { systemTimers } from "../../../packages/control/src/base/timers.ts";
import {
  type PeerNode,
  throughPeers,
} from "../../../packages/server/src/node/cluster/through-peers.ts";
import type { StoredFormat } from "./format.ts";
import { SECRET } from "./gossip-format.ts";

/**
 * Opens a peer whose requests go to `request`. `serve` is the handler that it registers for the requests of others, and
 * `asked` lists the calls that these cause in its node.
 */
export function openAdminPeer(request = async (_: Uint8Array): Promise<Uint8Array> => Buffer.of()) {
  const asked: unknown[][] = [];
  const recordAs =
    (name: string) =>
    async (...given: unknown[]) =>
      asked.push([name, ...given]);
  const replica = { read: recordAs("read"), write: recordAs("write") };
  const node = { replica, steps: recordAs("steps"), report: recordAs("report") };
  let serve!: typeof request;

  const cluster = throughPeers(node as unknown as PeerNode, {
    transport: {
      address: "b",
      request: (_, bytes) => request(bytes),
      serve(handler) {
        serve = handler;
      },
    },
    peers: () => [{ address: "a", state: "reachable" }],
    secrets: [SECRET],
    timers: systemTimers,
  });
  return { cluster, serve, asked };
}

const PAGE = { stepMs: 60_000, starts: [0] };
const WRITE = { added: [[1, "a change"] as const], removed: [] };

/** The requests, in Base64. The changes and steps that they carry have the formats of the database. */
export const peerRequests: StoredFormat<string[]> = {
  async record() {
    const requests: string[] = [];
    const { cluster } = openAdminPeer((bytes) => {
      requests.push(Buffer.from(bytes).toString("base64"));
      return openAdminPeer().serve(bytes);
    });
    await cluster.primary().read(5, 7);

    await cluster.primary().write(WRITE);
    await cluster.peerSteps!(PAGE, new Set());
    await cluster.reports();
    return requests;
  },
  async read(_, requests) {
    const { serve, asked } = openAdminPeer();
    for (const request of requests) await serve(Buffer.from(request, "base64"));
    assert.deepEqual(asked, [["read", 5, 7], ["write", WRITE], ["steps", PAGE], ["report"]]);
  },
};
