// Types by which the compiler checks the policy, the plan and the units of a request. They have no effect at run time.
//
//   const limiter = createLimiter({ policies: { api: { limits, plans: { pro } } } });
//   limiter.check({ policy: "api", plan: "pro", key });      // compiles
//   limiter.check({ policy: "apl", key });                   // an error: there is no such policy
//   limiter.check({ policy: nameFromDatabase, key });        // compiles: a `string` is checked at run time
//
// The file has three steps. In the example, they give:
//
//   1. collect the names from the options   NamesOf        { policy: "api"; plan: "pro"; cost: number }
//   2. select those that a request may use  PolicyIn       "api"
//   3. build the type of the request        KnownRequest   RequestWith<"api", "pro", number>
//
// To tell a literal from a `string`, each call infers the types of its own request. The type parameters are:
//
//   Names                  the KnownNames of all policies, as a union
//   Default                the name of the default policy; `never` if there is none
//   Policy, Plan, Limits   the types of these fields in one request; `never` if it leaves them out
//
// `[T] extends [never]` tests for `never`. Without the brackets, the condition would apply to each member of a union,
// of which `never` has none.

import type { CheckRequest, Cost, KeyRequest } from "./request.ts";

// 1. The names in the options.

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

/**
 * A cost in these units. Without any, a literal must be a number: the placeholder "(no unit)" avoids the type `{}`,
 * which would accept every object.
 */
export type CostIn<Unit extends string> = string extends Unit
  ? Cost
  : number | { readonly [Name in [Unit] extends [never] ? "(no unit)" : Unit]?: number };

// 2. The names that one request may use.

/** `string` if `T` is any string, whose value is known only at run time; `never` if it is a literal. */
type AnyString<T> = string extends T ? T : never;

/** The known names if `Given` is a literal; otherwise any string. */
export type OneOf<Known extends string, Given> = string extends Given ? Given : Known;

/** The plans and units of a policy; of all policies if its name is a `string`, is misspelt or is left out. */
export type NamesIn<Names extends KnownNames, Policy extends string> = [
  SelectPolicy<Names, Policy>,
] extends [never]
  ? Names
  : SelectPolicy<Names, Policy>;

/** The KnownNames of one policy; `never` if it is unknown. The template turns an enum member into its string. */
type SelectPolicy<Names, Policy extends string> = Policy extends string
  ? Names & { readonly policy: `${Policy}` }
  : never;

/** The policies that a request may name. They include `undefined` if it may leave out its `policy`. */
export type PolicyIn<Names extends KnownNames, Default, Policy extends string> = [
  // The tuple, and the `[0]` that unwraps it, make hovers show the names instead of this alias.
  Names["policy"] | AnyString<Policy> | LeftOut<Default | AnyString<Policy>>,
][0];

/** A request may leave out its policy if there is a default, or if the name is not checked anyway. */
type LeftOut<Fallback> = [Fallback] extends [never] ? never : undefined;

// 3. The types of requests. The first three have short names, because users see them in hovers and errors.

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

/** A {@link CheckRequest} with known names. `Policy`, `Plan` and `Limits` are inferred from the request. */
export type KnownRequest<
  Names extends KnownNames,
  Default,
  Policy extends string,
  Plan extends string,
  Limits,
> = UsualRequest<Names, Default, Policy> | OpenRequest<Names, Default, Policy, Plan, Limits>;

/** A request with the plans and units of its policy. If no policy has any, hovers show the shorter RequestFor. */
type UsualRequest<Names extends KnownNames, Default, Policy extends string> = [
  Names["plan"],
  Required<Names["cost"]>,
] extends NoPlansOrUnits
  ? RequestFor<PolicyIn<Names, Default, Policy>>
  : RequestWith<
      PolicyIn<Names, Default, Policy>,
      NamesIn<Names, Policy>["plan"],
      NamesIn<Names, Policy>["cost"]
    >;

type NoPlansOrUnits = [never, Required<CostIn<never>>];

/**
 * A request that the options do not describe: its plan is any string, or it brings `limits`, which may have any unit.
 * For other requests this is `never`, so that their hovers and errors do not show it.
 */
type OpenRequest<
  Names extends KnownNames,
  Default,
  Policy extends string,
  Plan extends string,
  Limits,
> = [Limits | AnyString<Plan>] extends [never]
  ? never
  : KnownKey<Names, Default, Policy, Plan> & {
      readonly limits?: Inferred<Limits> | undefined;
      readonly cost?:
        | ([Limits] extends [never] ? NamesIn<Names, Policy>["cost"] : Cost)
        | undefined;
    };

/** A value, or a list of such values. */
export type OneOrMany<T> = T | readonly T[];

/** Lets the compiler infer `T` from a value, but adds no member to its type. So a misspelt option stays an error. */
export type Inferred<T> = ([T] extends [never] ? T : never) | NonNullable<unknown>;
