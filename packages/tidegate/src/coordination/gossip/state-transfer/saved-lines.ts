// The lines in which a node saves its counts, and how it loads them at its start. saved-gossip.ts writes them.

import { messageOf } from "../../../platform/message-of.ts";
import type { NodeContext } from "../counts/node-context.ts";
import type { ReceivedMessage, Replica } from "../replication/replica.ts";
import { readMessage } from "../wire/read-message.ts";
import type { KeyStates } from "./key-states.ts";

/** Marks the first and the last line of a snapshot. Each line consists of a sequence number, a mark and a message. */
export type LineMark = "first" | "next" | "last";

export function writeLine(number: number, mark: LineMark, message: Uint8Array): string {
  return `${number} ${mark} ${Buffer.from(message).toString("base64")}`;
}

function bytesOfLine(line: string): Buffer {
  return Buffer.from(line.split(" ", 3)[2] ?? "", "base64");
}

/** Loads lines into a node that has had no message yet. Returns the reason if a line cannot be read. */
export function loadLines(
  all: readonly string[],
  context: NodeContext,
  { replica, states }: { readonly replica: Replica; readonly states: KeyStates },
): string | undefined {
  // An earlier file may have keys that were reset since, and registers of nodes that are forgotten.
  const { from, isWhole } = findSnapshot(all);
  const lines = all.slice(from);
  // All registers come first, because a state may include those of later lines.
  const received = loadRegisters(lines, context, replica);
  // Later states include all units of the nodes that the writer has forgotten, without their registers.
  const forgotten = replica.listed().filter(({ isForgotten }) => isForgotten);
  for (const node of forgotten) {
    node.version = Number.POSITIVE_INFINITY;
    context.keys.compact(node, node.version);
  }
  // If the node restarted with less memory, drop the registers so that they do not evict the states.
  const isFull = context.keys.room < 1;
  if (isFull) for (const node of replica.nodes()) context.keys.compact(node, node.version);
  let fault: string | undefined;
  let hasAllCounts = false;
  let endsInReset = false;
  for (const [index, line] of lines.entries()) {
    try {
      const { header, digest, page } = readMessage(bytesOfLine(line));
      states.apply({ ...received[index]!, page }, { replaces: true, offsetUs: 0 });
      hasAllCounts = header.hasAllCounts;
      // A state may include a reset whose write a crash has cut off, and that no peer has received.
      endsInReset ||=
        digest.some(({ instance, version }) => version > (replica.find(instance)?.version ?? 0)) &&
        page!.states.some(({ registers }) => registers.some(({ hasReset }) => hasReset));
    } catch (error) {
      fault ??= messageOf(error);
    }
  }
  for (const node of forgotten) replica.remove(node);
  replica.lacksCounts = !isWhole || !hasAllCounts || isFull || endsInReset || fault !== undefined;
  return fault;
}

/** Returns the index at which the last complete snapshot begins, and whether no line is missing from there on. */
function findSnapshot(lines: readonly string[]): { from: number; isWhole: boolean } {
  const found = { from: 0, isWhole: false };
  let first: number | undefined;
  let next = 0;
  for (const [index, line] of lines.entries()) {
    const [number, mark] = line.split(" ", 2);
    if (Number(number) !== next && number !== "0") {
      first = undefined;
      found.isWhole = false;
    }
    if (mark === "first") first = index;
    if (mark === "last" && first !== undefined) {
      found.from = first;
      found.isWhole = true;
    }
    next = Number(number) + 1;
  }
  return found;
}

/** Returns the message of each line without its states; undefined if it cannot be read. */
function loadRegisters(
  lines: readonly string[],
  { wall, steady }: NodeContext,
  replica: Replica,
): (ReceivedMessage | undefined)[] {
  return lines.map((line) => {
    try {
      const message = readMessage(bytesOfLine(line), { skipsStates: true });
      const writtenAt = steady() - Math.max(wall() - message.page!.wallUs, 0);
      const received = replica.receive(message, writtenAt, writtenAt);
      replica.adoptForgotten(message.page!, writtenAt);
      for (const node of replica.nodes())
        if (node !== replica.own && !received.versions.has(node.instance)) node.isForgotten = true;
      return received;
    } catch {
      return undefined;
    }
  });
}
