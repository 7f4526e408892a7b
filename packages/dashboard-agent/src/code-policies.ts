// The policies of an application's code. Once it has joined, setPolicy() and setOverride() change only these. The
// operator's changes lie on top, as they do on the file of a service, so code cannot lift a block.

import type { KeyOverride, PolicyOptions } from "tidegate";
import type { PolicyEditor, PolicyEntries } from "tidegate/internal";
import type { LivePolicies, Publication } from "tidegate-control";

type PublishedCode = Pick<Publication, "policies" | "setsOverrides">;

export class CodePolicies implements PolicyEditor {
  /** The policies that decide requests. */
  readonly #inForce: PolicyEntries;
  /** The policies as the code has them. Each is the very one in force, unless an operator has edited it. */
  readonly #code: PolicyEntries;
  /** Puts the operator's changes on top of the code's policies, and writes the result to the limiter. */
  readonly #live: LivePolicies;
  /** The policies in which the code has called setOverride(). The dashboard cannot see those overrides. */
  readonly #withKeyLimits = new Set<string>();
  /** A cache, which each edit that affects it clears. */
  #published: PublishedCode | undefined;

  constructor(entries: PolicyEntries, live: LivePolicies) {
    this.#inForce = entries;
    this.#code = entries.copy();
    this.#live = live;
    for (const name of this.#code.listWritten()) this.#apply(name);
  }

  /** The same object until the code changes it. */
  get published(): PublishedCode {
    this.#published ??= {
      policies: Object.fromEntries(
        this.#code.listWritten().map((name) => [name, this.#optionsOf(name)]),
      ),
      setsOverrides: [...this.#withKeyLimits].sort(),
    };
    return this.#published;
  }

  set(name: string, options: PolicyOptions): void {
    this.#code.set(name, options);
    this.#apply(name);
  }

  setOverride(name: string, key: string, overrides: readonly KeyOverride[], dryRun: boolean): void {
    const isEdited = this.#live.byName.get(name)?.change !== undefined;
    (isEdited ? this.#code : this.#inForce).setOverride(name, key, overrides, dryRun);
    if (dryRun) return;
    this.#live.copyFromCode(name, key);
    this.#noteKeyLimits(name);
  }

  delete(name: string): void {
    this.#live.deleteCode(name);
    this.#code.delete(name);
    this.#withKeyLimits.delete(name);
    this.#published = undefined;
  }

  #noteKeyLimits(name: string): void {
    if (this.#withKeyLimits.has(name)) return;
    this.#withKeyLimits.add(name);
    this.#published = undefined;
  }

  /** Puts a policy of the code in force, under the operator's changes. */
  #apply(name: string): void {
    const { compiled } = this.#code.named(name)!;
    this.#live.setCode(name, this.#optionsOf(name), compiled);
    for (const [first] of compiled.overrides.written()) {
      // An override is either in the policy's options, or from setOverride().
      if (!first!.isOption) this.#noteKeyLimits(name);
    }
    this.#published = undefined;
  }

  /** Returns the options as the code has written them, with the default coordination filled in. The policy exists. */
  #optionsOf(name: string): PolicyOptions {
    const options = this.#code.named(name)!.written!;
    return { ...options, coordination: this.#code.coordinationOf(name, options) };
  }
}
