// Bounds the memory of compiled overrides. One with limits of its own takes about 3 kB compiled, several times its
// written form, and a policy may have 100,000. So a process keeps only as many compiled as fit into a part of its heap.
// The others are compiled again by their next request.

import { fnv1a } from "../../platform/fnv1a.ts";
import { HEAP_BYTES } from "../../platform/heap.ts";
import type { OverrideLimits } from "./compile-override.ts";

const COMPILED_BYTES = 3_000;
const HEAP_SHARE = 1 / 16;

/** The part of an effect that the cache may empty. */
export interface CompiledSlot {
  compiled: OverrideLimits | undefined;
}

export class CompiledEffects {
  readonly #capacity: number;
  /** The references are weak, so that a policy that was replaced can be freed with its effects. */
  readonly #slots: WeakRef<CompiledSlot>[] = [];
  #evictions = 0;

  constructor(capacity: number) {
    this.#capacity = capacity;
  }

  /** Registers a slot that was just filled. If there is no room, another one is emptied. */
  add(slot: CompiledSlot): void {
    if (this.#slots.length < this.#capacity) {
      this.#slots.push(new WeakRef(slot));
      return;
    }

    // The victim is arbitrary. If it were the oldest, keys that take turns would each be evicted before their turn.
    this.#evictions += 1;
    const index = (fnv1a(`${this.#evictions} `, 0) >>> 0) % this.#capacity;
    const victim = this.#slots[index]!.deref();
    if (victim !== undefined) victim.compiled = undefined;
    this.#slots[index] = new WeakRef(slot);
  }
}

/** For all policies of the process. Undefined in a Worker with an old compatibility date, which lacks WeakRef. */
export const compiledEffects =
  typeof WeakRef === "undefined"
    ? undefined
    : new CompiledEffects(Math.floor((HEAP_SHARE * HEAP_BYTES) / COMPILED_BYTES));
