// Reads settings from environment variables, which override the file. The environment is a parameter: only the command
// line reads `process.env`.

import { nearest } from "tidegate/validation";
import type { Problem } from "./problem.ts";
import { type ReadSettings, SETTING_NAMES, SETTINGS, type SettingName } from "./settings.ts";
import { attempt } from "./validators.ts";

/** Environment variables by name, as in `process.env`. */
export type Environment = Readonly<Record<string, string | undefined>>;

const PREFIX = "TIDEGATE_";

/** The variable that names the configuration file. */
export const CONFIG_VARIABLE = "TIDEGATE_CONFIG";

/** The variable with a token that has all rights. */
export const ADMIN_TOKEN_VARIABLE = "TIDEGATE_ADMIN_TOKEN";

/** All variables. */
export const VARIABLES: readonly string[] = [
  CONFIG_VARIABLE,
  ADMIN_TOKEN_VARIABLE,
  ...SETTING_NAMES.map((name) => SETTINGS[name].variable),
];

/** Reads the settings. An empty variable counts as not set, because compose files create such variables. */
export function readEnvironment(environment: Environment): ReadSettings {
  const problems: Problem[] = [];
  const wrong = new Set<SettingName>();
  const settings = SETTING_NAMES.flatMap((name) => {
    const { variable, check, fromText } = SETTINGS[name];
    const text = environment[variable]?.trim() ?? "";
    if (text === "") return [];
    const refuse = (message: string) => {
      problems.push({ message: message + kubernetesHint(variable, text) });
      wrong.add(name);
    };
    const value = attempt<unknown>(() => check(variable, fromText(text)), refuse);
    return value === undefined ? [] : [[name, { value, variable }] as const];
  });
  return { settings: Object.fromEntries(settings), wrong, problems };
}

/** Kubernetes sets TIDEGATE_HTTP_PORT and the like for a Service with such a name. */
function kubernetesHint(variable: string, text: string): string {
  if (!variable.endsWith("_PORT") || !/^(tcp|udp|sctp):\/\//.test(text)) return "";
  const service = variable.slice(0, -"_PORT".length).toLowerCase().replaceAll("_", "-");
  return (
    `; Kubernetes sets this value for a Service named "${service}": ` +
    `set ${variable} in the container yourself, set enableServiceLinks: false in the pod, or rename the Service`
  );
}

/** NAME=VALUE of other variables with the prefix: Kubernetes sets them for a Service named "tidegate". */
const OF_KUBERNETES = /^\w+(_SERVICE_(HOST|PORT)|_PORT_\d|_PORT=(tcp|udp|sctp):)/;
/** The variables of clients and commands, and those that `tokenVariable` may name. */
const OF_CLIENTS = /TOKEN|^TIDEGATE_(URL|ADMIN_URL|CA|CERT|KEY)$/;

/** Returns warnings about unknown variables with the prefix TIDEGATE_. */
export function findSlips(environment: Environment): string[] {
  const known = VARIABLES.map((variable) => variable.slice(PREFIX.length));
  return Object.entries(environment).flatMap(([name, text]) => {
    const isForeign = !name.toUpperCase().startsWith(PREFIX) || VARIABLES.includes(name);
    if (isForeign || text === undefined || text === "") return [];
    const rest = name.slice(PREFIX.length);
    const meant = nearest(rest, known, Math.min(2, Math.floor(rest.length / 3)));
    if (meant === undefined && (OF_KUBERNETES.test(`${name}=${text}`) || OF_CLIENTS.test(name)))
      return [];
    const remedy = meant
      ? `did you mean ${PREFIX}${meant}?`
      : "docs/configuration.md lists them all";
    return [`${name} is not a variable of Tidegate; ${remedy}`];
  });
}
