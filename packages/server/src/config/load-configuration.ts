// Loads the configuration of a service. Environment variables override the file, and the file overrides the defaults.
// All problems are returned together; none is thrown.

import { readFileSync, statSync } from "node:fs";
import { resolve } from "node:path";
import { show } from "tidegate/validation";
import type { Configuration } from "../configuration.ts";
import { findQuotaWarnings } from "../doors/envoy/quota/quota-rules.ts";
import { DEFAULT_SETTINGS, EXAMPLE_POLICIES } from "./default-configuration.ts";
import { CONFIG_VARIABLE, type Environment, findSlips, readEnvironment } from "./environment.ts";
import { findOddWindows } from "./odd-windows.ts";
import { type Problem, sortProblems, whyUnreadable } from "./problem.ts";
import type { FileSettings } from "./read-file.ts";
import { readSecurity } from "./read-security.ts";
import { readTls } from "./read-tls.ts";
import { SETTING_NAMES, SETTINGS, type SettingName, type Settings } from "./settings.ts";
import { DEFAULT_PEERS_PORT, findUnreachable, gossipOf, isOfPeers } from "./validate-peers.ts";
import { findUnusedRedis } from "./validate-redis.ts";
import { findGossip, findUnusedVariables, validateTogether } from "./validate-together.ts";
import { findWithoutEffect } from "./without-effect.ts";

/** The variable with the address of the pod, if the Kubernetes manifest sets it. */
const POD_VARIABLE = "POD_IP";

/** The file to read if none is named. */
export const DEFAULT_FILE = "tidegate.yaml";

/** The sources of a configuration. */
export interface LoadOptions {
  /** The file named on the command line. It overrides TIDEGATE_CONFIG, which overrides tidegate.yaml. */
  readonly file?: string | undefined;
  readonly environment: Environment;
  /** The directory for relative file names. */
  readonly directory: string;
}

/** A valid configuration, or all its problems. */
export type LoadedConfiguration = {
  /** Sentences about settings that are valid but look like mistakes. */
  readonly warnings: readonly string[];
  /** Full paths of the other files and folders with limits, which the file names. */
  readonly paths?: readonly string[];
} & (
  | {
      readonly configuration: Configuration;
      /** The name of the file as the user gave it; undefined if there is no file. */
      readonly file: string | undefined;
      /** Names of the environment variables that set something. */
      readonly variables: readonly string[];
    }
  | { readonly problems: readonly Problem[] }
);

/**
 * Returns the address of the HTTP port. Ignores problems with other settings: the file may have changed since the
 * service started.
 */
export async function loadHttpAddress(
  options: LoadOptions,
): Promise<{ readonly host: string; readonly port: number; readonly hasTls: boolean }> {
  const found = findFile(options);
  const file = "problem" in found ? undefined : await readFound(found, options);
  const settings = { ...file?.settings, ...readEnvironment(options.environment).settings };
  const { host, httpPort: port } = { ...DEFAULT_SETTINGS, ...valuesOf(settings) };
  return { host, port, hasTls: settings.ownTlsCert !== undefined };
}

