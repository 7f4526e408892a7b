// Evicts keys while a memory store is restored from saved rows. The rows include keys that the saving store evicted
// later, so not all may fit. Those keys must not crowd out one that is being limited. The store's own eviction only
// looks at a random sample and may miss the few keys that can go, so this class tries every key.

import type { Policy } from "../../policy/policy.ts";
import type { KeySpace } from "../memory/tables/key-space.ts";
import { bytesOfKey, type CountName, type KeyTable } from "../memory/tables/key-table.ts";

interface Candidate {
  readonly table: KeyTable;
  readonly key: string;
}

export class RestoreRoom {
  readonly #space: KeySpace;
  /** In a full store, new keys share counts. Those come on top of the memory bound, so they must not take room here. */
  #sharedBytes = 0;
  /** The keys that we have yet to try. They are listed only once the store's own eviction leaves no room. */
  #candidates: Candidate[] | undefined;

  constructor(space: KeySpace) {
    this.#space = space;
  }

  /** Returns whether there is now room for the key. */
  makeRoom(policy: Policy, key: CountName, now: number, { isNew }: { isNew: boolean }): boolean {
    const isSharedCount = typeof key === "number";
    if (isSharedCount) {
      if (isNew) this.#sharedBytes += bytesOfKey(key, policy.width);
      return true;
    }

    // The store's own eviction is cheap, and usually suffices.
    this.#space.trim(policy, [], now);
    while (this.#space.freeBytes + this.#sharedBytes <= 0) {
      this.#candidates ??= this.#listCandidates();
      const candidate = this.#candidates.pop();
      // We have tried every key. The store has the last word: it sweeps expired keys, or reports that it is full.
      if (candidate === undefined) return this.#space.makeRoom(policy, now);
      evictUnlessLimited(candidate, now);
    }

    // The key that gets this room may have to make way for a later one.
    this.#candidates?.push({ table: this.#space.tableOf(policy), key });
    return true;
  }

  #listCandidates(): Candidate[] {
    return [...this.#space.tables()].flatMap(({ table }) =>
      table.keys.filter((key) => typeof key === "string").map((key) => ({ table, key })),
    );
  }
}

function evictUnlessLimited({ table, key }: Candidate, now: number): void {
  const slot = table.find(key);
  if (slot !== undefined && !table.isLimited(slot, now)) {
    table.remove(slot);
  }
}
