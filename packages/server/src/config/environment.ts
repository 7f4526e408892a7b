// Environment variables, which override the file. The environment is a parameter: only the command line reads
// `process.env`.

import { describeProblem, nearest } from "tidegate/internal/options";
import { notesOf, parse, readWholeNumber } from "tidegate-schema";
import type { Setting } from "./settings.ts";

/** Environment variables by name, as in `process.env`. */
export type Environment = Readonly<Record<string, string | undefined>>;

const PREFIX = "TIDEGATE_";

/** The variable that names the configuration file. */
export const CONFIG_VARIABLE = "TIDEGATE_CONFIG";

/** Returns the value of a variable, or the messages of its problems. */
export function readVariable({ variable, schema }: Setting, text: string) {
  const { value, problems } = parse(schema, toFileValue(text, notesOf(schema).type));
  const remedy = kubernetesRemedy(variable, text);
  const messages = problems.map((problem) =>
    describeProblem({
      ...problem,
      path: [variable, ...problem.path],
      remedy: remedy ?? problem.remedy,
    }),
  );
  return { value, messages };
}

/** Converts a string to the type that a file has. An invalid one stays, so that the error message can show it. */
function toFileValue(text: string, type: unknown): unknown {
  if (type === "integer") return readWholeNumber(text) ?? text;
  if (type === "boolean" && /^(true|false)$/.test(text)) return text === "true";
  return type === "array" ? text.split(/\s*,\s*/).filter((item) => item !== "") : text;
}

/** Kubernetes sets TIDEGATE_HTTP_PORT and the like for a Service with such a name. */
function kubernetesRemedy(variable: string, text: string): string | undefined {
  if (!variable.endsWith("_PORT") || !/^(tcp|udp|sctp):\/\//.test(text)) return undefined;
  const service = variable.slice(0, -"_PORT".length).toLowerCase().replaceAll("_", "-");
  return (
    `Kubernetes sets this value for a Service named "${service}": ` +
    `set ${variable} in the container yourself, set enableServiceLinks: false in the pod, or rename the Service`
  );
}

/** NAME=VALUE of other variables with the prefix: Kubernetes sets them for a Service named "tidegate". */
const KUBERNETES_VARIABLE = /^\w+(_SERVICE_(HOST|PORT)|_PORT_\d|_PORT=(tcp|udp|sctp):)/;
/** The variables of clients and commands, and those that `tokenVariable` may name. */
const CLIENT_VARIABLE = /TOKEN|^TIDEGATE_(URL|ADMIN_URL|CA|CERT|KEY)$/;

/** Returns warnings about variables with the prefix TIDEGATE_ that are not among `variables`. */
export function findUnknownVariables(
  environment: Environment,
  variables: readonly string[],
): string[] {
  const warnings: string[] = [];
  for (const [name, text] of Object.entries(environment)) {
    if (!text || !name.toUpperCase().startsWith(PREFIX) || variables.includes(name)) continue;

    const meant = findIntendedName(name, variables);
    const hasOtherUse = KUBERNETES_VARIABLE.test(`${name}=${text}`) || CLIENT_VARIABLE.test(name);
    if (meant === undefined && hasOtherUse) continue;

    const remedy = meant ? `did you mean ${meant}?` : "docs/configuration.md lists them all";
    warnings.push(`${name} is not a Tidegate variable; ${remedy}`);
  }
  return warnings;
}

/** Compares the names without their prefix. It allows one typo for every three characters, and two at most. */
function findIntendedName(name: string, variables: readonly string[]): string | undefined {
  const suffix = name.slice(PREFIX.length);
  const knownSuffixes = variables.map((variable) => variable.slice(PREFIX.length));
  const maxTypos = Math.min(2, Math.floor(suffix.length / 3));
  const match = nearest(suffix, knownSuffixes, maxTypos);
  return match ? PREFIX + match : undefined;
}
