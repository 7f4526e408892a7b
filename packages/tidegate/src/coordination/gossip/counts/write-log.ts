// The writes of one node, in the order of their versions. A node writes registers, its running totals for each key,
// and numbers all writes with one rising version. So the log can answer the question of anti-entropy: "which registers
// have changed since version 41?"
//
// An entry points to the register itself, not to its value at that time. So only two entries of a register matter: the
// first, which introduces it, and the last. The entries in between are stale. They are skipped, and pruned in bulk.

import { countUpTo } from "../../../platform/collections.ts";
import type { Register } from "./counted-key.ts";

/** The `loggedAt` of a removed register. It makes all entries of that register stale. */
const REMOVED = 0;

/** A register has at most two live entries, so at this length a third of the log is stale. */
const MAX_ENTRIES_PER_REGISTER = 3;

/** Removed registers cannot be garbage-collected while the log refers to them. This many per live one are tolerated. */
const MAX_REMOVED_RATIO = 1 / 8;

export class WriteLog {
  /** Entry `i` is the write of `#registers[i]` with the version `#versions[i]`. Two arrays save an object per entry. */
  readonly #registers: Register[] = [];
  readonly #versions: number[] = [];
  #registerCount = 0;
  #removedSincePruning = 0;

  /** The number of registers, not of entries. */
  get size(): number {
    return this.#registerCount;
  }

  /** Announces a new register. Append its first write next. */
  countNewRegister(): void {
    this.#registerCount += 1;
  }

  /** @param version must be the highest so far. */
  append(register: Register, version: number): void {
    register.loggedAt = version;
    this.#registers.push(register);
    this.#versions.push(version);

    if (this.#versions.length > MAX_ENTRIES_PER_REGISTER * this.#registerCount) {
      this.#prune();
    }
  }

  /** Finds a register by its id, which is the version of its first write. */
  find(id: number): Register | undefined {
    const register = this.#registers[countUpTo(this.#versions, id) - 1];
    return register?.id === id ? register : undefined;
  }

  /**
   * Passes the live entries after a version to `visit`, in order, until it returns false.
   * @returns the version up to which all entries were accepted, if `visit` stopped early. Otherwise undefined.
   */
  visitAfter(
    after: number,
    visit: (register: Register, version: number) => boolean,
  ): number | undefined {
    let acceptedUpTo = after;
    for (let index = countUpTo(this.#versions, after); index < this.#versions.length; index += 1) {
      const register = this.#registers[index]!;
      const version = this.#versions[index]!;
      if (!isLive(register, version)) continue;

      const isAccepted = visit(register, version);
      if (!isAccepted) return acceptedUpTo;
      acceptedUpTo = version;
    }
    return undefined;
  }

  /**
   * Removes registers whose last write has a version above `after`, and at most `upTo`.
   * @param release is called for each of them. It detaches the register from its key, or returns false to keep it.
   */
  removeBetween(after: number, upTo: number, release: (register: Register) => boolean): void {
    const end = countUpTo(this.#versions, upTo);
    for (let index = countUpTo(this.#versions, after); index < end; index += 1) {
      const register = this.#registers[index]!;
      // After a truncated message, a register may have the values of a write whose entry has not arrived yet.
      const isLastWrite = register.loggedAt === this.#versions[index] && register.version <= upTo;
      if (!isLastWrite) continue;

      const isReleased = release(register);
      if (isReleased) {
        register.loggedAt = REMOVED;
        this.#registerCount -= 1;
        this.#removedSincePruning += 1;
      }
    }

    if (this.#removedSincePruning > MAX_REMOVED_RATIO * this.#registerCount) {
      this.#prune();
    }
  }

  /** Drops the stale entries, in place. */
  #prune(): void {
    let length = 0;
    for (let index = 0; index < this.#versions.length; index += 1) {
      const register = this.#registers[index]!;
      const version = this.#versions[index]!;
      if (!isLive(register, version)) continue;

      this.#registers[length] = register;
      this.#versions[length] = version;
      length += 1;
    }

    this.#registers.length = length;
    this.#versions.length = length;
    this.#removedSincePruning = 0;
  }
}

/** The first write stays live because it carries the names, and a message may end before the last write. */
function isLive({ loggedAt, id }: Register, version: number): boolean {
  return loggedAt !== REMOVED && (version === loggedAt || version === id);
}
