// Prepares a reload of the configuration file. It does everything that can fail, and puts nothing in force, so an
// invalid file changes nothing.

import type { CoordinationName, PolicyOptions } from "tidegate";
import { optionError } from "tidegate/internal/options";
import type { Steps } from "../../base/slices.ts";
import { type FilePolicy, indexPolicy } from "../file-policies.ts";
import type { PolicyRules } from "../policy-rules.ts";
import { type BuildContext, buildPolicy, type PolicyBuild } from "./policy-build.ts";

interface Reload {
  /** The policies of the new file, and the demands of its frontends. */
  readonly policies: Readonly<Record<string, PolicyOptions>>;
  readonly rules: PolicyRules;
  /** The builds in force. */
  readonly current: ReadonlyMap<string, PolicyBuild>;
  readonly defaultPolicy: string | undefined;
  readonly defaultCoordination: CoordinationName;
}

interface ReloadPlan {
  /** A build for each name. An unchanged policy keeps its build, and so what the limiter has cached for it. */
  readonly builds: PolicyBuild[];
  /** The policies that the new file adds, edits or removes. */
  readonly changed: string[];
}

/** @throws TidegateError INVALID_OPTION if the file does not fit the running service. */
export function* planReload(context: BuildContext, reload: Reload): Steps<ReloadPlan> {
  const { policies, rules, current, defaultPolicy } = reload;
  if (defaultPolicy !== undefined && !Object.hasOwn(policies, defaultPolicy)) {
    const expected = `a set that still includes the defaultPolicy "${defaultPolicy}" (removing it needs a restart)`;
    throw optionError("policies", expected, Object.keys(policies));
  }

  const plan: ReloadPlan = { builds: [], changed: [] };
  const names = new Set([...Object.keys(policies), ...current.keys(), ...context.log.policies()]);
  for (const name of names) {
    const old = current.get(name);
    const options = Object.hasOwn(policies, name) ? policies[name] : undefined;
    const { file, isChanged } = yield* indexAndCompare(name, options, old?.file);
    if (isChanged) plan.changed.push(name);

    const isRemoved = isChanged && file === undefined;
    if (isRemoved) checkRemoval(name, reload);

    const kept = isChanged ? undefined : yield* keepIfValid(old, rules);
    const build =
      kept ?? (yield* buildPolicy(context, { name, file, rules }, { isNewFile: isChanged }));
    plan.builds.push(build);
    yield;
  }
  return plan;
}

/** Throws if a frontend needs the policy. To the rules, a policy without options is one that is being removed. */
function checkRemoval(name: string, { rules, defaultCoordination }: Reload): void {
  rules.validate({ name, options: undefined, coordination: defaultCoordination });
}

/** Returns the build in force, if it has a policy that also fits the new rules. */
function* keepIfValid(
  old: PolicyBuild | undefined,
  rules: PolicyRules,
): Steps<PolicyBuild | undefined> {
  if (old?.policy === undefined) return undefined;
  const canStay = yield* old.canStayUnder(rules);
  return canStay ? old : undefined;
}

/** Indexes the new options of a policy. One that an application has published stays, unless the file replaces it. */
function* indexAndCompare(
  name: string,
  options: PolicyOptions | undefined,
  old: FilePolicy | undefined,
): Steps<{ file: FilePolicy | undefined; isChanged: boolean }> {
  const wasPublished = old?.published !== undefined;
  if (options === undefined) {
    if (wasPublished) return { file: old, isChanged: false };
    return { file: undefined, isChanged: old !== undefined };
  }

  const file = yield* indexPolicy(name, options);
  return { file, isChanged: wasPublished || file.digest !== old?.digest };
}
