// Lets the compiler read the names of policies, plans and units from the options of createLimiter(). known-requests.ts
// checks requests against them. These types have no effect at run time.
//
//   policies: {
//     api:  { limits: [{ ... }], plans: { pro } },   →  { policy: "api";  plan: "pro"; cost: CostIn<never> }
//     chat: { limits: [{ unit: "tokens", ... }] },   →  { policy: "chat"; plan: never; cost: CostIn<"tokens"> }
//   }

import type { Cost } from "./request.ts";

/** One policy, as the compiler knows it: `{ policy: "chat"; plan: "pro"; cost: number | { tokens?: number } }`. */
export interface KnownNames<Name extends string = string> {
  readonly policy: Name;
  readonly plan: string;
  readonly cost: Cost;
}

/** Reads the type of the option `policies`. The result is a union, with the KnownNames of each policy. */
export type NamesOf<Policies> = Extract<
  {
    [Name in keyof Policies & string]: {
      policy: Name;
      plan: Keys<Field<Policies[Name], "plans">>;
      cost: CostIn<Field<Item<LimitLists<Policies[Name]>>, "unit"> & string>;
    };
  }[keyof Policies & string],
  KnownNames
>;

/** All lists of limits in a policy: its own, and those of its plans and overrides. */
type LimitLists<Policy> =
  | Field<Policy, "limits">
  | Values<Field<Policy, "plans">>
  | Field<Item<Field<Policy, "overrides">>, "limits">;

// These four apply to each member of a union, and give `never` if there is nothing to read.

/** Like `T[Name]`, for a field that may be missing. */
type Field<T, Name> = T extends object ? T[Name & keyof T] : never;
/** The keys of an object as strings: "pro" | "2" for `{ pro: X; 2: Y }`. */
type Keys<T> = T extends object ? `${keyof T & (string | number)}` : never;
type Values<T> = T extends object ? T[keyof T] : never;
type Item<T> = T extends readonly (infer Element)[] ? Element : never;

/**
 * A cost in these units. Without any, a literal must be a number: the placeholder "(no unit)" avoids the type `{}`,
 * which would accept every object. If the units are known only at run time, any cost is valid.
 */
export type CostIn<Unit extends string> = string extends Unit
  ? Cost
  : number | { readonly [Name in [Unit] extends [never] ? "(no unit)" : Unit]?: number };
