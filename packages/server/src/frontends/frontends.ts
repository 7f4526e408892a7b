// The list of frontends, and what they contribute together: their sections of the configuration, and their demands on
// policies. To add a frontend, list it in FRONTENDS.

import type { PolicyOptions } from "tidegate";
import { type FieldProblem, invalid } from "tidegate/internal/options";
import {
  findMisfit,
  type KeyForm,
  type KeyHasher,
  type PolicyRules,
  type ProposedPolicy,
} from "tidegate-control";
import type { SectionOf } from "tidegate-schema";
import type { Feature, Loading } from "../config/loading.ts";
import { coordinationOf } from "../node/store/store-settings.ts";
import { adminFrontend } from "./admin/admin-frontend.ts";
import { createKeyHasher } from "./credential-keys.ts";
import { envoyFrontend } from "./envoy/envoy-frontend.ts";
import { forwardAuthFrontend } from "./forward-auth/forward-auth-frontend.ts";
import type { CommonSettings, Frontend } from "./frontend.ts";
import { grpcFrontend } from "./grpc/grpc-frontend.ts";
import { httpFrontend } from "./http/http-frontend.ts";
import { respFrontend } from "./resp/resp-frontend.ts";
import { reusePortFeature, reusePortProblems } from "./reuse-port.ts";

/** They open in this order: a frontend without a port stands before the frontend whose port it uses. */
export const FRONTENDS = {
  envoy: envoyFrontend,
  grpc: grpcFrontend,
  forwardAuth: forwardAuthFrontend,
  http: httpFrontend,
  admin: adminFrontend,
  resp: respFrontend,
};

export type FrontendName = keyof typeof FRONTENDS;

/** Turns `A | B` into `A & B`: a parameter that suits a union of functions must suit each of them. */
type Intersection<Union> = (Union extends unknown ? (member: Union) => void : never) extends (
  all: infer All,
) => void
  ? { [Key in keyof All]: All[Key] }
  : never;

type FrontendSchema = Intersection<(typeof FRONTENDS)[FrontendName]["schema"]>;
type FrontendSettings = SectionOf<FrontendSchema> & CommonSettings;

/** Each frontend is given the settings of all, of which it reads only its own. So they can share one type here. */
export const NAMED_FRONTENDS = Object.entries(FRONTENDS as object) as [
  FrontendName,
  Frontend<FrontendSchema>,
][];
const FRONTEND_LIST = NAMED_FRONTENDS.map(([, frontend]) => frontend);

/** The sections of all frontends in the configuration file. */
export const frontendSchema: FrontendSchema = Object.assign(
  {},
  ...FRONTEND_LIST.map(({ schema }) => schema),
);

/** The steps that the frontends add to the loading of a configuration. */
export const FRONTEND_FEATURES: readonly Feature<FrontendSettings>[] = [
  ...FRONTEND_LIST,
  reusePortFeature,
  { check: checkFilePolicies },
];

/**
 * Returns the demands of all frontends on policies and keys, to validate changes at run time.
 * @param running the settings at the start. They still hold for options that a reload cannot change, such as ports.
 */
export function createPolicyRules(settings: FrontendSettings, running = settings): PolicyRules {
  const forms = FRONTEND_LIST.flatMap((frontend) => frontend.keyForms?.(settings) ?? []);
  const keyForms = Map.groupBy(forms, ({ policy }) => policy);

  const hashers = new Map<string, KeyHasher>();
  for (const [policy, formsOfPolicy] of keyForms) {
    const hasher = createKeyHasher(formsOfPolicy.map(({ layout = [] }) => layout));
    if (hasher !== undefined) hashers.set(policy, hasher);
  }

  return {
    validate(policy) {
      const [problem] = findProblems(policy, settings, running);
      if (problem !== undefined) throw invalid(problem);
    },
    keyForms,
    hashers,
  };
}

/** Applies the same demands to the policies of the configuration file. */
function checkFilePolicies(settings: FrontendSettings, loading: Loading): void {
  const { keyForms } = createPolicyRules(settings);

  for (const [name, options] of Object.entries(settings.policies)) {
    const policy = { name, options, coordination: coordinationOf(settings, options) };
    reportProblems(name, findProblems(policy, settings), loading);
    warnOfUnmatchableOverrides(policy, keyForms.get(name), loading);
  }
}

/** An override is useless if no frontend can build its key, such as "ann" for an endpoint that counts IP addresses. */
function warnOfUnmatchableOverrides(
  { name, options }: { name: string; options: PolicyOptions },
  forms: readonly KeyForm[] | undefined,
  loading: Loading,
): void {
  const isOverride = true;
  for (const [index, { key }] of (options.overrides ?? []).entries()) {
    const keySource = findMisfit(forms, key, isOverride);
    if (keySource)
      loading.unused.push(`${loading.nameOverride(name, index)} has no effect on ${keySource}`);
  }
}

function findProblems(
  policy: ProposedPolicy,
  settings: FrontendSettings,
  running = settings,
): FieldProblem[] {
  const problems = FRONTEND_LIST.flatMap(
    (frontend) => frontend.validatePolicy?.(policy, settings, running) ?? [],
  );
  return running.reusePort ? [...problems, ...reusePortProblems(policy)] : problems;
}

function reportProblems(
  policyName: string,
  problems: readonly FieldProblem[],
  loading: Loading,
): void {
  for (const problem of problems) {
    if (loading.isSet(problem.path)) loading.report(problem.path, problem);
  }

  // A rule from `envoy.files` has no line in the configuration file. Report the first such problem at the policy.
  const ofImportedRule = problems.find(({ path }) => !loading.isSet(path));
  if (ofImportedRule) loading.report(["policies", policyName], ofImportedRule);
}
