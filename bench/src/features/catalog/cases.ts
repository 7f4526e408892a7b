// All cases, in the order of the table.

import { TRIAL_LIMIT } from "../../verify.ts";
import { AMPLE, type Case } from "../case.ts";
import type { Policies } from "../interfaces/limiters.ts";
import { casesOf, policiesOf } from "./call-case.ts";
import { CALLS } from "./calls.ts";
import { CHECKS } from "./checks.ts";
import { MIDDLEWARE_CASES } from "./middlewares.ts";
import { OPERATION_CASES } from "./operations.ts";
import { OUTGOING } from "./outgoing.ts";

const FEATURES = [...CHECKS, ...CALLS, ...OUTGOING];

export const CASES: readonly Case[] = [
  ...FEATURES.flatMap(casesOf),
  ...MIDDLEWARE_CASES,
  ...OPERATION_CASES,
];

/** Returns the policies of the features that are measured through the service. */
export function servicePolicies(): Policies {
  const served = FEATURES.filter((feature) =>
    casesOf(feature).some(({ via }) => via.server === "service"),
  );
  const policies = served.flatMap((feature) =>
    [AMPLE, TRIAL_LIMIT].map((limit) => policiesOf(feature, limit)),
  );
  return Object.assign({}, ...policies);
}
