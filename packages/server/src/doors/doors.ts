// The list of doors.

import { invalid } from "tidegate/validation";
import type { SectionOf } from "tidegate-schema";
import type { Feature } from "../config/loading.ts";
import { findMisfit, type PolicyRules, type ProposedPolicy } from "../node/control/policy-rules.ts";
import { coordinationOf } from "../node/store/store-settings.ts";
import { adminDoor } from "./admin/admin-door.ts";
import type { CommonSettings, Door } from "./door.ts";
import { envoyDoor } from "./envoy/envoy-door.ts";
import { gateDoor } from "./gate/gate-door.ts";
import { grpcDoor } from "./grpc/grpc-door.ts";
import { httpDoor } from "./http/http-door.ts";
import { respDoor } from "./resp/resp-door.ts";
import { reusePortFeature, reusePortProblems } from "./reuse-port.ts";

/** They open in this order: a door without a port stands before the door whose port it uses. */
export const DOORS = {
  envoy: envoyDoor,
  grpc: grpcDoor,
  gate: gateDoor,
  http: httpDoor,
  admin: adminDoor,
  resp: respDoor,
};

/** The intersection of the doors' schemas. */
type DoorSchema = {
  [Name in DoorName]: (schema: (typeof DOORS)[Name]["schema"]) => void;
}[DoorName] extends (schema: infer All) => void
  ? { [Key in keyof All]: All[Key] }
  : never;

type DoorSettings = SectionOf<DoorSchema> & CommonSettings;

export type DoorName = keyof typeof DOORS;

export const NAMED_DOORS = Object.entries(DOORS as object) as [DoorName, Door<DoorSchema>][];
const doors = NAMED_DOORS.map(([, door]) => door);

/** The keys of all doors in the file. */
export const doorSchema: DoorSchema = Object.assign({}, ...doors.map(({ schema }) => schema));

function problemsOf(policy: ProposedPolicy, settings: DoorSettings, running = settings) {
  const problems = doors.flatMap((door) => door.validatePolicy?.(policy, settings, running) ?? []);
  return running.reusePort ? [...problems, ...reusePortProblems(policy)] : problems;
}

/** Returns the demands of all doors on policies and keys. */
export function policyRulesOf(settings: DoorSettings, running = settings): PolicyRules {
  const forms = doors.flatMap((door) => door.keyForms?.(settings) ?? []);
  return {
    validate(policy) {
      const [problem] = problemsOf(policy, settings, running);
      if (problem !== undefined) throw invalid(problem);
    },
    keyForms: Map.groupBy(forms, ({ policy }) => policy),
  };
}

/** Applies those demands to the policies of the file. */
const policiesFitDoors: Feature<DoorSettings> = {
  check(settings, loading) {
    const { keyForms } = policyRulesOf(settings);
    for (const [name, options] of Object.entries(settings.policies)) {
      const policy = { name, options, coordination: coordinationOf(settings, options) };
      const problems = problemsOf(policy, settings);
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

export const DOOR_FEATURES: readonly Feature<DoorSettings>[] = [
  ...doors,
  reusePortFeature,
  policiesFitDoors,
];
