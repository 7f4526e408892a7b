// Checks the settings of file and environment together: ports that clash, or options that the coordination does not
// accept.

import type { CoordinationName, PolicyOptions } from "tidegate";
import { compilePolicy, didYouMean, OptionReader, show } from "tidegate/validation";
import { suitsThrottle, THROTTLE_POLICY } from "../doors/resp/resp-door.ts";
import type { Place, Problem } from "./problem.ts";
import { from, SETTING_NAMES, SETTINGS, type SettingName, type Settings } from "./settings.ts";
import { isOfPeers, validatePeers } from "./validate-peers.ts";
import { validateRedis } from "./validate-redis.ts";

const PORTS = ["httpPort", "grpcPort", "adminPort", "peersPort", "respPort"] as const;

/** Most policies to list in an error message. */
const MAX_NAMES = 12;

/** The input of validateTogether(), with default ports filled in. */
export interface Together {
  readonly settings: Settings;
  /** 0 stands for any free port, or for none. */
  readonly ports: Readonly<Record<(typeof PORTS)[number], number>>;
  readonly policies: ReadonlyMap<string, PolicyOptions>;
  /** Returns the place of an option of a policy, such as "policies.api.limits". */
  readonly placeOf: (path: string) => Place | undefined;
  /** Names of all policies in the file, including invalid ones. */
  readonly policyNames: readonly string[];
  /** Settings with an invalid value. They are missing above. */
  readonly wrong: ReadonlySet<SettingName>;
  /** Whether no problem was found before. Only then does `policies` contain all policies. */
  readonly complete: boolean;
}

/** Returns the problems. */
export function validateTogether(together: Together): Problem[] {
  return [
    ...validatePorts(together),
    ...validateCoordinations(together),
    ...validatePolicies(together),
    ...validatePeers({ ...together, gossiping: findGossip(together) }),
    ...validateRedis(together.settings, together.wrong),
    ...validateExpectedNodes(together),
    ...validatePolicyExists("defaultPolicy", together),
    ...validatePolicyExists("throttlePolicy", together),
    ...validateThrottlePolicy(together),
  ];
}

function validatePorts({ settings, ports, wrong }: Together): Problem[] {
  return PORTS.flatMap((name, index) => {
    const port = ports[name];
    const clash = PORTS.slice(0, index).find((other) => ports[other] === port && !wrong.has(other));
    if (port === 0 || wrong.has(name) || clash === undefined) return [];
    const blamed = settings[name] ?? settings[clash];
    const paths = `${SETTINGS[name].path} must differ from ${SETTINGS[clash].path}`;
    const message = `${paths}, got ${port} for both${from(blamed)}`;
    return [{ message, place: blamed?.place }];
  });
}

function validateCoordinations(together: Together): Problem[] {
  const { settings, policies, wrong, complete } = together;
  const { store } = settings;
  if (wrong.has("store")) return [];
  if (!isShared(settings)) return validateMemory(together);
  const own = [...policies.values()].map((policy) => coordinationOf(settings, policy));
  if (!complete || own.some((name) => name === "central" || name === "hybrid")) return [];
  const message =
    "store must be memory if every policy has coordination local or gossip, " +
    `got ${show(store!.value)}${from(store)}: no policy would use it; ` +
    "set coordination to central or hybrid, or leave the store out";
  return [{ message, place: store!.place }];
}

function isShared({ store }: Settings): boolean {
  return store !== undefined && store.value !== "memory";
}

/** Returns the place where the first policy chooses gossip; undefined if no policy does. */
export function findGossip({
  settings,
  policies,
  placeOf,
}: Pick<Together, "settings" | "policies" | "placeOf">):
  | { readonly place: Place | undefined }
  | undefined {
  const found = [...policies].find(([, one]) => coordinationOf(settings, one) === "gossip");
  if (found === undefined) return undefined;
  const [name, { coordination }] = found;
  const own = coordination === undefined ? undefined : placeOf(`policies.${name}.coordination`);
  return { place: own ?? settings.coordination?.place };
}

function coordinationOf(settings: Settings, options: PolicyOptions): CoordinationName {
  const standard = settings.coordination?.value ?? (isShared(settings) ? "central" : "local");
  return options.coordination ?? standard;
}

