// A store's answer has the state of each limit of a key, but a decision describes only one of them. The store passes
// the whole state to this feed, so that a node can continue from it during an outage.

import type { Policy } from "../policy/policy.ts";

/** The numbers of a key's state under its policy, without entries. They may be overwritten after the call. */
export interface KeyNumbers {
  readonly numbers: ArrayLike<number>;
  /** The index of the key's first number. */
  readonly at: number;
  /** The store's time, in microseconds. */
  readonly now: number;
}

export interface CountListener {
  record(policy: Policy, key: string, state: KeyNumbers): void;
}

export class CountFeed {
  /** The limiters of a process share a listener, so it may occur several times. */
  readonly #subscriptions: CountListener[] = [];
  /** Each listener once. */
  #listeners: readonly CountListener[] = [];

  subscribe(listener: CountListener): void {
    this.#subscriptions.push(listener);
    this.#listeners = [...new Set(this.#subscriptions)];
  }

  unsubscribe(listener: CountListener): void {
    this.#subscriptions.splice(this.#subscriptions.indexOf(listener), 1);
    this.#listeners = [...new Set(this.#subscriptions)];
  }

  publish(policy: Policy, key: string, state: KeyNumbers): void {
    for (const listener of this.#listeners) listener.record(policy, key, state);
  }
}
