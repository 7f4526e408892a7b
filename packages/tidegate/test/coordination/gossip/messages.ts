// Builds the state and the messages of gossip by hand, for tests without a running node.
//
// A register is one node's running total for one key. A node numbers its writes with one rising version, and a delta is
// its writes after some version. A replica is a node's copy of the registers of all nodes.

import { CountedKey, type Register } from "../../../src/coordination/gossip/counts/counted-key.ts";
import { NodeState } from "../../../src/coordination/gossip/counts/node-state.ts";
import type { Replica } from "../../../src/coordination/gossip/replication/replica.ts";
import { ByteWriter } from "../../../src/coordination/gossip/wire/bytes.ts";
import type { Header } from "../../../src/coordination/gossip/wire/message.ts";
import { MessageWriter } from "../../../src/coordination/gossip/wire/message-writer.ts";
import { readMessage } from "../../../src/coordination/gossip/wire/read-message.ts";

/** Returns a header with these fields, and default values for the others. */
export function headerOf(fields: Partial<Header> = {}): Header {
  return {
    kind: "syn",
    instance: "00000000000000ab",
    address: "node-1:9000",
    region: "eu",
    to: "node-2:9000",
    askedAddress: "",
    hasJoined: true,
    declinesPush: false,
    timestamp: 12_345,
    echo: 0,
    hasAllCounts: true,
    wanted: undefined,
    ...fields,
  };
}

/**
 * Merges a message into a replica.
 * @param writtenAt when it was written, or earlier, by the replica's clock.
 */
export function readInto(
  replica: Replica,
  message: Uint8Array,
  now = 0,
  writtenAt: number = now,
): void {
  replica.receive(readMessage(message), now, writtenAt);
}

type PlainFields = Partial<Pick<Register, "units" | "demand" | "reset" | "windows">>;

/** Fields of a register that a test sets. */
export type RegisterFields = PlainFields & {
  /** For each limit, the percentage in use. */
  readonly levels?: Uint8Array;
};

/** Sets fields of a register. */
export function setFields(register: Register, fields: RegisterFields): void {
  const { levels, ...rest } = fields;
  Object.assign(register, rest);
  for (const [limit, level] of levels?.entries() ?? []) register.setLevel(limit, level);
}

/** Adds a register for a key to a node, and records its first write. */
export function writeRegister(
  node: NodeState,
  key: CountedKey | { readonly policy: string; readonly name: string },
  fields: RegisterFields = {},
  now = 0,
): Register {
  const counted = key instanceof CountedKey ? key : new CountedKey(key.policy, key.name);
  const { levels = new Uint8Array(1), ...rest } = fields;
  const register = node.addRegister(node.version + 1, counted, levels.length);
  setFields(register, { ...rest, levels });
  register.updatedAt = now;
  node.recordWrite(register, register.id);
  return register;
}

/** Writes a register again, after a change. */
export function updateRegister(register: Register, fields: PlainFields, now = 0): void {
  const node = register.node as NodeState;
  Object.assign(register, fields, { updatedAt: now });
  node.recordWrite(register, node.version + 1);
}

/**
 * Creates the state of a node at version 1, without registers. So its first register gets the id 2.
 * @param instance 16 hexadecimal digits.
 */
export function nodeStateOf(instance: string, address = `at-${instance}`, region = ""): NodeState {
  const node = new NodeState(instance, { address, region });
  node.version = 1;
  node.asOf = 0;
  return node;
}

/** Writes a message of deltas alone: the registers of each node after a version. */
export function messageOf(
  deltas: readonly (readonly [NodeState, number])[],
  now = 0,
  header = headerOf({ kind: "push" }),
  maxBytes = 1_000_000,
): Uint8Array {
  const writer = new MessageWriter(new ByteWriter(), header, now, maxBytes);
  writer.digest([]);
  for (const [node, from] of deltas) writer.delta(node, from, () => true);
  writer.end();
  return writer.bytes.slice();
}
