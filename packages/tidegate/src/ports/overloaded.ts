// The error of a call that is shed. A check that gets it is denied, whatever the policy's `onStoreFailure` is.

import { TidegateError } from "../errors.ts";

/** Created once, because a stack trace takes longer than a decision. */
export const OVERLOADED = new TidegateError(
  "STORE_UNAVAILABLE",
  "overloaded: more calls arrive than can be answered within their deadline; try again in 1 s",
);
