// The edges at which a step of a random history aims. edges.ts draws and finds them.

/** Selects one of the edges of a kind, and a place before, at or after it. */
interface Aim<Kind> {
  readonly kind: Kind;
  readonly pick: number;
  readonly offset: number;
}

/** The edges depend on the state of the key, so they are found while the history runs. */
export interface Aims {
  readonly time: Aim<"reported" | "window" | "since" | "beyond"> | undefined;
  /** Replaces the step by a retry of the latest one with an id, at the end of its record. */
  readonly retry: Aim<"end"> | undefined;
  readonly cost: Aim<"left" | "size"> | undefined;
  /** For the further parts of a list. */
  readonly others: Aim<"left"> | undefined;
  /** Whether peeks at the step's keys follow it. */
  readonly peeks: boolean;
}
