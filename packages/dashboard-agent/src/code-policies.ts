// The policies of an application's code. Once it has joined, setPolicy() and setOverride() change only these. The
// operator's changes lie on top, as they do on the file of a service, so code cannot lift a block.

import type { KeyOverride, PolicyOptions } from "tidegate";
import type { PolicyEditor, PolicyEntries } from "tidegate/internal";
import type { Grant, GrantName } from "tidegate/internal/service";
import type { LivePolicies, Publication } from "tidegate-control";

export class CodePolicies implements PolicyEditor {
  /** They decide no request. They validate and keep each edit exactly as a limiter does that has not joined. */
  readonly #code: PolicyEntries;
  readonly #inForce: PolicyEntries;
  readonly #live: LivePolicies;
  readonly #setsOverrides = new Set<string>();
  #published: Pick<Publication, "policies" | "setsOverrides"> | undefined;

  constructor(entries: PolicyEntries, live: LivePolicies) {
    this.#code = entries.copy();
    this.#inForce = entries;
    this.#live = live;
    for (const name of entries.grants.policies) this.#setsOverrides.add(name);
    for (const name of this.#code.listWritten()) this.#apply(name);
  }

  /** The same object until the code changes it. */
  get published(): Pick<Publication, "policies" | "setsOverrides"> {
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
    this.#publishOwnLimits(name);
  }

  /** Grants add up, so those of the code and those of the operator share one table. */
  setGrant(name: GrantName, grant: Grant | undefined): void {
    this.#inForce.setGrant(name, grant);
    this.#publishOwnLimits(name.policy);
  }

  /** Tells the dashboard that keys may have limits which it cannot see. */
  #publishOwnLimits(name: string): void {
    if (!this.#setsOverrides.has(name)) this.#published = undefined;
    this.#setsOverrides.add(name);
  }

  delete(name: string): void {
    this.#live.deleteCode(name);
    this.#code.delete(name);
    this.#setsOverrides.delete(name);
    this.#published = undefined;
  }

  #apply(name: string): void {
    const table = this.#code.named(name)!.overrides!;
    this.#live.setCode(name, this.#optionsOf(name), table);
    for (const { isOption } of table.entries()) if (!isOption) this.#setsOverrides.add(name);
    this.#published = undefined;
  }

  #optionsOf(name: string): PolicyOptions {
    const options = this.#code.named(name)!.written!;
    return { ...options, coordination: this.#code.coordinationOf(name, options) };
  }
}
