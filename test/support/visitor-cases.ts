// The cases of the default rule for a visitor's address, which all middlewares, forward auth and all clients must pass.

import cases from "../../clients/visitors.json" with { type: "json" };

export interface VisitorCase {
  readonly name: string;
  /** No other case has it, because a process remembers what its peers omit. */
  readonly peer: string;
  /** A variable that the environment must have. */
  readonly variable?: string;
  /** In their order, each with its key, and with the doubt that a denial of it would report. */
  readonly requests: readonly {
    /** With its query. Default: "/". */
    readonly path?: string;
    readonly headers: Record<string, string>;
    readonly key: string;
    readonly doubt?: "silent" | "unknown";
  }[];
}

export const VISITOR_CASES = cases as unknown as readonly VisitorCase[];
