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
  /** The limiters of a process share a listener, so each has a reference count. */
  readonly #subscriptions = new Map<CountListener, number>();
  /** Each listener once. */
  #listeners: readonly CountListener[] = [];

  subscribe(listener: CountListener): void {
    this.#changeSubscriptions(listener, 1);
  }

  unsubscribe(listener: CountListener): void {
    this.#changeSubscriptions(listener, -1);
  }

  publish(policy: Policy, key: string, state: KeyNumbers): void {
    for (const listener of this.#listeners) listener.record(policy, key, state);
  }

  #changeSubscriptions(listener: CountListener, change: number): void {
    const count = (this.#subscriptions.get(listener) ?? 0) + change;
    if (count > 0) this.#subscriptions.set(listener, count);
    else this.#subscriptions.delete(listener);

    this.#listeners = [...this.#subscriptions.keys()];
  }
}
