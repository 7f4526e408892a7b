// Where the history is kept. It consists of steps: the traffic and the events of one interval each.

/** A stored step starts with a hash of its content, of this length. It serves as its version in a swap. */
export const VERSION_LENGTH = 12;

export interface StepSwap {
  /** The step as it was read; null if it was missing. */
  readonly before: string | null;
  readonly after: string;
  /** The data that `after` adds to `before`; absent or "" if it adds none. */
  readonly part?: string;
  readonly ttlMs: number;
}

/** Keeps the steps of the history by their names. A missing step is null. */
export interface StepStore {
  get(names: readonly string[]): Promise<readonly (string | null)[]>;
  /**
   * Compare and swap. If the step is no longer `before`, a store may append `part` to it as a line. Returns false if
   * the caller must read the step again: nothing was written, or it is the caller's turn to merge such lines.
   */
  swap(name: string, change: StepSwap): Promise<boolean>;
  /** Rejects with the reason if a store that nodes share takes no new steps. */
  requireRoom?(): Promise<void>;
}

/** Steps of one length, by their starts. */
export interface StepPage {
  readonly stepMs: number;
  readonly starts: readonly number[];
}
