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

  /**
   * Only the first write of a register has the `names` of its policy and key, and creates it. Later writes find it by
   * its id. Returns undefined if we have compacted it: its writer will see our low watermark, and close it too.
   */
  #findOrAddRegister(
    node: NodeState,
    { id, names, levels }: ReceivedRegister,
  ): Register | undefined {
    if (names === undefined) return node.log.find(id);

    const key = this.#keys.findOrAdd(names.policy, names.key);
    return this.#keys.addRegister(node, id, key, levels.length);
  }

  #mergeWrite(node: NodeState, received: ReceivedRegister, { source, now }: Origin): void {
    const register = this.#findOrAddRegister(node, received);
    if (register === undefined) return;

    const { id, version } = received;
    const isFirstWrite = received.names !== undefined;
    const previous: PreviousCount = {
      id,
      version: register.version,
      units: register.units,
      cleared: this.#keys.resets.cutOf(register.key),
      isInitial: isFirstWrite && this.#catchUp.lacksCounts,
    };
    node.recordWrite(register, version);

    // A register written at 10 and 90 sends the values of 90 with both entries. So the second brings nothing new.
    const hasValuesAlready = version <= previous.version;
    if (hasValuesAlready) return;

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
    // A first write tells the version of the values that it carries, which may be later than its own.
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
