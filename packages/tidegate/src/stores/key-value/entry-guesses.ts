// Saves the read before a write. If no other process has touched a key, it still has the entry that this process saw
// last, so a check can write at once: one round trip instead of two. The write is conditional, so a wrong guess does no
// harm, but it costs a third round trip. Therefore the store guesses only while most guesses would have been right.

import type { SteadyClock } from "../../ports/clock.ts";
import type { Entry } from "./database.ts";

/** At this size, all entries are forgotten. */
const MAX_BYTES = 4_000_000;
/** The memory of a key, besides its value. */
const KEY_BYTES = 300;

/** The score rises if an entry was as remembered, and falls if it was not. Above 0, the store guesses. */
const SCORE = { hit: 1, miss: -2, bound: 8 } as const;
/** After its own write, a process reads again for this many times the duration of that write. */
const FAIRNESS_FACTOR = 2;

/** An entry that a key probably has. Undefined stands for a key that does not exist. */
export interface Guess {
  readonly entry: Entry | undefined;
}

interface Seen {
  /** "unknown" follows a write for which the adapter returned only true. */
  readonly entry: Entry | undefined | "unknown";
  /** A process that wrote again at once, without a read, would leave the others no time for their read and write. */
  readonly guessFrom: number;
}

const NEW_KEY: Seen = { entry: undefined, guessFrom: Number.NEGATIVE_INFINITY };

export class EntryGuesses {
  readonly #clock: SteadyClock;
  readonly #seen = new Map<string, Seen>();
  #bytes = 0;
  #score = 0;

  constructor(clock: SteadyClock) {
    this.#clock = clock;
  }

  /** Returns undefined if the key should be read. */
  guess(key: string): Guess | undefined {
    const { entry, guessFrom } = this.#seen.get(key) ?? NEW_KEY;
    const isWorthTrying = this.#score > 0 && this.#clock.steady() > guessFrom;
    return isWorthTrying && entry !== "unknown" ? { entry } : undefined;
  }

  recordRead(key: string, entry: Entry | undefined): void {
    const seen = this.#seen.get(key) ?? NEW_KEY;
    if (seen.entry !== "unknown") {
      this.#addScore(seen.entry?.value === entry?.value ? SCORE.hit : SCORE.miss);
    }
    this.#remember(key, { entry, guessFrom: seen.guessFrom });
  }

  /** @param startedAt when the attempt began, with its read if it had one. In microseconds on the steady clock. */
  recordWrite(key: string, written: Entry | true, startedAt: number): void {
    const now = this.#clock.steady();
    const guessFrom = now + FAIRNESS_FACTOR * (now - startedAt);
    this.#remember(key, { entry: written === true ? "unknown" : written, guessFrom });
  }

  recordRightGuess(): void {
    this.#addScore(SCORE.hit);
  }

  #addScore(change: number): void {
    this.#score = Math.max(-SCORE.bound, Math.min(this.#score + change, SCORE.bound));
  }

  #remember(key: string, seen: Seen): void {
    const earlier = this.#seen.get(key);
    this.#bytes += sizeOf(seen) - (earlier === undefined ? 0 : sizeOf(earlier));
    if (this.#bytes > MAX_BYTES) {
      this.#seen.clear();
      this.#bytes = sizeOf(seen);
    }
    this.#seen.set(key, seen);
  }
}

function sizeOf({ entry }: Seen): number {
  return KEY_BYTES + (typeof entry === "object" ? entry.value.length : 0);
}
