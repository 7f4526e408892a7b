// A caller and its rights. No right includes another, except that `admin` includes `read`.

/**
 * - `check`: check, peek and usage.
 * - `hold`: reserve, settle, extend and refund.
 * - `choose`: `plan`, `limits` and high `priority` in a request, beside the right of its call.
 * - `reset`, `block`: these calls.
 * - `read`: the GET routes of the admin API.
 * - `admin`: the whole admin API.
 */
export const RIGHTS = ["check", "hold", "choose", "reset", "block", "read", "admin"] as const;

export type Right = (typeof RIGHTS)[number];

/** Rights, and the policies that they are for. */
export interface Grant {
  readonly rights: readonly Right[];
  /** Names, or prefixes that end with "*". Default: all policies. */
  readonly policies?: readonly string[];
}

export interface Caller {
  readonly name: string;
  /** Returns whether the caller has the right for this policy; without a policy, for all policies. */
  may(right: Right, policy?: string): boolean;
}

/** The name of callers without credentials. */
export const ANONYMOUS = "anonymous";
/** The name of an admin on the loopback, if access is not configured. */
export const LOCAL = "local";

export function includesRight(rights: readonly Right[], right: Right): boolean {
  return rights.includes(right) || (right === "read" && rights.includes("admin"));
}

/** Creates a caller with the rights of all grants together. */
export function createCaller(name: string, grants: readonly Grant[]): Caller {
  const scopeOf = (right: Right) => {
    const patterns = grants.flatMap(({ rights, policies = ["*"] }) => {
      return includesRight(rights, right) ? policies : [];
    });
    const prefixes = patterns.filter((one) => one.endsWith("*")).map((one) => one.slice(0, -1));
    return { isAll: patterns.includes("*"), names: new Set(patterns), prefixes };
  };
  const scopes = Object.fromEntries(RIGHTS.map((right) => [right, scopeOf(right)]));
  return {
    name,
    may(right, policy) {
      const { isAll, names, prefixes } = scopes[right]!;
      if (isAll || policy === undefined) return isAll;
      return names.has(policy) || prefixes.some((prefix) => policy.startsWith(prefix));
    },
  };
}
