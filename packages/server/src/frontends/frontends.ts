// The list of frontends.

import { invalid } from "tidegate/internal/options";
import { findMisfit, type PolicyRules, type ProposedPolicy } from "tidegate-control";
import type { SectionOf } from "tidegate-schema";
import type { Feature } from "../config/loading.ts";
import { coordinationOf } from "../node/store/store-settings.ts";
import { adminFrontend } from "./admin/admin-frontend.ts";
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

/** The intersection of the frontends' schemas. */
type FrontendSchema = {
  [Name in FrontendName]: (schema: (typeof FRONTENDS)[Name]["schema"]) => void;
}[FrontendName] extends (schema: infer All) => void
  ? { [Key in keyof All]: All[Key] }
  : never;

type FrontendSettings = SectionOf<FrontendSchema> & CommonSettings;

export type FrontendName = keyof typeof FRONTENDS;

export const NAMED_FRONTENDS = Object.entries(FRONTENDS as object) as [
  FrontendName,
  Frontend<FrontendSchema>,
][];
const frontends = NAMED_FRONTENDS.map(([, frontend]) => frontend);

/** The keys of all frontends in the file. */
export const frontendSchema: FrontendSchema = Object.assign(
  {},
  ...frontends.map(({ schema }) => schema),
);

function findProblems(policy: ProposedPolicy, settings: FrontendSettings, running = settings) {
  const problems = frontends.flatMap(
    (frontend) => frontend.validatePolicy?.(policy, settings, running) ?? [],
  );
  return running.reusePort ? [...problems, ...reusePortProblems(policy)] : problems;
}

/** Returns the demands of all frontends on policies and keys. */
export function createPolicyRules(settings: FrontendSettings, running = settings): PolicyRules {
  const forms = frontends.flatMap((frontend) => frontend.keyForms?.(settings) ?? []);
  return {
    validate(policy) {
      const [problem] = findProblems(policy, settings, running);
      if (problem !== undefined) throw invalid(problem);
    },
    keyForms: Map.groupBy(forms, ({ policy }) => policy),
  };
}

/** Applies those demands to the policies of the file. */
const policiesFitFrontends: Feature<FrontendSettings> = {
  check(settings, loading) {
    const { keyForms } = createPolicyRules(settings);
    for (const [name, options] of Object.entries(settings.policies)) {
      const policy = { name, options, coordination: coordinationOf(settings, options) };
      const problems = findProblems(policy, settings);
      for (const problem of problems)
        if (loading.isSet(problem.path)) loading.report(problem.path, problem);
      // The rules of `envoy.files` have no place in this file.
      const imported = problems.find(({ path }) => !loading.isSet(path));
      if (imported) loading.report(["policies", name], imported);
      for (const [index, { key }] of (options.overrides ?? []).entries()) {
        const misfit = findMisfit(keyForms.get(name), key, true);
        if (misfit)
          loading.unused.push(`${loading.nameOverride(name, index)} has no effect on ${misfit}`);
      }
    }
  },
};

export const FRONTEND_FEATURES: readonly Feature<FrontendSettings>[] = [
  ...frontends,
  reusePortFeature,
  policiesFitFrontends,
];
