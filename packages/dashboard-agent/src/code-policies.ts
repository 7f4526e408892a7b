// The policies of an application's code. Once it has joined, setPolicy() and setOverride() change only these. The
// operator's changes lie on top, as they do on the file of a service, so code cannot lift a block.

import type { KeyOverride, PolicyOptions } from "tidegate";
import type { PolicyEditor, PolicyEntries } from "tidegate/internal";
import type { Grant, GrantName } from "tidegate/internal/service";
import type { LivePolicies, Publication } from "tidegate-control";

type PublishedCode = Pick<Publication, "policies" | "setsOverrides">;

export class CodePolicies implements PolicyEditor {
  /** The policies as the code alone would have them. They validate and keep each edit, but decide no request. */
  readonly #code: PolicyEntries;
  readonly #inForce: PolicyEntries;
  readonly #live: LivePolicies;
  /** The policies in which the code has given keys limits that the dashboard cannot see. */
  readonly #setsOverrides = new Set<string>();
  /** A cache, which each edit that affects it clears. */
  #published: PublishedCode | undefined;

  constructor(entries: PolicyEntries, live: LivePolicies) {
    this.#code = entries.copy();
    this.#inForce = entries;
    this.#live = live;
    for (const name of entries.grants.policies) this.#setsOverrides.add(name);
    for (const name of this.#code.listWritten()) this.#apply(name);
  }

  /** The same object until the code changes it. */
  get published(): PublishedCode {
    this.#published ??= {
      policies: Object.fromEntries(
        this.#code.listWritten().map((name) => [name, this.#optionsOf(name)]),
      ),
      setsOverrides: [...this.#setsOverrides].sort(),
    };
    return this.#published;
  }

  set(name: string, options: PolicyOptions): void {
    this.#code.set(name, options);
    this.#apply(name);
  }

  setOverride(name: string, key: string, overrides: readonly KeyOverride[], dryRun: boolean): void {
    this.#code.setOverride(name, key, overrides, dryRun);
    if (dryRun) return;
    this.#live.updateCode(name, key);
    this.#markSetsOverrides(name);
  }

  /** Grants add up, so those of the code and those of the operator share one table. */
  setGrant(name: GrantName, grant: Grant | undefined): void {
    this.#inForce.setGrant(name, grant);
    this.#markSetsOverrides(name.policy);
  }

  delete(name: string): void {
    this.#live.deleteCode(name);
    this.#code.delete(name);
    this.#setsOverrides.delete(name);
    this.#published = undefined;
  }

  #markSetsOverrides(name: string): void {
    if (this.#setsOverrides.has(name)) return;
    this.#setsOverrides.add(name);
    this.#published = undefined;
  }

  /** Puts a policy of the code in force, under the operator's changes. */
  #apply(name: string): void {
    const table = this.#code.named(name)!.overrides!;
    this.#live.setCode(name, this.#optionsOf(name), table);
    for (const { isOption } of table.entries()) {
      if (!isOption) this.#markSetsOverrides(name);
    }
    this.#published = undefined;
  }

  #optionsOf(name: string): PolicyOptions {
    const options = this.#code.named(name)!.written!;
    return { ...options, coordination: this.#code.coordinationOf(name, options) };
  }
}
