// The sending half of anti-entropy. Each node numbers its writes with a rising version, and a peer reports the version
// that it has of each node. If it has A: 41 and we have A: 45, we send it a delta: the writes 42 to 45 of A.

import type { Register } from "../counts/counted-key.ts";
import type { NodeState } from "../counts/node-state.ts";
import type { MessageWriter } from "../wire/message-writer.ts";
import type { NodeTable } from "./node-table.ts";

/** Selects the writes that a peer needs. */
export interface DeltaFilter {
  readonly needsNode: (node: NodeState) => boolean;
  readonly needsRegister: (register: Register) => boolean;
}

const EVERYTHING: DeltaFilter = { needsNode: () => true, needsRegister: () => true };

/** The writes of a node after the version `from`, up to the version `to`. */
export interface WrittenDelta {
  readonly node: NodeState;
  readonly from: number;
  readonly to: number;
}

export class DeltaWriter {
  readonly #table: NodeTable;
  /** Selects the first node of the next message. It moves on, so that each node finds room in some message. */
  #cursor = 0;

  constructor(table: NodeTable) {
    this.#table = table;
  }

  /**
   * Writes the deltas that a peer lacks, as far as they fit, and ends the message's list of deltas.
   * @param peerVersions the peer's version of each node, by instance id.
   */
  write(
    message: MessageWriter,
    peerVersions: ReadonlyMap<string, number>,
    { needsNode, needsRegister } = EVERYTHING,
  ): { isComplete: boolean; deltas: WrittenDelta[] } {
    const peerVersionOf = ({ instance }: NodeState) => peerVersions.get(instance) ?? 0;
    const due = [...this.#table.nodes()].filter((node) => {
      return node.version > peerVersionOf(node) && !node.isForgotten && needsNode(node);
    });

    const deltas: WrittenDelta[] = [];
    while (deltas.length < due.length && !message.isFull) {
      const node = due[(this.#cursor + deltas.length) % due.length]!;
      const from = peerVersionOf(node);
      const to = message.delta(node, from, needsRegister);
      deltas.push({ node, from, to });
    }

    const isTruncated = deltas.length < due.length;
    message.end({ isTruncated });

    const isComplete = !isTruncated && deltas.every(({ node, to }) => to === node.version);
    if (!isComplete) {
      // The last delta may have been cut short, so the next message begins with it, unless it was the only one.
      this.#cursor += Math.max(deltas.length - 1, 1);
    }
    return { isComplete, deltas };
  }
}
