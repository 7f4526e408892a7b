// Set-up for the tests of SavedStore, a memory store that writes its keys as pages of text: snapshot() gives all keys,
// and changes() those that have changed since the last save. A restart is a new store that reads these pages.

import { type Clock, createLimiter, fixedWindow, type Limit } from "tidegate";
import { wrapStore } from "tidegate/internal";
import { SavedStore } from "tidegate/internal/service";
import type { InMemoryOptions } from "../../../src/stores/memory/memory-store.ts";

/** A store with its saved pages. `store` forwards to the present `saved`, so a limiter on it outlasts a restart. */
export class RestartableStore {
  saved: SavedStore;
  pages: string[] = [];
  readonly store = new Proxy({} as SavedStore, {
    get: (_, name: keyof SavedStore) => {
      const member = this.saved[name];
      return typeof member === "function" ? member.bind(this.saved) : member;
    },
  });
  readonly #options: InMemoryOptions;

  constructor(options: InMemoryOptions) {
    this.#options = options;
    this.saved = new SavedStore(options);
  }

  /** Forgets the changes so far without saving them. */
  discardChanges(): void {
    Array.from(this.saved.changes());
  }

  /** Adds the changes to the pages, or replaces the pages by a snapshot. Then loads a new store from them. */
  restart(from: "changes" | "snapshot" = "changes"): void {
    if (from === "snapshot") this.pages = [...this.saved.snapshot()];
    else this.pages.push(...this.saved.changes());
    this.saved = new SavedStore(this.#options);
    const reader = this.saved.reader();
    for (const page of this.pages) reader.read(page);
  }
}

export const TWO_PER_HOUR: Limit[] = [fixedWindow({ limit: 2, window: "1h" })];

/** Creates a limiter on a store that can restart. */
export function open(options: InMemoryOptions & { clock: Clock }, limits = TWO_PER_HOUR) {
  const restartable = new RestartableStore(options);
  const { store } = restartable;
  const limiter = createLimiter<string>({
    policies: { api: { limits } },
    store: wrapStore(store),
    clock: options.clock,
  });
  const take = (key: string, cost = 1) => limiter.checkNow({ policy: "api", key, cost })!;
  const remainingOf = (key: string) => take(key, 0).remaining;
  return { restartable, limiter, take, remainingOf };
}
