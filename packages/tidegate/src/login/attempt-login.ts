// attemptLogin() counts an attempt before it verifies the password, and gives it back unless the password was wrong.
// If it counted afterwards, parallel guesses would all get through before the first one was counted.
//
// For example, eight attempts arrive at once under a limit of 5. Five reserve a unit and are verified, and three wait
// in schedule(). A right password returns its unit, so the next attempt starts. After five wrong ones, the three are
// locked out. That needs only the public calls of a limiter, so a client of the service works too.

import { type Decision, isCounted } from "../decisions/decision.ts";
import { TidegateError } from "../errors.ts";
import type { Limiter, Reservation } from "../limiter.ts";
import { invalid } from "../options/problem.ts";
import { knownLockoutsOf } from "./known-lockouts.ts";
import { type LoginAttempt, type LoginRequests, readAttempt } from "./login-attempt.ts";
import { continuePlainKeys } from "./plain-keys.ts";

/** If the store fails while a right password is verified, the attempt can still be given back for this long. */
const ATTEMPT_TTL = "15m";
const DEFAULT_MAX_WAIT = "5s";

/** Result of attemptLogin(). Let the user in only if its `outcome` is "right". */
export type LoginResult =
  | {
      /** `verify` returned true. The attempt does not count. */
      readonly outcome: "right";
    }
  | {
      /** `verify` returned false. The attempt counts. */
      readonly outcome: "wrong";
    }
  | {
      /** There were too many guesses, so `verify` was not called. */
      readonly outcome: "locked";
      /** Milliseconds until the lockout ends; null if no wait helps, because a key is blocked for good. */
      readonly retryAfterMs: number | null;
      /** Whether the account is locked for all IP addresses, and so for its owner too. */
      readonly wholeAccount: boolean;
    }
  | {
      /** The store is down or overloaded, so `verify` was not called. That is not the user's fault. */
      readonly outcome: "unavailable";
    };

/**
 * Verifies a password or a one-time code, unless there were too many wrong guesses. Only wrong guesses count, and
 * sending them in parallel gives an attacker no more. If `verify` throws, the call rejects with that error.
 * @throws TidegateError UNKNOWN_POLICY without the policies of loginPolicies(); INVALID_OPTION or INVALID_REQUEST
 * naming the field. If `verify` returns anything but true or false, the attempt counts, and the call rejects.
 * @example
 * const verify = async () => false; // Compare the password with its hash here.
 * const { outcome } = await attemptLogin({ limiter, account: "ada", ip: "203.0.113.9", verify });
 * if (outcome === "right") console.log("Welcome");
 */
export async function attemptLogin(attempt: LoginAttempt): Promise<LoginResult> {
  const candidates = readAttempt(attempt);
  const { limiter, maxWait = DEFAULT_MAX_WAIT } = attempt;

  const lockouts = knownLockoutsOf(limiter);
  const denial = lockouts?.has(candidates) ? await lockouts.deny(candidates, maxWait) : undefined;
  if (denial !== undefined) return describeDenial(limiter, candidates.hashed, denial);

  // The plain keys are read while the hashed ones are reserved, so that a slow store is not waited for twice.
  const chosen = continuePlainKeys(limiter, candidates);
  const result = await attemptUnder(attempt, candidates.hashed, chosen);
  if (result.outcome === "locked") lockouts?.add(candidates);
  return result;
}

