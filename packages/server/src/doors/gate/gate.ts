// A gate: a URL that a proxy asks before it passes a request on.

/** The start of the path of every gate. */
export const GATE_PREFIX = "/gate/";

/** A part of a key. The name of a header is in lower case. */
export type KeyPart = "address" | "path" | "method" | `header:${string}`;

/** The settings of one gate, with every default filled in. */
export interface Gate {
  readonly policy: string;
  readonly key: readonly KeyPart[];
  readonly cost: number;
  /** Number of addresses at the end of X-Forwarded-For that belong to load balancers. */
  readonly trustedHops: number;
}
