// The options that a limiter's calls take beside their request, as in `limiter.check(request, { signal })`. A misspelt
// option would have no effect, so it is rejected.

import { unknownKey } from "../options/options.ts";
import { invalid, show } from "../options/problem.ts";

const CALL_OPTIONS = {
  check: ["id", "chargeDenied", "signal"],
  checkEach: ["signal"],
  reserve: ["id", "ttl", "signal"],
  settle: ["signal"],
  extend: ["signal"],
  peek: ["signal"],
  usage: ["signal"],
  reset: ["limit", "previous", "signal"],
  unblock: ["signal"],
  block: ["signal"],
  refund: ["id", "signal"],
  schedule: ["maxWait", "retry", "ttl", "signal"],
};

export type CallName = keyof typeof CALL_OPTIONS;

/** Throws if `options` has a key that the call does not take. */
export function validateCallOptions(call: CallName, options: unknown): void {
  if (options === undefined) return;

  const known = CALL_OPTIONS[call];
  if (typeof options !== "object") {
    const expected = `an object with ${known.join(", ")}`;
    throw invalid({ path: ["options"], expected, got: show(options) }, "INVALID_REQUEST");
  }
  for (const name in options) {
    if (known.includes(name)) continue;
    throw invalid({ ...unknownKey([name], known), owner: call }, "INVALID_REQUEST");
  }
}

/** Whether any call has an option with this name. */
export function isCallOption(name: string): boolean {
  return Object.values(CALL_OPTIONS).flat().includes(name);
}
