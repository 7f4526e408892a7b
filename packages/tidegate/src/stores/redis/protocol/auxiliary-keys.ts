// The Redis keys that the commands of one script call need beside those with their counts:
// - A *record* keeps the answer to a command with an id, so that a retry gets the same answer.
// - A *waiter* key names the oldest call that waits for its turn on a key.
//
// A command refers to such a key by its position in the script's KEYS. A part is one key of a command.

import { withoutUnit } from "../../../ports/parts.ts";
import type { Part } from "../../../ports/store.ts";
import type { Shards } from "../shards.ts";
import { type KeyNames, recordKey, waiterKey } from "./key.ts";

/** How keys are named in Redis, and by which function they are assigned to servers, if any. */
export interface KeyPlacement {
  readonly nameOf: KeyNames;
  readonly groupOf: Shards["groupOf"];
}

/** Gives each key the next free position when it is first asked for. */
export class AuxiliaryKeys {
  readonly #placement: KeyPlacement;
  readonly #firstPosition: number;
  readonly #positionByName = new Map<string, number>();

  constructor(placement: KeyPlacement, firstPosition: number) {
    this.#placement = placement;
    this.#firstPosition = firstPosition;
  }

  /** The names in Redis, in the order of their positions. */
  get names(): Iterable<string> {
    return this.#positionByName.keys();
  }

  /** The last position in KEYS that is taken so far. */
  get lastPosition(): number {
    return this.#firstPosition + this.#positionByName.size - 1;
  }

  /** Returns the position of the record that a part has under an id. */
  placeRecord(part: Part, id: string): number {
    return this.#place(recordKey(ownerOfRecords(part, this.#placement), id));
  }

  /** Returns the position of a part's waiter key. */
  placeWaiter({ policy, key }: Part): number {
    return this.#place(waiterKey(this.#placement.nameOf(policy.name, key), policy.choice));
  }

  #place(name: string): number {
    const position = this.#positionByName.get(name) ?? this.lastPosition + 1;
    this.#positionByName.set(name, position);
    return position;
  }
}

/**
 * Returns the Redis key after which the records of a part are named. A policy may count several units, such as requests
 * and tokens, each in a Redis key of its own. They share their records.
 */
function ownerOfRecords({ policy, key }: Part, { nameOf, groupOf }: KeyPlacement): string {
  const shared = nameOf(withoutUnit(policy.name), key);
  if (groupOf === undefined) return shared;

  // Behind a proxy that ignores hash tags, each unit is a group with a record of its own.
  const own = nameOf(policy.name, key);
  return own === shared || groupOf(own) === groupOf(shared) ? shared : own;
}
