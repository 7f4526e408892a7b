// Prepares a reload of the configuration file. It does everything that can fail, and puts nothing in force, so an
// invalid file changes nothing.
//
// A policy's build is the result of applying the run-time changes to its definition. Each policy has one of two fates:
// - The file adds, edits or removes it: it is built anew.
// - Its definition is the same: it keeps its build, unless that does not fit the new rules.
// A policy that an application has published from its code counts as the same, unless the file now defines it.
//
// The functions are generators, so that a large file does not block the event loop.

import type { CoordinationName, PolicyOptions } from "tidegate";
import { optionError } from "tidegate/internal/options";
import type { Steps } from "../../base/slices.ts";
import { type FilePolicy, indexPolicy } from "../file-policies.ts";
import type { PolicyRules } from "../policy-rules.ts";
import { type BuildContext, buildPolicy, type PolicyBuild } from "./policy-build.ts";

interface Reload {
  /** The policies of the new file. */
  readonly policies: Readonly<Record<string, PolicyOptions>>;
  /** What the frontends of the new file require of the policies, such as that one exists. */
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

interface PolicyVersions {
  readonly name: string;
  /** As in the new file. */
  readonly options: PolicyOptions | undefined;
  readonly old: FilePolicy | undefined;
}

/** @throws TidegateError INVALID_OPTION if the file does not fit the running service. */
export function* planReload(context: BuildContext, reload: Reload): Steps<ReloadPlan> {
  const { policies, current, defaultPolicy } = reload;
  if (defaultPolicy !== undefined && !Object.hasOwn(policies, defaultPolicy)) {
    const expected = `a set that still includes the defaultPolicy "${defaultPolicy}" (removing it needs a restart)`;
    throw optionError("policies", expected, Object.keys(policies));
  }

  const plan: ReloadPlan = { builds: [], changed: [] };
  const names = new Set([...Object.keys(policies), ...current.keys(), ...context.log.policies()]);
  for (const name of names) {
    const { build, isChanged } = yield* planPolicy(context, reload, name);
    plan.builds.push(build);
    if (isChanged) plan.changed.push(name);
    yield;
  }
  return plan;
}

function* planPolicy(
  context: BuildContext,
  reload: Reload,
  name: string,
): Steps<{ build: PolicyBuild; isChanged: boolean }> {
  const { policies, rules, current } = reload;
  const oldBuild = current.get(name);
  const options = Object.hasOwn(policies, name) ? policies[name] : undefined;
  const { definition, isChanged } = yield* indexAndCompare(
    { name, options, old: oldBuild?.file },
    rules,
  );

  if (!isChanged && oldBuild?.policy !== undefined) {
    const canStay = yield* oldBuild.canStayUnder(rules);
    if (canStay) return { build: oldBuild, isChanged };
  }

  const isRemoved = isChanged && definition === undefined;
  if (isRemoved) checkRemoval(name, reload);

  const build = yield* buildPolicy(
    context,
    { name, file: definition, rules },
    { isNewFile: isChanged },
  );
  return { build, isChanged };
}

/** Throws if a frontend needs the policy. To the rules, a policy without options is one that is being removed. */
function checkRemoval(name: string, { rules, defaultCoordination }: Reload): void {
  rules.validate({ name, options: undefined, coordination: defaultCoordination });
}

/** Returns the definition of a policy after the reload, or undefined if it has none, and whether that is a change. */
function* indexAndCompare(
  { name, options, old }: PolicyVersions,
  { hashers }: PolicyRules,
): Steps<{ definition: FilePolicy | undefined; isChanged: boolean }> {
  const wasPublished = old?.published !== undefined;
  if (options === undefined) {
    if (wasPublished) return { definition: old, isChanged: false };
    return { definition: undefined, isChanged: old !== undefined };
  }

  const definition = yield* indexPolicy(name, options, hashers?.get(name));
  const isChanged = wasPublished || definition.digest !== old?.digest;
  return { definition, isChanged };
}