/** @param chosen the keys that count. If they turn out not to be `requests`, the attempt starts again under them. */
async function attemptUnder(
  attempt: LoginAttempt,
  requests: LoginRequests,
  chosen: Promise<LoginRequests>,
): Promise<LoginResult> {
  const { limiter, maxWait = DEFAULT_MAX_WAIT } = attempt;

  let hasTurn = false;
  const work = async (reservation: Reservation) => {
    hasTurn = true;
    if ((await chosen) === requests) return verifyReserved(attempt, requests, reservation);
    await limiter.settle(reservation, 0).catch(() => undefined);
    return undefined;
  };
  const result = await limiter
    .schedule(requests, work, { maxWait, ttl: ATTEMPT_TTL })
    .catch((error: unknown) => {
      // A later error may come from `verify`, and must reach the caller as it is.
      const lacksPolicy =
        !hasTurn && error instanceof TidegateError && error.code === "UNKNOWN_POLICY";
      throw lacksPolicy ? missingPolicies(requests, error) : error;
    });

  const counted = await chosen;
  if (counted !== requests) return attemptUnder(attempt, counted, chosen);
  return result.allowed ? result.value! : describeDenial(limiter, requests, result);
}

/** Verifies an attempt that schedule() has allowed. Its unit stays charged unless it is given back here. */
async function verifyReserved(
  { limiter, verify }: LoginAttempt,
  requests: LoginRequests,
  reservation: Reservation,
): Promise<LoginResult> {
  let isCharged = false;
  try {
    rejectOtherPolicies(requests, reservation);
    // `onStoreFailure: "allow"` allows without a count, and so does a client that lacks the policies.
    if (!decisionsIn(reservation).every(isCounted)) return { outcome: "unavailable" };

    const answer: unknown = await verify();
    isCharged = answer !== true;
    if (typeof answer !== "boolean") throw notABoolean(answer);
    return { outcome: answer ? "right" : "wrong" };
  } finally {
    // If this fails, the user loses one attempt. That must neither undo a login nor hide the error of `verify`.
    if (!isCharged) await limiter.settle(reservation, 0).catch(() => undefined);
  }
}

async function describeDenial(
  limiter: Limiter,
  requests: LoginRequests,
  denial: Decision,
): Promise<LoginResult> {
  if (!isCounted(denial)) return { outcome: "unavailable" };
  rejectOtherPolicies(requests, denial);

  // Once one key has denied, the others may stay undecided. The account may be locked too, and for longer.
  const [, , accountRequest] = requests;
  const account =
    decisionsIn(denial).find(({ policy }) => policy === accountRequest.policy) ??
    (await limiter.peek(accountRequest));

  // Attempts that are still being verified do not lock an account, because they may all be right.
  const wholeAccount = !account.allowed && isCounted(account) && !account.onlyHeld;
  const retryAfterMs = longerWait(denial.retryAfterMs, wholeAccount ? account.retryAfterMs : 0);
  return { outcome: "locked", retryAfterMs, wholeAccount };
}

/** Returns the decision of a list, and those of its requests as far as they were decided. */
function decisionsIn(decision: Decision): Decision[] {
  return [...(decision.parts ?? []), decision].filter((part) => part !== undefined);
}

/** A wait of null never ends. */
function longerWait(firstMs: number | null, secondMs: number | null): number | null {
  return firstMs === null || secondMs === null ? null : Math.max(firstMs, secondMs);
}

/** A limiter's `defaultPolicy` decides in place of an unknown one, and would allow far more guesses. */
function rejectOtherPolicies(requests: LoginRequests, decision: Decision): void {
  const names = requests.map(({ policy }) => policy);
  if (decisionsIn(decision).every(({ policy }) => names.includes(policy))) return;
  throw missingPolicies(requests);
}

function missingPolicies([pair, address, account]: LoginRequests, cause?: unknown): TidegateError {
  const message =
    `attemptLogin needs the policies "${pair.policy}", "${address.policy}" and "${account.policy}"; ` +
    "add loginPolicies() with the same prefix to the limiter's policies, or define them in the service";
  return new TidegateError("UNKNOWN_POLICY", message, { cause });
}

/** Names only the type of the answer, because its value may be a secret, such as the hash of a password. */
function notABoolean(answer: unknown): TidegateError {
  const problem = {
    path: ["verify"],
    wrong: "must return true or false",
    got: answer === null ? "null" : typeof answer,
    remedy: "return the result of the comparison, and false for an unknown account",
  };
  return invalid(problem, "INVALID_REQUEST");
}
