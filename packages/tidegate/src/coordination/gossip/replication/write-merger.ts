// Merges the writes of another node into our copies of its registers. A register is that node's running total for one
// key. It has a single writer, so the later version wins. Each change is then charged to the store.
//
// replica.ts decides whose writes are merged, and tracks which ones are missing.

import type { Register } from "../counts/counted-key.ts";
import type { CountedKeys } from "../counts/counted-keys.ts";
import type { Cut, Total } from "../counts/cut.ts";
import { NO_IDS } from "../counts/limit-ids.ts";
import type { NodeState } from "../counts/node-state.ts";
import { termsOf } from "../counts/register-terms.ts";
import type { ReceivedRegister } from "../wire/message.ts";
import type { CatchUp } from "./catch-up.ts";

/** A register before an update. */
export interface PreviousCount extends Total {
  /** The units that resets of its key had cleared. */
  readonly cleared?: Cut | undefined;
  /** Whether the register is new here, and this node is about to copy the state of its key from a peer. */
  readonly isInitial: boolean;
}

/** Charges an update of a register to the store. Returns false if this node does not have its policy. */
export type OnUpdate = (register: Register, previous: PreviousCount) => unknown;

/** Where some writes come from, and when they have arrived by the steady clock. */
interface Origin {
  /** A node reads its saved files at its start as if they were messages. */
  readonly source: "peer" | "file";
  readonly now: number;
}

export class WriteMerger {
  readonly #keys: CountedKeys;
  readonly #catchUp: CatchUp;
  readonly #onUpdate: OnUpdate;

  constructor(keys: CountedKeys, catchUp: CatchUp, onUpdate: OnUpdate) {
    this.#keys = keys;
    this.#catchUp = catchUp;
    this.#onUpdate = onUpdate;
  }

  /** Merges the writes that are new here, in order. Returns false if it stopped because the memory is full. */
  merge(node: NodeState, writes: readonly ReceivedRegister[], origin: Origin): boolean {
    for (const received of writes) {
      if (received.version <= node.version) continue;
      if (!this.#hasRoomFor(received, origin)) return false;
      this.#mergeWrite(node, received, origin);
    }
    return true;
  }

  /** Only a new register needs memory. A file is read only once, so loading goes on even if the memory is full. */
  #hasRoomFor(received: ReceivedRegister, { source }: Origin): boolean {
    const isNew = received.names !== undefined;
    const isFull = this.#keys.budget.recordsFill >= 1;
    return !isNew || !isFull || source === "file";
  }

  /** Only the first write of a register has `names`, and creates it. Later writes find it by its id. */
  #mergeWrite(node: NodeState, received: ReceivedRegister, { source, now }: Origin): void {
    const { id, names, version, levels } = received;
    const keys = this.#keys;
    const register =
      names === undefined
        ? node.log.find(id)
        : keys.addRegister(node, id, keys.findOrAdd(names.policy, names.key), levels.length);
    // We have compacted the register. Its writer will see our low watermark, and close it too.
    if (register === undefined) return;

    const previous: PreviousCount = {
      id,
      version: register.version,
      units: register.units,
      cleared: keys.resets.cutOf(register.key),
      isInitial: names !== undefined && this.#catchUp.lacksCounts,
    };
    node.recordWrite(register, version);
    // The first entry of a register carries its latest values, so we may have these already.
    if (version <= previous.version) return;

    this.#copyValues(register, received, now);
    // The saved states include the units of the saved registers, so loading charges nothing.
    if (source === "file") return;

    const isCharged = this.#onUpdate(register, previous);
    if (isCharged === false) {
      this.#catchUp.recordUnknownPolicy(register.key.policyName);
    }
  }

  #copyValues(register: Register, received: ReceivedRegister, now: number): void {
    const { names, levels, reset } = received;
    register.version = names?.version ?? received.version;
    if (names !== undefined) {
      register.terms = termsOf(names.ids ?? NO_IDS, names.life);
    }
    register.updatedAt = now - received.ageUs;
    register.units = received.units;
    register.demand = received.demand;
    if (reset !== undefined) {
      this.#keys.setReset(register, reset);
    }

    const levelCount = Math.min(levels.length, register.limitCount);
    for (let index = 0; index < levelCount; index += 1) {
      register.setLevel(index, levels[index]!);
    }

    const windows = received.windows.map(({ ageUs, present, before }) => {
      return { startedAt: now - ageUs, present, before };
    });
    this.#keys.setWindows(register, windows);
  }
}