/** Loads and validates a configuration. */
export async function loadConfiguration(options: LoadOptions): Promise<LoadedConfiguration> {
  const environment = readEnvironment(options.environment);
  const slips = findSlips(options.environment);
  const found = findFile(options);
  if ("problem" in found) {
    return { problems: [found.problem, ...environment.problems], warnings: slips };
  }
  const file = await readFound(found, options);
  const given = { ...file?.settings, ...environment.settings };
  const policies = file?.policies ?? new Map(Object.entries(EXAMPLE_POLICIES));
  const placeOf = file?.placeOf ?? (() => undefined);
  const isGossiping = findGossip({ settings: given, policies, placeOf }) !== undefined;
  const unused = findUnusedVariables(given, isGossiping);
  const settings: Settings = Object.fromEntries(
    Object.entries(given).filter(([name]) => !unused.includes(name as SettingName)),
  );
  const warnings = [...slips, ...found.warnings, ...findUnusedRedis(settings)];
  const others = file?.envoy && { paths: file.envoy.paths };
  const values = { ...DEFAULT_SETTINGS, ...valuesOf(settings) };
  const none = { tls: undefined, problems: [] };
  const peers = isGossiping ? readTls("peers", settings, options.directory) : none;
  const redis = values.store === "memory" ? none : readTls("redis", settings, options.directory);
  const security = readSecurity(file, settings, options);
  const problems = [file, environment, peers, redis, security].flatMap(
    (one) => one?.problems ?? [],
  );
  const wrong = SETTING_NAMES.filter((name) => {
    return environment.wrong.has(name) || (!environment.settings[name] && file?.wrong.has(name));
  });
  const peersPort = isGossiping ? (settings.peersPort?.value ?? DEFAULT_PEERS_PORT) : 0;
  const clashes = validateTogether({
    settings,
    ports: { respPort: 0, ...values, peersPort },
    policies,
    placeOf,
    policyNames: file?.names ?? [...policies.keys()],
    wrong: new Set(wrong),
    complete: problems.length === 0,
  });
  if (problems.length > 0 || clashes.length > 0) {
    return { problems: sortProblems([...problems, ...clashes]), warnings, ...others };
  }
  const podIp = options.environment[POD_VARIABLE]?.trim();
  const around = { host: values.host, tls: peers.tls, podIp };
  const gossip = isGossiping ? gossipOf(settings, around) : undefined;
  const configuration = {
    ...values,
    policies: Object.fromEntries(policies),
    ...security.values,
    ...(file?.gates && { gates: file.gates }),
    ...(file?.envoy && { envoy: file.envoy.configuration }),
    ...(redis.tls === undefined ? {} : { redisTls: redis.tls }),
    ...(gossip === undefined ? {} : { gossip }),
  };
  return {
    configuration,
    ...others,
    file: found.bytes === undefined ? undefined : found.name,
    variables: SETTING_NAMES.flatMap((name) => settings[name]?.variable ?? []),
    warnings: [
      ...warnings,
      ...unused.map(sayUnused),
      ...(file?.envoy?.warnings ?? []),
      ...findQuotaWarnings(configuration),
      ...findWithoutEffect(configuration),
      ...findOddWindows(policies),
      ...(gossip === undefined ? [] : findUnreachable(gossip)),
    ],
  };
}

function sayUnused(name: SettingName): string {
  const reason = isOfPeers(name) ? "no policy uses gossip" : "the store is in memory";
  return `${SETTINGS[name].variable} has no effect, because ${reason}`;
}

/** Returns the values that the configuration contains unchanged. Others are file names, or converted by gossipOf(). */
function valuesOf(settings: Settings): Partial<Configuration> {
  const plain = Object.entries(settings).filter(
    ([name]) => !/^(peers|gossip|redisTls|ownTls)/.test(name),
  );
  return Object.fromEntries(plain.map(([name, setting]) => [name, setting?.value]));
}

interface Found {
  readonly name: string;
  readonly bytes: Uint8Array | undefined;
  readonly warnings: readonly string[];
}

function findFile(options: LoadOptions): Found | { readonly problem: Problem } {
  const { file, environment, directory } = options;
  const variable = environment[CONFIG_VARIABLE]?.trim() || undefined;
  const name = file ?? variable ?? DEFAULT_FILE;
  try {
    return { name, bytes: readFileSync(resolve(directory, name)), warnings: [] };
  } catch (error) {
    const code = (error as NodeJS.ErrnoException).code;
    if (file === undefined && variable === undefined && code === "ENOENT") {
      return { name, bytes: undefined, warnings: findOtherNames(directory) };
    }
    const by = file === undefined && variable !== undefined ? ` (from ${CONFIG_VARIABLE})` : "";
    const message = `the file ${show(name)}${by} cannot be read: ${whyUnreadable(error)}`;
    return { problem: { message } };
  }
}

/** Loads the YAML parser only if there is a file: without it, the service starts 10 % faster. */
async function readFound(
  { name, bytes }: Found,
  { environment, directory }: LoadOptions,
): Promise<FileSettings | undefined> {
  if (bytes === undefined) return undefined;
  return (await import("./read-file.ts")).readFileSettings(name, bytes, environment, directory);
}

/** Warns about files such as tidegate.yml, which look like the configuration but are not read. */
function findOtherNames(directory: string): string[] {
  const others = ["tidegate.yml", "tidegate.json"].filter((name) => {
    return statSync(resolve(directory, name), { throwIfNoEntry: false })?.isFile();
  });
  return others.map(
    (name) => `${name} is not read; name it ${DEFAULT_FILE}, or pass --config ${name}`,
  );
}
