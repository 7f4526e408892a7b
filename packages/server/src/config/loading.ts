// One load of the settings. Variables override the file, and the file overrides the defaults. Then each feature
// completes and checks its part. The load remembers the origin of each value for the messages.

import { resolve } from "node:path";
import { describeProblem } from "tidegate/internal/options";
import {
  type Entries,
  type FileProblem,
  parse,
  type Schema,
  type SchemaProblem,
  wrongPaths,
} from "tidegate-schema";
import type { YamlFile } from "tidegate-schema/yaml";
import { type Environment, readVariable } from "./environment.ts";
import {
  entriesOf,
  keysOf,
  listSettings,
  type Setting,
  type SettingPath,
  valueAt,
} from "./settings.ts";
import { readFileVersion, type Versions } from "./watch-files.ts";

/** The part of the configuration that belongs to one feature. `Settings` also has the keys of others that it reads. */
export interface Feature<Settings> {
  /** Its keys at the top of the file. */
  readonly schema?: Entries;
  /** Returns the settings that other files, variables or settings change. It runs before every `check`. */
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
export interface Sources {
  /** The content of `file`, or an object that stands for it. */
  readonly data: unknown;
  readonly file?: YamlFile | undefined;
  readonly environment: Environment;
  /** The directory for relative file names. */
  readonly directory: string;
  /** Set by `tidegate ratelimit`. `data` includes these settings. */
  readonly translated?: object | undefined;
}

export class Loading<Settings = unknown> {
  readonly sources: Sources;
  /** The valid part of the settings. An invalid value has its default, or is missing. */
  readonly settings: Settings;
  readonly problems: FileProblem[];
  /** Sentences about settings that are valid, but look like mistakes. */
  readonly warnings: string[] = [];
  /** Likewise, about settings without effect. Only the first of these are listed. */
  readonly unused: string[] = [];
  /** The configuration is loaded again when one of these files or folders changes. */
  readonly watched: Versions = new Map();
  /** By policy: its `overridesFile`, the index of the first override from there, and the line of each. */
  readonly rows = new Map<string, { file: string; start: number; lines: readonly number[] }>();
  /** The variables in use, by the name of their setting. */
  readonly variables = new Map<string, string>();
  readonly #schema: Schema;
  readonly #singles: readonly Setting[];
  /** Whether `data` is a map, so that checks across settings make sense. */
  readonly #isReadable: boolean;
  readonly #isWrong: ReturnType<typeof wrongPaths>;

  constructor(schema: Schema<Settings>, sources: Sources) {
    const { data, file, environment } = sources;
    this.sources = sources;
    this.problems = [...(file?.problems ?? [])];
    this.#schema = schema;
    this.#singles = listSettings(schema);
    // A file without data has its own problems already.
    const parsed = data === undefined ? undefined : parse(schema, data);
    const all = parsed?.problems ?? [];
    const problems = file ? all : all.filter(({ isValidInCode }) => !isValidInCode);
    for (const problem of problems) this.#add(problem);
    this.#isReadable = parsed?.value !== undefined;
    this.settings = parsed?.value ?? parse(schema, {}).value!;
    const wrong: SchemaProblem[] = [];
    for (const setting of this.#singles) {
      // Compose files create empty variables.
      const text = environment[setting.variable]?.trim();
      if (!text) continue;
      const { value, messages } = readVariable(setting, text);
      this.variables.set(setting.name, setting.variable);
      this.problems.push(...messages.map((message) => ({ message })));
      if (value === undefined) wrong.push({ path: keysOf(setting.name) });
      else put(this.settings as Data, schema, setting.name, value);
    }
    for (const { path, unknown } of problems)
      if (!unknown && !this.variables.has(path.join("."))) wrong.push({ path });
    this.#isWrong = wrongPaths(wrong);
  }

  /** Completes and checks the settings. */
  async run(features: readonly Feature<Settings>[]): Promise<void> {
    if (!this.#isReadable) return;
    const defaults = parse(this.#schema, {}).value as Data;
    const settings = this.settings as Data;
    for (const feature of features) {
      const changed = await feature.complete?.(this.settings, this);
      for (const [key, value] of Object.entries(changed ?? {})) {
        settings[key] = value ?? defaults[key];
        if (settings[key] === undefined) delete settings[key];
      }
    }
    for (const feature of features) feature.check?.(this.settings, this);
    if (this.problems.length > 0) return;
    this.warnings.push(...features.flatMap((feature) => feature.warn?.(this.settings) ?? []));
  }

  /** Call it before a file is read. Returns its full path. */
  watch(name: string): string {
    const path = resolve(this.sources.directory, name);
    if (!this.watched.has(path)) this.watched.set(path, readFileVersion(path));
    return path;
  }

  /** Names an override by its path, or by its line in a CSV file. */
  nameOverride(policy: string, index: number): string {
    const rows = this.rows.get(policy);
    const line = rows?.lines[index - rows.start];
    return line ? `the row at ${rows!.file}:${line}` : `policies.${policy}.overrides[${index}]`;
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

  /** Returns the names of the single settings in a section that are set, such as "redis.tls.ca". */
  setIn(section: string): string[] {
    const names = this.#singles.map(({ name }) => name);
    return names.filter((name) => `${name}.`.startsWith(`${section}.`) && this.isSet(name));
  }

  /**
   * Reports a problem of a setting, with the position or the variable of `blamed`. An invalid one is not blamed twice.
   */
  report(path: SettingPath, problem: Omit<SchemaProblem, "path">, blamed = path): void {
    if (this.isWrong(blamed)) return;
    const variable = this.variables.get(keysOf(blamed).join("."));
    const whole = { ...problem, path: keysOf(path) };
    const isInFile = !variable && keysOf(blamed)[0]! in entriesOf(this.#schema);
    if (isInFile) this.#add(whole, keysOf(blamed));
    else {
      const remark = [problem.remark, variable && `from ${variable}`].filter(Boolean).join("; ");
      this.problems.push({ message: describeProblem({ ...whole, remark }) });
    }
  }

  /** Reports the settings of `needed` that are missing, if `name` is set. */
  requireWith(name: string, ...needed: string[]): void {
    const missing = needed.filter((other) => !this.isSet(other));
    if (missing.length > 0 && this.isSet(name))
      this.report([missing.join(" and ")], { wrong: `must be set together with ${name}` }, name);
  }

  /** Warns that the variables of a section have no effect. They are no mistake: services may share an environment. */
  ignoreVariables(section: string, reason: string): void {
    for (const name of this.setIn(section).filter((setting) => this.variables.has(setting))) {
      this.warnings.push(`${this.variables.get(name)} has no effect, because ${reason}`);
      this.variables.delete(name);
    }
  }

  #add(problem: SchemaProblem, at = problem.path): void {
    const { file } = this.sources;
    this.problems.push(file?.locate(problem, at) ?? { message: describeProblem(problem) });
  }
}

/** Sets a value. A section on its way that the file lacks gets its defaults. */
function put(section: Data, schema: Schema, path: SettingPath, value: unknown): void {
  const [key = "", ...rest] = keysOf(path);
  const entry = entriesOf(schema)[key]!;
  section[key] = rest.length === 0 ? value : (section[key] ?? parse(entry, {}).value);
  if (rest.length > 0) put(section[key] as Data, entry, rest, value);
}
