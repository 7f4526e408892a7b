// The edges at which a step of a random history aims. edges.ts draws and finds them.

/** Selects one of the edges of a kind, and a place before, at or after it. */
interface Aim<Kind> {
  readonly kind: Kind;
  /** Any number. Its remainder chooses among the edges that there are. */
  readonly pick: number;
  /** -1, 0 or 1: in microseconds for a time, and in units for a cost. */
  readonly offset: number;
}

/** The edges depend on the state of the key, so they are found while the history runs. */
export interface Aims {
  /**
   * - "reported": the end of a wait that a peek reports.
   * - "window": the end of the current window.
   * - "since": a window or a ttl after one of the latest steps.
   * - "beyond": after the longest window has passed.
   */
  readonly time: Aim<"reported" | "window" | "since" | "beyond"> | undefined;
  /** Replaces the step by a retry of the latest one with an id, at the end of its record. */
  readonly retry: Aim<"end"> | undefined;
  /** "left" is the remaining units of a limit, and "size" is the whole limit. */
  readonly cost: Aim<"left" | "size"> | undefined;
  /** For the further parts of a list. */
  readonly others: Aim<"left"> | undefined;
  /** Whether peeks at the step's keys follow it. */
  readonly peeks: boolean;
}
