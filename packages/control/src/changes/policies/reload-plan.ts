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
  /** A build for each name. It is the current one if the policy can stay, so that it keeps its credit and its cache. */
  readonly builds: PolicyBuild[];
  /** The policies that the new file adds, edits or removes. */
  readonly changed: string[];
}

/** @throws TidegateError INVALID_OPTION if the file does not fit the running service. */
export function* planReload(context: BuildContext, reload: Reload): Steps<ReloadPlan> {
  const { policies, rules, current, defaultPolicy, defaultCoordination } = reload;
  if (defaultPolicy !== undefined && !Object.hasOwn(policies, defaultPolicy)) {
    const expected = `a set that still includes the defaultPolicy "${defaultPolicy}" (removing it needs a restart)`;
    throw optionError("policies", expected, Object.keys(policies));
  }

  const plan: ReloadPlan = { builds: [], changed: [] };
  const names = new Set([...Object.keys(policies), ...current.keys(), ...context.log.policies()]);
  for (const name of names) {
    const old = current.get(name);
    const options = Object.hasOwn(policies, name) ? policies[name] : undefined;
    const { file, isChanged } = yield* compareWithOld(name, options, old?.file);
    if (isChanged) plan.changed.push(name);

    // A frontend may need the policy that the file drops.
    if (isChanged && file === undefined) {
      rules.validate({ name, options: undefined, coordination: defaultCoordination });
    }

    if (!isChanged && old?.policy !== undefined && (yield* old.canStayUnder(rules))) {
      plan.builds.push(old);
    } else {
      plan.builds.push(
        yield* buildPolicy(context, { name, file, rules }, { isNewFile: isChanged }),
      );
    }
    yield;
  }
  return plan;
}

/** Indexes the new options of a policy. One that an application has published stays, unless the file replaces it. */
function* compareWithOld(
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
