// One load of the settings. After they have been parsed, each feature completes and checks its own. The load collects
// the findings, and remembers the origin of each value, so that a message can name its line or its variable.

import { resolve } from "node:path";
import { describeProblem } from "tidegate/internal/options";
import {
  createWrongPathTest,
  type Entries,
  type FileProblem,
  type Schema,
  type SchemaProblem,
} from "tidegate-schema";
import type { YamlFile } from "tidegate-schema/yaml";
import type { Environment } from "./environment.ts";
import { FileRoom, type HeapTarget } from "./file-room.ts";
import { type CsvRows, nameOverride } from "./override-names.ts";
import { defaultsOf, locateProblem, parseSources } from "./parse-sources.ts";
import {
  entriesOf,
  keysOf,
  listSettings,
  type Setting,
  type SettingPath,
  valueAt,
} from "./settings.ts";
import { readFileVersion, type Versions } from "./watch-files.ts";

/** A feature's share of the configuration. `Settings` also includes the keys of other features that it reads. */
export interface Feature<Settings> {
  /** Its keys at the top of the file. */
  readonly schema?: Entries;
  /** Returns settings that are derived from other files, variables or settings. All of these run before any `check`. */
  complete?(settings: Settings, loading: Loading): Changed<Settings> | Promise<Changed<Settings>>;
  /** Reports settings that do not fit together, and warns about those without effect. */
  check?(settings: Settings, loading: Loading): void;
  /** Returns warnings that need valid settings. It runs only if no feature has found a problem. */
  warn?(settings: Settings): string[];
}

/** Undefined gives a setting its default. */
type Changed<Settings> = { readonly [Key in keyof Settings]?: Settings[Key] | undefined };

type Data = Record<string | number, unknown>;

/** The input of a load. */
export interface Sources extends HeapTarget {
  /** The content of `file`, or an object that stands for it. */
  readonly data: unknown;
  readonly file?: YamlFile | undefined;
  readonly environment: Environment;
  /** The directory for relative file names. */
  readonly directory: string;
  /** Set by `tidegate ratelimit`. `data` includes these settings. */
  readonly translated?: object | undefined;
  /** Set by `tidegate dashboard` and `tidegate simulate`, which need no `access`. */
  readonly takesNoChecks?: boolean | undefined;
  /** Whether `data` has our defaults, such as the example policies, because the user has no file. */
  readonly isBuiltIn?: boolean | undefined;
}

/** The state of one load. Features receive it, ask it where a value came from, and add their findings to it. */
export class Loading<Settings = unknown> {
  readonly sources: Sources;
  /** The valid settings. An invalid value has its default, or is missing. */
  readonly settings: Settings;
  /** Judges whether the files of this load fit into memory. */
  readonly room: FileRoom;
  // The findings. A problem rejects the configuration; the others are only logged.

  readonly problems: FileProblem[];
  /** Sentences about settings that are valid, but look like mistakes. */
  readonly warnings: string[] = [];
  /** Sentences about settings without effect. The user sees only the first few. */
  readonly unused: string[] = [];

  // The origins of the settings, besides the main file.
  /** The configuration is loaded again when one of these files or folders changes. */
  readonly watched: Versions = new Map();
  /** By the name of the policy: where its overrides from a CSV file are written. */
  readonly csvRows = new Map<string, CsvRows>();
  /** The variables in use, by the name of their setting. */
  readonly variables: Map<string, string>;

  readonly #schema: Schema;
  /** The settings that a variable can override. */
  readonly #overridable: readonly Setting[];
  /** Whether `data` is a map, so that checks across settings make sense. */
  readonly #isReadable: boolean;
  readonly #isWrong: ReturnType<typeof createWrongPathTest>;

  constructor(schema: Schema<Settings>, sources: Sources) {
    const parsed = parseSources(schema, sources);
    this.sources = sources;
    this.room = new FileRoom(sources);
    this.settings = parsed.settings;
    this.problems = parsed.problems;
    this.variables = parsed.variables;
    this.#schema = schema;
    this.#overridable = listSettings(schema);
    this.#isReadable = parsed.isReadable;
    this.#isWrong = createWrongPathTest(parsed.invalid);
  }

