// Overrides that change one at a time while a limiter uses them. A change costs the same, however many there are.

import { canonicalKey } from "../options/address-ranges.ts";
import { KeyPatterns } from "./key-patterns.ts";
import { LargeMap } from "./large-map.ts";
import { effectText, type Override, readOverride } from "./overrides.ts";
import type { OverrideOptions } from "./policy-options.ts";

interface TableEntry extends Override {
  readonly options: OverrideOptions;
  readonly next: TableEntry | undefined;
}

/** Keeps the first override for each text, until its last holder is released. */
class FirstOverrides {
  readonly byText = new Map<string, { readonly first: OverrideOptions; holders: number }>();

  hold(text: string, first: OverrideOptions): OverrideOptions {
    const held = this.byText.get(text) ?? { first, holders: 0 };
    held.holders += 1;
    this.byText.set(text, held);
    return held.first;
  }

  release(text: string): void {
    const held = this.byText.get(text)!;
    held.holders -= 1;
    if (held.holders === 0) this.byText.delete(text);
  }
}

/** The overrides of one policy, by key. Check each override with its policy before it is set. */
export class OverrideTable {
  readonly #entries = new LargeMap<TableEntry>();
  readonly #patterns = new KeyPatterns<Override>();
  readonly #effects = new FirstOverrides();
  readonly #shapes = new FirstOverrides();
  #option: readonly OverrideOptions[] | undefined;

  get size(): number {
    return this.#entries.size;
  }

  /**
   * The value for a policy's `overrides`, with which the policy follows this table. As a list, it has a sample for each
   * combination of algorithms and units. If these change, it is a new value, and the policy must be set again.
   */
  get option(): readonly OverrideOptions[] {
    const samples = () =>
      Array.from(this.#shapes.byText.values(), ({ first }, index) => ({
        ...first,
        key: `${index}`,
      }));
    this.#option ??= Object.assign(samples(), { patterns: this.#patterns });
    return this.#option;
  }

  /** Finds the override for a key or pattern, in any notation. */
  get(key: string): OverrideOptions | undefined {
    return this.#entries.get(canonicalKey(key))?.options;
  }

  /** Returns all overrides, each with its end in microseconds since the epoch. */
  entries(): IterableIterator<{ readonly options: OverrideOptions; readonly untilUs: number }> {
    return this.#entries.values();
  }

  /** Replaces the overrides of a key. Each applies when the one before has ended. */
  set(key: string, ...overrides: readonly OverrideOptions[]): void {
    const name = canonicalKey(key);
    const before = this.#entries.get(name);
    // The new one first, so that an effect that stays is not compiled again.
    const entry = overrides.reduceRight<TableEntry | undefined>(
      (next, one) => this.#hold(one, next),
      undefined,
    );
    if (before !== undefined) this.#patterns.delete(before.key);
    for (let old = before; old !== undefined; old = old.next) {
      this.#effects.release(effectText(old.options));
      const shape = shapeOf(old.options);
      this.#shapes.release(shape);
      this.#noteShape(shape);
    }
    if (entry === undefined) this.#entries.delete(name);
    else {
      this.#patterns.add("key", entry.key, entry);
      this.#entries.set(name, entry);
    }
  }

  /** Call it before a shape may come, and after one may have gone. The empty one needs a sample only if alone. */
  #noteShape(shape: string): void {
    const { byText } = this.#shapes;
    if (shape === "" ? byText.size === 0 : !byText.has(shape)) this.#option = undefined;
  }

  #hold(options: OverrideOptions, next: TableEntry | undefined): TableEntry {
    const { key, untilUs, kind } = readOverride([], options);
    const shape = shapeOf(options);
    this.#noteShape(shape);
    this.#shapes.hold(shape, options);
    return {
      key,
      untilUs,
      kind,
      effect: this.#effects.hold(effectText(options), options),
      options,
      next,
    };
  }
}

/** Returns what an override adds to the algorithms and units of its policy, which has those of its plans already. */
function shapeOf({ limits }: OverrideOptions): string {
  return limits === undefined ? "" : JSON.stringify(limits, ["algorithm", "unit", "soft"]);
}
