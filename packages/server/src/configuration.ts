// The configuration of a service. Each feature declares and checks its own settings. This file joins them into one
// schema, and loads it from the file and the environment.

import { concurrency, fixedWindow, TidegateError, tokenBucket } from "tidegate";
import {
  duration,
  type FileProblem,
  LIMIT_EXAMPLE,
  type OutputOf,
  optional,
  section,
  sortProblems,
} from "tidegate-schema";
import { YamlFile } from "tidegate-schema/yaml";
import { accessFeature } from "./access/access-settings.ts";
import { ADMIN_TOKEN_VARIABLE } from "./access/environment-tokens.ts";
import { tlsFeature } from "./access/tls-settings.ts";
import { merge } from "./base/merge.ts";
import { requireDistinctPorts } from "./config/distinct-ports.ts";
import { CONFIG_VARIABLE, findUnknownVariables } from "./config/environment.ts";
import { type FoundFile, findFile, type LoadOptions, MAX_FILE_BYTES } from "./config/find-file.ts";
import { type Feature, Loading, type Sources } from "./config/loading.ts";
import { listSettings } from "./config/settings.ts";
import { FRONTEND_FEATURES, frontendSchema } from "./frontends/frontends.ts";
import { listenSchema } from "./net/listen-settings.ts";
import { dataSchema } from "./node/data-settings.ts";
import { historyFeature } from "./node/history/history-settings.ts";
import { peersFeature } from "./node/peers/peers-settings.ts";
import { policyFeature } from "./node/policy-settings.ts";
import { storeFeature } from "./node/store/store-settings.ts";
import { telemetrySchema, tracingFeature } from "./telemetry/telemetry-settings.ts";

/** The most warnings about settings without effect that a load lists. */
const MAX_UNUSED = 20;

const timeout = optional(duration({ range: "from 1ms to 1h", maxMs: 3_600_000 }), {
  default: "10s",
  description: "how long the service waits for calls in flight when it stops, `1ms` to `1h`",
});

const delay = optional(duration({ range: "from 1ms to 1h", maxMs: 3_600_000 }), {
  description:
    "how long the service still accepts calls when it stops, so that proxies can drop it first; `1ms` to `1h`",
  otherwise: "none; `5s` in `tidegate ratelimit`",
});

/** The schema of tidegate.yaml. `npm run generate` writes its JSON Schema and its tables. */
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
    drain: optional(section({ delay, timeout }, "{ timeout: 10s }"), { default: {} }),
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

/** The frontends are first, because Envoy's files add policies. */
const FEATURES: readonly Feature<Configuration>[] = [
  ...FRONTEND_FEATURES,
  storeFeature,
  policyFeature,
  peersFeature,
  accessFeature,
  tlsFeature,
  historyFeature,
  tracingFeature,
  requireDistinctPorts(SETTINGS),
];

/** The policies of a service without a file. tidegate.example.yaml explains them; a test compares the two. */
export const EXAMPLE_POLICIES: Configuration["policies"] = {
  api: {
    limits: [
      tokenBucket({ capacity: 100, refill: "10/s", name: "burst" }),
      fixedWindow({ limit: 1_000, window: "1m", name: "minute" }),
    ],
  },
  login: { limits: [tokenBucket({ capacity: 5, refill: "5/1m" })] },
  jobs: { limits: [concurrency({ limit: 3, ttl: "30s" })] },
};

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
 * Reads the file and the variables, without the checks across settings. `load.settings` has their valid part.
 * @param replacements replace top-level keys of the file.
 */
export function readSettings(options: LoadOptions, replacements?: object) {
  const found = findFile(options);
  const { data: written, file } = readData(found, options);
  const data = replacements ? { ...(written as object), ...replacements } : written;
  return { found, load: new Loading(configurationSchema, { ...options, data, file }) };
}

/** A file that cannot be read or parsed has its problems already, and yields no data. */
function readData(found: FoundFile, options: LoadOptions): Pick<Sources, "data" | "file"> {
  if (found.state === "absent") return { data: dataWithoutFile(options) };
  if (found.state === "unreadable") return { data: undefined };

  const file = parseFile(found.name, found.bytes);
  return { file, data: file.data ? merge(file.data, options.translated) : file.data };
}

function parseFile(name: string, bytes: Buffer): YamlFile {
  return new YamlFile(name, bytes, {
    requiredContent: "`policies`, as in docs/configuration.md",
    maxBytes: MAX_FILE_BYTES,
    // A file without aliases has at most one value for every two bytes.
    maxValues: Math.max(1_000_000, Math.ceil(bytes.length / 2)),
    isLenient: isInEnvoyDomain,
  });
}

/** The entries of `envoy.domains` are in Envoy's own format, so our stricter rules for YAML do not apply there. */
function isInEnvoyDomain(path: readonly unknown[]): boolean {
  return path.length > 2 && path[0] === "envoy" && path[1] === "domains";
}

/** Returns the settings of `tidegate ratelimit`, or else the examples. Applications bring their own policies. */
function dataWithoutFile({ translated, environment }: LoadOptions): object {
  const showsApplications = environment.TIDEGATE_APPLICATIONS?.trim() === "true";
  return translated ?? { policies: showsApplications ? {} : EXAMPLE_POLICIES };
}

/** Loads and checks a configuration. All problems are returned together; none is thrown. */
export async function loadConfiguration(options: LoadOptions): Promise<LoadedConfiguration> {
  const { found, load } = readSettings(options);
  await load.run(FEATURES);

  const warnings = findUnknownVariables(options.environment, VARIABLES);
  if (found.state === "absent") warnings.push(...found.warnings);

  const readProblems = found.state === "unreadable" ? [found.problem] : [];
  const problems = sortProblems([...readProblems, ...load.problems]);
  const versions = [found.version, ...load.watched];
  if (problems.length > 0) return { problems, warnings, versions };

  const unused = load.unused.slice(0, MAX_UNUSED);
  const unlisted = load.unused.length - unused.length;
  if (unlisted > 0) unused.push(`${unlisted} more settings have no effect`);

  return {
    configuration: load.settings,
    file: found.state === "read" ? found.name : undefined,
    variables: [...load.variables.values()],
    warnings: [...warnings, ...load.warnings, ...unused],
    versions,
  };
}

/**
 * Creates a configuration for `startService` from an object with the keys of tidegate.yaml. It reads no environment
 * variables. File names are relative to the working directory.
 * @throws TidegateError INVALID_OPTION with a line for each problem.
 */
export async function createConfiguration(settings: object): Promise<Configuration> {
  const load = new Loading(configurationSchema, {
    data: settings,
    environment: {},
    directory: ".",
  });
  await load.run(FEATURES);
  if (load.problems.length === 0) return load.settings;
  throw new TidegateError(
    "INVALID_OPTION",
    load.problems.map((problem) => problem.message).join("\n"),
  );
}
