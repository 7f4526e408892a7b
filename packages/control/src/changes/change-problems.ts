// The problems with the changes of one policy: at most one for each key, and one for the policy itself.

import { canonicalKey } from "tidegate/internal/options";
import { messageOf } from "tidegate/internal/platform";
import type { Change } from "./change.ts";

/** Further problems are found when the policy is built again. */
const MAX_PROBLEMS = 1_000;
/** Stands for the key in a change of the policy itself. */
const WHOLE_POLICY = "";
/** Stands for all keys of a policy that no longer exists. No override can have this key. */
const ORPHANS = "**";

interface ChangeProblem {
  readonly text: string;
  /** Whether the change is not in force. */
  readonly isRejected: boolean;
}

export class ChangeProblems {
  /** By canonical key. */
  readonly #byKey = new Map<string, ChangeProblem>();

  get isEmpty(): boolean {
    return this.#byKey.size === 0;
  }

  get isFull(): boolean {
    return this.#byKey.size >= MAX_PROBLEMS;
  }

  messages(): string[] {
    return Array.from(this.#byKey.values(), ({ text }) => text);
  }

  /** Returns the keys whose changes have a problem. */
  keys(): string[] {
    return [...this.#byKey.keys()].filter((key) => key !== WHOLE_POLICY);
  }

  isRejected({ key = WHOLE_POLICY }: Change): boolean {
    return this.#byKey.get(canonicalKey(key))?.isRejected === true;
  }

  /** Records that a change is not in force. */
  reject({ revision, key = WHOLE_POLICY }: Change, error: unknown): void {
    const text = `change #${revision} could not be applied and should be undone: ${messageOf(error)}`;
    this.#set(key, { text, isRejected: true });
  }

  /** Records that a change is in force, but may not do what its author meant. */
  warn({ key = WHOLE_POLICY }: Change, text: string): void {
    this.#set(key, { text, isRejected: false });
  }

  warnOfOrphans(text: string): void {
    this.#set(ORPHANS, { text, isRejected: false });
  }

  clear(key: string): void {
    this.#byKey.delete(canonicalKey(key));
  }

  #set(key: string, problem: ChangeProblem): void {
    if (!this.isFull) this.#byKey.set(canonicalKey(key), problem);
  }
}
