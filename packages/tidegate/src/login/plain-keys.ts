// Version 0.1 stored the account's name itself in its keys. An attempt continues such a key as long as it has a count,
// a block or an override. So an upgrade ends no lockout, and old and new processes share the counts that the old began.

import type { KeyStatus } from "../decisions/results.ts";
import type { Limiter } from "../limiter.ts";
import type { LoginRequest, LoginRequests } from "./login-attempt.ts";

/** Returns the requests to count. It only reads the plain keys, so it stores no name that is not stored already. */
export async function continuePlainKeys(
  limiter: Limiter,
  { hashed, plain }: { hashed: LoginRequests; plain: LoginRequests },
): Promise<LoginRequests> {
  async function choose(index: 0 | 2): Promise<LoginRequest> {
    // A missing policy or a failed store is reported by the attempt itself.
    const isInUse = await isPlainKeyInUse(limiter, plain[index], hashed[index]).catch(() => false);
    return isInUse ? plain[index] : hashed[index];
  }

  const [pair, account] = await Promise.all([choose(0), choose(2)]);
  return [pair, hashed[1], account];
}

async function isPlainKeyInUse(limiter: Limiter, plain: LoginRequest, hashed: LoginRequest) {
  const status = await limiter.peek({ ...plain, cost: 0 });
  const hasCount = status.limits.some(({ remaining, limit }) => remaining < limit);
  if (hasCount && !isBlocked(status)) return true;

  // A pattern such as "203.0.113.9 *" applies to the hashed key too, and is then no reason to use the name.
  return hasException(status) && !hasException(await limiter.peek({ ...hashed, cost: 0 }));
}

function hasException(status: KeyStatus): boolean {
  return isBlocked(status) || status.override !== undefined;
}

function isBlocked({ limitName }: KeyStatus): boolean {
  return limitName === "blocked";
}
