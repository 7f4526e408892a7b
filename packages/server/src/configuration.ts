// The configuration of a service. Each feature declares and checks its own settings. This file joins them into one
// schema, and loads it from the file and the environment.

import { TidegateError } from "tidegate";
import {
  type FileProblem,
  LIMIT_EXAMPLE,
  type OutputOf,
  section,
  sortProblems,
} from "tidegate-schema";
import { accessFeature } from "./access/access-settings.ts";
import { ADMIN_TOKEN_VARIABLE } from "./access/environment-tokens.ts";
import { tlsFeature } from "./access/tls-settings.ts";
import { requireDistinctPorts } from "./config/distinct-ports.ts";
import { drainSchema } from "./config/drain-settings.ts";
import { CONFIG_VARIABLE, findUnknownVariables } from "./config/environment.ts";
import { findFile, type LoadOptions } from "./config/find-file.ts";
import { type Feature, Loading } from "./config/loading.ts";
import { readData } from "./config/read-data.ts";
import { listSettings } from "./config/settings.ts";
import { FRONTEND_FEATURES, frontendSchema } from "./frontends/frontends.ts";
import { listenSchema } from "./net/listen-settings.ts";
import { dataSchema } from "./node/data-settings.ts";
import { historyFeature } from "./node/history/history-settings.ts";
import { peersFeature } from "./node/peers/peers-settings.ts";
import { policyFeature } from "./node/policy-settings.ts";
import { storeFeature } from "./node/store/store-settings.ts";
import { webhookFeature } from "./node/webhook/webhook-settings.ts";
import { telemetrySchema, tracingFeature } from "./telemetry/telemetry-settings.ts";

/** The most warnings about settings without effect that a load lists. */
const MAX_UNUSED = 20;

/** The schema of tidegate.yaml. `npm run generate` writes its JSON Schema, and its tables in this order. */
export const configurationSchema = section(
  {
    ...policyFeature.schema,
    ...storeFeature.schema,
    ...listenSchema,
    ...peersFeature.schema,
    ...frontendSchema,
    ...accessFeature.schema,
    ...tlsFeature.schema,
    ...telemetrySchema,
    ...webhookFeature.schema,
    ...drainSchema,
    ...dataSchema,
    ...historyFeature.schema,
  },
  `{ policies: { api: { limits: [${LIMIT_EXAMPLE}] } } }`,
);

/**
 * The configuration of a service. It has the keys of tidegate.yaml, with their defaults filled in. Outside `policies`,
 * durations are in milliseconds and sizes in bytes.
 */
export type Configuration = OutputOf<typeof configurationSchema>;

/** The settings that have a single value, such as `redis.prefix`. Each has an environment variable. */
export const SETTINGS = listSettings(configurationSchema);

/** All environment variables. */
export const VARIABLES = [
  CONFIG_VARIABLE,
  ADMIN_TOKEN_VARIABLE,
  ...SETTINGS.map((setting) => setting.variable),
];

/**
 * The features that complete or check their settings, in the order in which they run. One that has nothing but a schema
 * needs no entry. The frontends are first, because Envoy's files add policies.
 */
const FEATURES: readonly Feature<Configuration>[] = [
  ...FRONTEND_FEATURES,
  storeFeature,
  policyFeature,
  peersFeature,
  accessFeature,
  tlsFeature,
  historyFeature,
  tracingFeature,
  webhookFeature,
  requireDistinctPorts(SETTINGS),
];

/** A valid configuration, or all its problems. */
export type LoadedConfiguration = {
  /** Sentences about settings that are valid but look like mistakes. */
  readonly warnings: readonly string[];
  /** The file, and the other files and folders with limits that it names: each full path with its version. */
  readonly versions: readonly (readonly [string, string])[];
} & (
  | {
      readonly configuration: Configuration;
      /** The name of the file as the user gave it; undefined if there is no file. */
      readonly file: string | undefined;
      /** Names of the environment variables that set something. */
      readonly variables: readonly string[];
    }
  | { readonly problems: readonly FileProblem[] }
);

/**
 * Reads the file and the variables, without the checks across settings. `loading.settings` has their valid part.
 * @param replacements replace top-level keys of the file.
 */
export function readSettings(options: LoadOptions, replacements?: object) {
  const found = findFile(options);
  const { data: written, file } = readData(found, options);
  const data = replacements ? { ...(written as object), ...replacements } : written;
  const sources = { ...options, data, file, isBuiltIn: found.state === "absent" };
  return { found, loading: new Loading(configurationSchema, sources) };
}

/** Loads and checks a configuration. All problems are returned together; none is thrown. */
export async function loadConfiguration(options: LoadOptions): Promise<LoadedConfiguration> {
  const { found, loading } = readSettings(options);
  await loading.run(FEATURES);

  const warnings = findUnknownVariables(options.environment, VARIABLES);
  if (found.state === "absent") warnings.push(...found.warnings);

  const readProblems = found.state === "unreadable" ? [found.problem] : [];
  const problems = sortProblems([...readProblems, ...loading.problems]);
  const versions = [found.version, ...loading.watched];
  if (problems.length > 0) return { problems, warnings, versions };

  const unused = loading.unused.slice(0, MAX_UNUSED);
  const unlisted = loading.unused.length - unused.length;
  if (unlisted > 0) unused.push(`${unlisted} more settings have no effect`);

  return {
    configuration: loading.settings,
    file: found.state === "read" ? found.name : undefined,
    variables: [...loading.variables.values()],
    warnings: [...warnings, ...loading.warnings, ...unused],
    versions,
  };
}

/**
 * Creates a configuration for `startService` from an object with the keys of tidegate.yaml. It reads no environment
 * variables. File names are relative to the working directory.
 * @throws TidegateError INVALID_OPTION with a line for each problem.
 */
export async function createConfiguration(settings: object): Promise<Configuration> {
  const loading = new Loading(configurationSchema, {
    data: settings,
    environment: {},
    directory: ".",
  });
  await loading.run(FEATURES);
  if (loading.problems.length === 0) return loading.settings;
  throw new TidegateError(
    "INVALID_OPTION",
    loading.problems.map((problem) => problem.message).join("\n"),
  );
}
