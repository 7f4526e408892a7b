// An index of the changes that still count: the last one of each policy and grant, and those that decide a key's cells.

import { canonicalKey } from "tidegate/internal/options";
import { LargeMap } from "tidegate/internal/platform";
import { type Change, type ChangeTarget, inOrder, isAboutOverride } from "./change.ts";
import { weighEffect } from "./heap-use.ts";
import { addKeyChange } from "./key-changes.ts";

export class LatestChanges {
  /** The heap that the effects of these changes take. Only this class writes it. */
  effectBytes = 0;
  /** By policy, and then by the name of the target. A single change has no array, which saves memory. */
  readonly #byPolicy = new Map<string, LargeMap<Change | readonly Change[]>>();

  /** Returns the changes of a target, oldest first. Only the settings of a key can have several. */
  get(target: ChangeTarget): readonly Change[] {
    return asList(this.#byPolicy.get(target.policy)?.get(nameOfTarget(target)) ?? []);
  }

  /** Returns the last change of each target. */
  *inPolicy(policy: string): Generator<Change> {
    for (const changes of this.#byPolicy.get(policy)?.values() ?? []) yield asList(changes).at(-1)!;
  }

  policies(): Iterable<string> {
    return this.#byPolicy.keys();
  }

  /** Stores a change, unless later ones have replaced it. */
  offer(change: Change): void {
    const old = this.get(change);
    if (old.includes(change)) return;

    if (isAboutOverride(change)) this.#set(change, addKeyChange(old, change));
    else if (old.every((last) => inOrder(change, last) > 0)) this.#set(change, [change]);
  }

  delete(change: Change): void {
    const old = this.get(change);
    if (old.includes(change)) this.#set(change, old.toSpliced(old.indexOf(change), 1));
  }

  #set(target: ChangeTarget, changes: readonly Change[]): void {
    for (const change of this.get(target)) this.effectBytes -= weighEffect(change);
    for (const change of changes) this.effectBytes += weighEffect(change);

    const byTarget = this.#byPolicy.getOrInsertComputed(target.policy, () => new LargeMap());
    const name = nameOfTarget(target);
    if (changes.length === 0) byTarget.delete(name);
    else byTarget.set(name, changes.length === 1 ? changes[0]! : changes.slice());
    if (byTarget.size === 0) this.#byPolicy.delete(target.policy);
  }
}

function asList(changes: Change | readonly Change[]): readonly Change[] {
  return "id" in changes ? [changes] : changes;
}

/** Returns a name that is unique within a policy: "ada" for her settings, "**reset ada" for her reset. */
function nameOfTarget({ kind, key = "", grantId }: ChangeTarget): string {
  if (kind === "grant") return `**grant ${JSON.stringify([key, grantId])}`;
  if (!isAboutOverride({ kind })) return `**${kind} ${canonicalKey(key)}`;
  // Most targets are settings, so these use the key itself as their name, which saves a string. Other names start with
  // "**" to avoid collisions: only a removal can have such a key.
  return key.startsWith("**") ? `**settings ${key}` : canonicalKey(key);
}