function validateMemory({ settings, policies, placeOf }: Together): Problem[] {
  const { store, coordination } = settings;
  const refuse = (path: string, value: CoordinationName, by: string, place: Place | undefined) => {
    const message =
      `${path} must be local or gossip with the store in memory${from(store)}, got "${value}"${by}; ` +
      `${value} needs a store that nodes share, such as store: redis://127.0.0.1:6379`;
    problems.push({ message, place });
  };
  const problems: Problem[] = [];
  const isFree = (name: CoordinationName) => name === "local" || name === "gossip";
  if (coordination !== undefined && !isFree(coordination.value)) {
    refuse("coordination", coordination.value, from(coordination), coordination.place);
  }
  for (const [name, { coordination: own = "local" }] of policies) {
    const path = `policies.${name}.coordination`;
    if (!isFree(own)) refuse(path, own, "", placeOf(path));
  }
  return problems;
}

/** Checks each policy with the code of a limiter: some options and limits are only for some coordinations. */
function validatePolicies({ settings, policies, wrong, placeOf }: Together): Problem[] {
  if (wrong.has("store") || wrong.has("coordination") || wrong.has("region")) return [];
  const region = settings.region?.value ?? "";
  const reader = new OptionReader();
  for (const [name, options] of policies) {
    const coordination = coordinationOf(settings, options);
    const needsStore = coordination === "central" || coordination === "hybrid";
    // validateMemory() has reported this already.
    if (needsStore && !isShared(settings)) continue;
    const create = (one: object) =>
      compilePolicy(name, one as PolicyOptions, { coordination, region });
    const path = `policies.${name}`;
    reader.create(create, { ...options }, { inner: path, outer: path });
  }
  return reader.problems.map(({ field, message }) => ({ message, place: placeOf(field) }));
}

/**
 * Returns the settings from environment variables that have no effect. Unlike in a file, they are no mistake: several
 * services may have the same environment.
 */
export function findUnusedVariables(settings: Settings, isGossiping: boolean): SettingName[] {
  return SETTING_NAMES.filter((name) => {
    if (settings[name]?.variable === undefined) return false;
    return isOfPeers(name) ? !isGossiping : name === "expectedNodes" && !isShared(settings);
  });
}

/** Rejects expectedNodes without a shared store: each node then has the whole limit. */
function validateExpectedNodes({ settings, wrong }: Together): Problem[] {
  const { store, expectedNodes } = settings;
  if (expectedNodes === undefined || isShared(settings) || wrong.has("store")) return [];
  const message =
    `expectedNodes must be left out with the store in memory${from(store)}, got ${expectedNodes.value}; ` +
    "nodes share their limits in a store such as store: redis://127.0.0.1:6379";
  return [{ message, place: expectedNodes.place }];
}

function validateThrottlePolicy({ settings, policies, wrong }: Together): Problem[] {
  const { throttlePolicy: setting, respPort } = settings;
  const policy = setting && policies.get(setting.value);
  if (setting === undefined || policy === undefined) return [];
  const refuse = (rule: string) => [
    { message: `resp.throttlePolicy${from(setting)} ${rule}`, place: setting.place },
  ];
  if (respPort === undefined && !wrong.has("respPort"))
    return refuse("needs resp.port, such as 8084");
  if (suitsThrottle(policy, coordinationOf(settings, policy))) return [];
  return refuse(`must be ${THROTTLE_POLICY}, got ${show(setting.value)}`);
}

function validatePolicyExists(
  name: "defaultPolicy" | "throttlePolicy",
  { settings, policyNames }: Together,
): Problem[] {
  const setting = settings[name];
  // A file without policies is reported already.
  if (setting === undefined || policyNames.length === 0) return [];
  const { value, place } = setting;
  if (policyNames.includes(value)) return [];
  const remedy = didYouMean(value, policyNames);
  const meant = remedy ? `; ${remedy}` : "";
  const right =
    meant === "" && policyNames.length <= MAX_NAMES
      ? `; there are ${policyNames.join(", ")}`
      : meant;
  const message = `${SETTINGS[name].path} must be the name of a policy, got ${show(value)}${from(setting)}${right}`;
  return [{ message, place }];
}
