// The options that belong to one policy. In a list they must name it, or the limits of a customer would also replace
// those of an IP address.

import { isRecord } from "../../../options/options.ts";
import { invalid } from "../../../options/problem.ts";

export const PER_POLICY = ["key", "cost", "plan", "limits", "refundWhen"] as const;

/**
 * An option for a list of policies: a function for each, as in `{ org: (req) => req.org.plan }`. The policies that it
 * leaves out get the default. Or one function that declares the name of the policy as its second parameter.
 */
export type ByPolicy<Value, Request, Name extends string = string> =
  | { readonly [Policy in NoInfer<Name>]?: (request: Request) => Value | Promise<Value> }
  | ((request: Request, policy: string) => Value | Promise<Value>);

/** Whether an option is an object by policy. A cost by unit has numbers, and limits are an array. */
export function isTable(option: unknown): option is Record<string, unknown> {
  if (!isRecord(option)) return false;
  return !Object.values(option).some((value) => typeof value === "number");
}

/** Whether an option tells policies apart. */
export function isByPolicy(option: unknown): boolean {
  return typeof option === "function" ? option.length > 1 : isTable(option);
}

/** Whether an option is set, and would apply to any policy. The second parameter of `refundWhen` is the response. */
export function isForAll(field: (typeof PER_POLICY)[number], option: unknown): boolean {
  if (option === undefined || option === null) return false;
  return !(field === "refundWhen" ? isTable(option) : isByPolicy(option));
}

/** Returns the entry of a policy if the option is a table, and else the option. */
export function entryFor(option: unknown, policy: string): unknown {
  if (!isTable(option)) return option;
  return Object.hasOwn(option, policy) ? option[policy] : undefined;
}

/** Returns the value of an option for one policy, or that of `fallback` if the policy has no such option. */
export async function valueFor<Value, Request>(
  option: NoInfer<Value> | ByPolicy<Value, Request> | undefined,
  request: Request,
  policy: string,
  fallback: (request: Request) => Value,
): Promise<Value> {
  const own = entryFor(option, policy);
  if (own === undefined) return fallback(request);
  if (typeof own !== "function") return own as Value;
  return isByPolicy(own) ? own(request, policy) : own(request);
}

/** @throws TidegateError INVALID_OPTION if an option would apply to all of several policies. */
export function requireByPolicy(
  options: { readonly [Field in (typeof PER_POLICY)[number]]?: unknown },
  policies: readonly string[],
): void {
  if (policies.length === 1) return;
  for (const field of PER_POLICY) {
    if (!isForAll(field, options[field])) continue;
    throw invalid({
      path: [field],
      wrong: `must be set per policy, or it would apply to ${policies.join(" and ")} alike`,
      remedy: `write ${field}: { "${policies[0]}": (request) => ... }, with a function for each policy that needs one`,
    });
  }
}
