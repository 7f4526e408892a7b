// Chooses the policies that have metrics of their own. The events of all others are counted under one label.
//
// An event is counted once, and no count ever moves, so all counters are monotonic. A policy's series appear a round
// before they count and stay a round after. Prometheus would otherwise miss their first and their last events.

export const MAX_OWN_SERIES = 100;
/** No policy can have this name. */
export const OTHER_POLICIES = "(other)";
/** A policy keeps its series unless another one has this many times its requests. */
const LEAD = 2;
/** It also keeps them in a tie. */
const TIE_BREAK = 0.5;

export class BusiestPolicies {
  #before = new Set<string>();
  #current = new Set<string>();
  #next = new Set<string>();

  /** Whether the events of a policy are counted in its own series. */
  has(name: string): boolean {
    return this.#current.has(name);
  }

  isShown(name: string): boolean {
    return this.has(name) || this.#before.has(name) || this.#next.has(name);
  }

  /** A new policy counts at once if there is room. */
  add(name: string): void {
    for (const names of [this.#current, this.#next]) {
      if (names.size < MAX_OWN_SERIES) names.add(name);
    }
  }

  delete(name: string): void {
    for (const names of [this.#before, this.#current, this.#next]) names.delete(name);
  }

  /** Starts a round. @param policies all policies, with their requests in the last round. */
  advance(policies: ReadonlyMap<string, { readonly requests: number }>): void {
    this.#before = this.#current;
    this.#current = this.#next;
    const ranked = Array.from(policies, ([name, { requests }]) => {
      return { name, score: this.has(name) ? LEAD * requests + TIE_BREAK : requests };
    }).sort((a, b) => b.score - a.score);
    this.#next = new Set(ranked.slice(0, MAX_OWN_SERIES).map(({ name }) => name));
  }
}