  /** Completes and checks the settings. */
  async run(features: readonly Feature<Settings>[]): Promise<void> {
    if (!this.#isReadable) return;

    await this.#complete(features);
    for (const feature of features) feature.check?.(this.settings, this);
    if (this.problems.length > 0) return;

    this.warnings.push(...features.flatMap((feature) => feature.warn?.(this.settings) ?? []));
  }

  /** Each feature sees the changes of those before it. */
  async #complete(features: readonly Feature<Settings>[]): Promise<void> {
    const defaults = defaultsOf(this.#schema) as Data;
    const settings = this.settings as Data;
    for (const feature of features) {
      const changed = await feature.complete?.(this.settings, this);
      for (const [key, value] of Object.entries(changed ?? {})) {
        settings[key] = value ?? defaults[key];
        if (settings[key] === undefined) delete settings[key];
      }
    }
  }

  /** Watches a file for changes, and returns its full path. Call it before reading, so that no change is missed. */
  watch(name: string): string {
    const path = resolve(this.sources.directory, name);
    if (!this.watched.has(path)) this.watched.set(path, readFileVersion(path));
    return path;
  }

  /** Names an override by its path, or by its line in a CSV file. */
  nameOverride(policy: string, index: number): string {
    return nameOverride(policy, index, this.csvRows.get(policy));
  }

  /** Whether the file or a variable sets a value at this path, be it valid or not. */
  isSet(path: SettingPath): boolean {
    return (
      valueAt(this.sources.data, path) !== undefined || this.variables.has(keysOf(path).join("."))
    );
  }

  /** Whether a value at, above or below one of the paths is invalid. */
  isWrong(...paths: SettingPath[]): boolean {
    return paths.some((path) => this.#isWrong(keysOf(path)));
  }

  /** Returns the names of the overridable settings of a section that are set, such as "redis.tls.ca". */
  listSetNames(section: string): string[] {
    const names = this.#overridable.map(({ name }) => name);
    return names.filter((name) => `${name}.`.startsWith(`${section}.`) && this.isSet(name));
  }

  /**
   * Reports a problem of the setting at `path`, with its line in the file or the name of its variable.
   * @param blamed the setting whose position in the file, or whose variable, the message shows. If that setting is
   * invalid, it has been reported already, and nothing is added.
   */
  report(path: SettingPath, problem: Omit<SchemaProblem, "path">, blamed = path): void {
    if (this.isWrong(blamed)) return;

    const blamedKeys = keysOf(blamed);
    const variable = this.variables.get(blamedKeys.join("."));
    const located = { ...problem, path: keysOf(path) };
    if (variable === undefined && this.#belongsInFile(blamedKeys)) {
      this.problems.push(locateProblem(this.sources.file, located, blamedKeys));
      return;
    }

    const origin = variable === undefined ? undefined : `from ${variable}`;
    const remark = [problem.remark, origin].filter(Boolean).join("; ");
    this.problems.push({ message: describeProblem({ ...located, remark }) });
  }

  /** False for a name such as TIDEGATE_ADMIN_TOKEN, which exists only as a variable. */
  #belongsInFile([topKey = ""]: ReturnType<typeof keysOf>): boolean {
    return topKey in entriesOf(this.#schema);
  }

  /** Reports the settings of `needed` that are missing, if `name` is set. */
  requireWith(name: string, ...needed: string[]): void {
    const missing = needed.filter((other) => !this.isSet(other));
    if (missing.length === 0 || !this.isSet(name)) return;

    // A message begins with its path. Here that reads "tls.cert and tls.key must be set together with ...".
    const subject = missing.join(" and ");
    this.report([subject], { wrong: `must be set together with ${name}` }, name);
  }

  /**
   * Treats the variables of a section as unset from now on, also for isSet(), and warns that they have no effect. They
   * are no mistake: services may share an environment.
   */
  dropVariables(section: string, reason: string): void {
    for (const name of this.listSetNames(section).filter((setting) =>
      this.variables.has(setting),
    )) {
      this.warnings.push(`${this.variables.get(name)} has no effect, because ${reason}`);
      this.variables.delete(name);
    }
  }
}
