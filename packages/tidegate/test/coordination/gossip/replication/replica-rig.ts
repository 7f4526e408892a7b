// The set-up for tests of a replica, a node's copy of the registers of all nodes: node A writes, and node B receives.

import { CountedKeys } from "../../../../src/coordination/gossip/counts/counted-keys.ts";
import type { NodeState } from "../../../../src/coordination/gossip/counts/node-state.ts";
import { Replica } from "../../../../src/coordination/gossip/replication/replica.ts";
import type { PreviousCount } from "../../../../src/coordination/gossip/replication/write-merger.ts";
import { ByteWriter } from "../../../../src/coordination/gossip/wire/bytes.ts";
import { MessageWriter } from "../../../../src/coordination/gossip/wire/message-writer.ts";
import { headerOf, messageOf, nodeStateOf, readInto } from "../messages.ts";

export const A = "000000000000000a";
export const B = "000000000000000b";

/** The size of a message that has room for one register. */
const ONE_REGISTER_BYTES = 45;

interface Update {
  readonly key: string;
  readonly units: number;
  readonly previous: PreviousCount;
}

/** Creates the replica of node B, and a list of its updates. `copyOfA()` returns its state of node A. */
export function createReplica(maxBytes?: number) {
  const updates: Update[] = [];
  const keys = new CountedKeys(maxBytes);
  const replica = new Replica(nodeStateOf(B), keys, ({ key, units }, previous) => {
    updates.push({ key: key.name, units, previous: { ...previous } });
  });
  const receive = (message: Uint8Array, now = 0, writtenAt = now) => {
    readInto(replica, message, now, writtenAt);
  };
  return { replica, keys, updates, receive, copyOfA: () => replica.find(A)! };
}

/** Returns a message with the writes of a node after a version. */
export function writesAfter(node: NodeState, version: number): Uint8Array {
  return messageOf([[node, version]]);
}

/** Returns a message that is full after the first of these writes. */
export function firstWriteAfter(node: NodeState, version: number): Uint8Array {
  return messageOf([[node, version]], 0, undefined, ONE_REGISTER_BYTES);
}

/** Returns a message that has only the digest of a node, written at the time `now`. */
export function digestOf(node: NodeState, now = 0): Uint8Array {
  const writer = new MessageWriter(new ByteWriter(), headerOf(), now, 1_000);
  writer.digest([node]);
  writer.end();
  return writer.bytes.slice();
}
