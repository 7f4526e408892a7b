// Types by which the compiler checks the policy, the plan and the units of a request. They have no effect at run time.
//
//   const limiter = createLimiter({ policies: { api: { limits, plans: { pro } } } });
//   limiter.check({ policy: "api", plan: "pro", key });      // compiles
//   limiter.check({ policy: "apl", key });                   // an error: there is no such policy
//   limiter.check({ policy: nameFromDatabase, key });        // compiles: a `string` is checked at run time
//
// To tell a literal from a `string`, each call infers the types of its own request. The type parameters are:
//
//   Names                  the names in each policy, as a union: { policy: "api"; plan: "pro"; cost: ... } | ...
//   Default                the name of the default policy; `never` if there is none
//   Policy, Plan, Limits   the types of these fields in one request; `never` if it leaves them out
//
// KnownRequest is the entry point. It picks one of three shapes, so that hovers and errors show no more than is needed:
//
//   RequestFor<policy>                no policy of the limiter has plans or units
//   RequestWith<policy, plan, cost>   some policy has
//   OpenRequest                       also accepted if the request brings `limits`, or its plan is a `string`
//
// KnownKey and KeyWith are the same for calls without a cost, such as `reset`.
//
// Two idioms recur. `string extends T` holds if T is not a literal. `[T] extends [never]` tests for `never`: without
// the brackets, the condition would apply to each member of a union, of which `never` has none.

import type { CostIn, KnownNames } from "./known-names.ts";
import type { CheckRequest, Cost, KeyRequest } from "./request.ts";

// The types that the methods of a limiter accept.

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

/** The plans and the cost of a limiter that has neither plans nor units. One tuple compares both at once. */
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

// The names that one request may use.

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

/**
 * The policies that a request may name. If the limiter has "api" and "chat", they are:
 *
 *   "api" | "chat"               for a literal
 *   "api" | "chat" | undefined   for a literal, if there is a default policy
 *   string | undefined           for a `string`
 */
export type PolicyIn<Names extends KnownNames, Default, Policy extends string> = [
  // The tuple, and the `[0]` that unwraps it, make hovers show the names instead of this alias.
  Names["policy"] | AnyString<Policy> | LeftOut<Default | AnyString<Policy>>,
][0];

/** A request may leave out its policy if there is a default, or if the name is not checked anyway. */
type LeftOut<Fallback> = [Fallback] extends [never] ? never : undefined;

/** `string` if `T` is any string, whose value is known only at run time; `never` if it is a literal. */
type AnyString<T> = string extends T ? T : never;

/** The known names if `Given` is a literal; otherwise any string. */
export type OneOf<Known extends string, Given> = string extends Given ? Given : Known;

// The results. Users see these in hovers and errors, so they have short names.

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

// Helpers for the signatures of a limiter.

/** A value, or a list of such values. */
export type OneOrMany<T> = T | readonly T[];

/**
 * Lets the compiler infer `T` from a value, but adds no member to its type. So a misspelt option stays an error. The
 * first half is always `never`, and only mentions `T` for the inference. The second half accepts the value.
 */
export type Inferred<T> = ([T] extends [never] ? T : never) | NonNullable<unknown>;
