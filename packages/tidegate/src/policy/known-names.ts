// Types by which the compiler checks the policy, the plan and the units of a request. They have no effect at run time.
//
//   const limiter = createLimiter({ policies: { api: { limits, plans: { pro } } } });
//   limiter.check({ policy: "api", plan: "pro", key });      // compiles
//   limiter.check({ policy: "apl", key });                   // an error: there is no such policy
//   limiter.check({ policy: nameFromDatabase, key });        // compiles: a `string` is checked at run time
//
// NamesOf collects the names from the options, and KnownKey and KnownRequest build the type of a request from them. To
// tell a literal from a `string`, each call infers the types of its own request. The type parameters are:
//
//   Names                  the KnownNames of all policies, as a union
//   Default                the name of the default policy; `never` if there is none
//   Policy, Plan, Limits   the types of these fields in one request; `never` if it leaves them out
//
// Two idioms recur. `string extends T` is true for `string`, but not for a literal. `[T] extends [never]` tests for
// `never`; without the brackets, the condition would apply to each member of a union, of which `never` has none.

import type { CheckRequest, Cost, KeyRequest } from "./request.ts";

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

// These apply to each member of a union, and give `never` if there is nothing to read.
type Field<T, Name> = T extends object ? T[Name & keyof T] : never;
type Keys<T> = T extends object ? `${keyof T & (string | number)}` : never;
type Values<T> = T extends object ? T[keyof T] : never;
type Item<T> = T extends readonly (infer Element)[] ? Element : never;

/** The known names if `Given` is a literal; otherwise any string. */
export type OneOf<Known extends string, Given> = string extends Given ? Given : Known;

/** The plans and units of a policy; of all policies if its name is a `string`, is misspelt or is left out. */
export type NamesIn<Names extends KnownNames, Policy extends string> = [
  Named<Names, Policy>,
] extends [never]
  ? Names
  : Named<Names, Policy>;

// Selects the KnownNames of one policy. The template turns the member of an enum into its string.
type Named<Names, Policy extends string> = Policy extends string
  ? Names & { readonly policy: `${Policy}` }
  : never;

/**
 * A cost in these units. Without any, a literal must be a number: the placeholder "(no unit)" avoids the type `{}`,
 * which would accept every object.
 */
export type CostIn<Unit extends string> = string extends Unit
  ? Cost
  : number | { readonly [Name in [Unit] extends [never] ? "(no unit)" : Unit]?: number };

/** The policies that a request may name. They include `undefined` if it may leave out its `policy`. */
export type PolicyIn<Names extends KnownNames, Default, Policy extends string> = [
  // The tuple, and the `[0]` that unwraps it, make hovers show the names instead of this alias.
  | Names["policy"]
  | OneOf<never, Policy>
  | ([Default | OneOf<never, Policy>] extends [never] ? never : undefined),
][0];

/** A {@link KeyRequest} with one of these policies and plans. */
export type KeyWith<Policy, Plan> = KeyRequest & {
  readonly policy?: Policy | undefined;
  readonly plan?: Plan | undefined;
  // The next line requires `policy`, unless `Policy` includes undefined.
} & ({ readonly policy: string } | (undefined extends Policy ? unknown : never));

/** A {@link CheckRequest} with one of these policies, plans and costs. */
export type RequestWith<Policy, Plan, Amount> = KeyWith<Policy, Plan> & {
  /** Units to take: a number, or one for each unit. Default 1. */
  readonly cost?: Amount | undefined;
};

/** A {@link CheckRequest} without plans and units, such as `{ policy: "api", key: "user:42" }`. */
export type RequestFor<Policy> = RequestWith<Policy, never, CostIn<never>>;

/** A {@link KeyRequest} with known names. `Policy` and `Plan` are inferred from the request. */
export type KnownKey<
  Names extends KnownNames,
  Default,
  Policy extends string,
  Plan extends string,
> = KeyWith<PolicyIn<Names, Default, Policy>, OneOf<NamesIn<Names, Policy>["plan"], Plan>>;

/**
 * A {@link CheckRequest} with known names. It has three forms, because hovers and errors show only those that apply,
 * and the usual requests should have short names:
 * 1. RequestFor, if no policy has plans or units.
 * 2. RequestWith, with the plans and units of the request's policy, otherwise.
 * 3. In addition, a form for a request whose plan is a `string`, or that brings `limits`, which may have any unit.
 */
export type KnownRequest<
  Names extends KnownNames,
  Default,
  Policy extends string,
  Plan extends string,
  Limits,
> =
  | ([Names["plan"], Required<Names["cost"]>] extends [never, Required<CostIn<never>>]
      ? RequestFor<PolicyIn<Names, Default, Policy>>
      : RequestWith<
          PolicyIn<Names, Default, Policy>,
          NamesIn<Names, Policy>["plan"],
          NamesIn<Names, Policy>["cost"]
        >)
  | ([Limits | OneOf<never, Plan>] extends [never]
      ? never
      : KnownKey<Names, Default, Policy, Plan> & {
          readonly limits?: Inferred<Limits> | undefined;
          readonly cost?:
            | ([Limits] extends [never] ? NamesIn<Names, Policy>["cost"] : Cost)
            | undefined;
        });

/** A value, or a list of such values. */
export type OneOrMany<T> = T | readonly T[];

/** Lets the compiler infer `T` from a value, but adds no member to its type. So a misspelt option stays an error. */
export type Inferred<T> = ([T] extends [never] ? T : never) | NonNullable<unknown>;
