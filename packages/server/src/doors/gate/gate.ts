// A gate: a URL that a proxy asks before it passes a request on.

import type { KeyPart } from "../key-forms.ts";

/** The start of the path of every gate. */
export const GATE_PREFIX = "/gate/";

/** The settings of one gate. */
export interface Gate {
  readonly policy: string;
  readonly key: readonly KeyPart[];
  readonly cost: number;
  /** Status of a denial instead of 429, for a proxy that passes on only some. */
  readonly deniedStatus?: number | undefined;
  /** Number of addresses at the end of X-Forwarded-For that belong to load balancers. */
  readonly trustedHops: number;
}
