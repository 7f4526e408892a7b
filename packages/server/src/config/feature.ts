// The part of the configuration that belongs to one feature: its keys in the file, and the checks across settings.

import type { Entries, FileProblem, Path, SchemaProblem } from "tidegate-schema";

/** Environment variables by name, as in `process.env`. */
export type Environment = Readonly<Record<string, string | undefined>>;

/** A path, or its keys joined by dots: "peers.tls.cert". */
export type SettingPath = string | Path;

/** The load that is in progress. */
export interface Loading {
  /** The directory for relative file names. */
  readonly directory: string;
  readonly environment: Environment;
  /** The problems so far. */
  readonly problems: readonly FileProblem[];
  /** Whether the file or a variable sets a value at this path, be it valid or not. */
  isSet(path: SettingPath): boolean;
  /** Whether a value at or below this path is invalid. The settings then have its default, or lack it. */
  isWrong(path: SettingPath): boolean;
  /** Returns the paths of the single settings in a section that are set, such as "redis.tls.ca". */
  setIn(section: string): string[];
  /** Returns " (from VARIABLE)" if a variable sets the value; otherwise "". */
  from(path: SettingPath): string;
  /** Reports a problem of a setting, with the place or the variable of `blamed`. An invalid one is not blamed twice. */
  report(path: SettingPath, problem: Omit<SchemaProblem, "path">, blamed?: SettingPath): void;
  /** Reports a problem of another file. If it has no place, it gets that of `path`. */
  reportFile(path: SettingPath, problem: FileProblem): void;
  /** Adds a sentence about a setting that is valid, but looks like a mistake. */
  warn(warning: string): void;
  /** Like `warn`, for a setting without effect. Only the first of these are listed. */
  warnUnused(warning: string): void;
  /** Warns that the variables of a section have no effect. They are no mistake: services may share an environment. */
  ignoreVariables(section: string, reason: string): void;
  /** Loads the configuration again when one of these files or folders changes. */
  watch(paths: readonly string[]): void;
}

/** Undefined gives a setting its default. */
type Changed<Settings> = { readonly [Key in keyof Settings]?: Settings[Key] | undefined };

/** `Settings` has the feature's own keys, and those of others that it reads. */
export interface Feature<Settings> {
  /** Its keys at the top of the file. */
  readonly schema?: Entries;
  /** Returns the settings that other files, variables or settings change. It runs before every `check`. */
  complete?(settings: Settings, loading: Loading): Changed<Settings> | Promise<Changed<Settings>>;
  /** Reports settings that do not fit together, and warns about those without effect. */
  check?(settings: Settings, loading: Loading): void;
}
