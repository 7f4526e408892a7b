// The three policies of a login, one for each kind of attack. They join the application's own limiter, so that the
// dashboard shows them like any other policy.

import type { Limit } from "../algorithms/algorithms.ts";
import { slidingLog } from "../algorithms/sliding-log/definition.ts";
import { validateName, validateOptions, validateWord } from "../options/options.ts";
import type { PolicyOptions } from "../policy/policy-options.ts";

/** Options of loginPolicies(). The limits count wrong guesses, and each list replaces its default. */
export interface LoginPolicyOptions<Prefix extends string = string> {
  /** The start of the policies' names; default "login". Another prefix, such as "code", has counts of its own. */
  readonly prefix?: Prefix | undefined;
  /** The limits of one IP address for one account. Default: 5 in 15 minutes, 10 in 2 hours, and 15 in a day. */
  readonly pair?: readonly Limit[] | undefined;
  /** The limits of one IP address for all accounts. Default: 100 in a day. */
  readonly address?: readonly Limit[] | undefined;
  /** The limits of one account for all IP addresses. Default: 50 in an hour, which is too many for a short code. */
  readonly account?: readonly Limit[] | undefined;
  /** With the default "deny", nobody logs in while the store is down. With the others, each process counts alone. */
  readonly onStoreFailure?: "deny" | "local" | "share" | undefined;
  /** Timeout of a store call, "1ms" to "1s". Default: as for any policy. */
  readonly timeout?: string | number;
  /** For a limiter whose other policies use "hybrid" or "gossip". Default: the limiter's `coordination`. */
  readonly coordination?: "central";
}

/** Result of loginPolicies(): the policies by name, such as "login-pair". */
export type LoginPolicies<Prefix extends string = "login"> = Record<
  `${Prefix}-${"pair" | "address" | "account"}`,
  PolicyOptions
>;

const OPTIONS = [
  "prefix",
  "pair",
  "address",
  "account",
  "onStoreFailure",
  "timeout",
  "coordination",
];

/**
 * Creates the policies that attemptLogin() needs: "login-pair", "login-address" and "login-account".
 * @throws TidegateError INVALID_OPTION naming the option. createLimiter() checks the limits.
 * @example
 * const limiter = createLimiter({ policies: { ...policies, ...loginPolicies() } });
 */
export function loginPolicies<Prefix extends string = "login">(
  options: LoginPolicyOptions<Prefix> = {},
): LoginPolicies<NoInfer<Prefix>> {
  validateOptions("loginPolicies", options, OPTIONS);
  const {
    prefix,
    pair = [
      slidingLog({ name: "short", limit: 5, window: "15m" }),
      slidingLog({ name: "medium", limit: 10, window: "2h" }),
      slidingLog({ name: "long", limit: 15, window: "1d" }),
    ],
    address = [slidingLog({ limit: 100, window: "1d" })],
    account = [slidingLog({ limit: 50, window: "1h" })],
    onStoreFailure = "deny",
    ...storeSettings
  } = options;
  validateWord("onStoreFailure", onStoreFailure, ["deny", "local", "share"]);

  const names = namePolicies(prefix);
  const settings = { ...storeSettings, onStoreFailure };
  return {
    [names.pair]: { ...settings, limits: pair },
    [names.address]: { ...settings, limits: address },
    [names.account]: { ...settings, limits: account },
  } as LoginPolicies<Prefix>;
}

/** Returns the names of the three policies. */
export function namePolicies(prefix = "login") {
  validateName("prefix", prefix);
  return { pair: `${prefix}-pair`, address: `${prefix}-address`, account: `${prefix}-account` };
}
