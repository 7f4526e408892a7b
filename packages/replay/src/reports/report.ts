// The report of a replay: plain data, which `tidegate simulate --json` prints as it is.

/** Times are in milliseconds since the first request. Units are the sum of the requests' costs. */
export interface Report {
  /** The date of the first request, in ISO 8601 with its offset from UTC. Undefined if the log has no dates. */
  readonly start: string | undefined;
  /** The length of the log, rounded up to whole seconds. */
  readonly durationMs: number;
  /** Lines that describe the log. */
  readonly log: readonly string[];
  /** The limits in words: a line for those of the policy, for each plan, and for the number of overrides. */
  readonly limits: readonly string[];
  readonly requests: number;
  readonly callers: number;
  readonly denied: {
    readonly requests: number;
    readonly callers: number;
    /** Up to 100 callers, with the most denied first. */
    readonly mostDenied: readonly DeniedCaller[];
  };
  readonly timeline: Timeline;
  /** Sentences that qualify the results, for example about a limit that was left out. */
  readonly notes: readonly string[];
}

export interface DeniedCaller {
  readonly key: string;
  readonly denials: number;
  readonly requests: number;
  /** The times of its first and its last denial. */
  readonly firstMs: number;
  readonly lastMs: number;
}

/** Each array has one sum for each interval of the log. */
export interface Timeline {
  readonly intervalMs: number;
  /** The requested units. */
  readonly units: readonly number[];
  readonly allowedUnits: readonly number[];
  readonly deniedRequests: readonly number[];
}
