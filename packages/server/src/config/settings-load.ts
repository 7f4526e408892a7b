// One load of the settings. Variables override the file, and the file overrides the defaults. It remembers the origin
// of each value for the messages.

import { describeProblem } from "tidegate/validation";
import {
  type FileProblem,
  type Path,
  parse,
  type Schema,
  type SchemaProblem,
  wrongPaths,
} from "tidegate-schema";
import type { YamlFile } from "tidegate-schema/yaml";
import { entriesOf, keysOf, readVariable, settingsOf, valueAt } from "./environment.ts";
import type { Environment, Feature, Loading, SettingPath } from "./feature.ts";

const MAX_UNUSED = 20;

type Data = Record<string | number, unknown>;

/** The input of a load. `data` is the content of `file`, or stands for it. */
export interface Sources {
  readonly data: unknown;
  readonly file?: YamlFile | undefined;
  readonly environment: Environment;
  readonly directory: string;
}

export class SettingsLoad<Settings extends object> implements Loading {
  readonly directory: string;
  readonly environment: Environment;
  /** The valid part of the settings. */
  readonly settings: Settings;
  readonly problems: FileProblem[];
  readonly watched: string[] = [];
  /** The variables in use, by the name of their setting. */
  readonly variables = new Map<string, string>();
  readonly #sources: Sources;
  readonly #schema: Schema<Settings>;
  /** Whether `data` is a map, so that checks across settings make sense. */
  readonly #isReadable: boolean;
  readonly #warnings: string[] = [];
  readonly #unused: string[] = [];
  readonly #isWrong: (path: Path) => boolean;

  constructor(schema: Schema<Settings>, sources: Sources) {
    const { data, file, environment, directory } = sources;
    this.directory = directory;
    this.environment = environment;
    this.problems = [...(file?.problems ?? [])];
    this.#sources = sources;
    this.#schema = schema;
    const { value, problems: all = [] } = data === undefined ? {} : parse(schema, data);
    const problems = file ? all : all.filter(({ isValidInCode }) => !isValidInCode);
    for (const problem of problems) this.#add(problem);
    this.#isReadable = value !== undefined;
    this.settings = value ?? parse(schema, {}).value!;
    const wrong: SchemaProblem[] = [];
    for (const setting of settingsOf(schema)) {
      // Compose files create empty variables.
      const text = environment[setting.variable]?.trim();
      if (!text) continue;
      const { value, messages } = readVariable(setting, text);
      this.variables.set(setting.name, setting.variable);
      this.problems.push(...messages.map((message) => ({ message })));
      if (value === undefined) wrong.push({ path: keysOf(setting.name) });
      else put(this.settings as Data, schema, keysOf(setting.name), value);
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
  }

  get warnings(): string[] {
    const more = this.#unused.length - MAX_UNUSED;
    const rest = more > 0 ? [`${more} more settings have no effect`] : [];
    return [...this.#warnings, ...this.#unused.slice(0, MAX_UNUSED), ...rest];
  }

  isSet(path: SettingPath): boolean {
    return valueAt(this.#sources.data, path) !== undefined || this.from(path) !== "";
  }

  isWrong(path: SettingPath): boolean {
    return this.#isWrong(keysOf(path));
  }

  setIn(section: string): string[] {
    const names = settingsOf(this.#schema).map(({ name }) => name);
    return names.filter((name) => `${name}.`.startsWith(`${section}.`) && this.isSet(name));
  }

  from(path: SettingPath): string {
    const variable = this.variables.get(keysOf(path).join("."));
    return variable === undefined ? "" : ` (from ${variable})`;
  }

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

  reportFile(path: SettingPath, { message, place }: FileProblem): void {
    this.problems.push({ message, place: place ?? this.#sources.file?.placeOf(keysOf(path)) });
  }

  warn(warning: string): void {
    this.#warnings.push(warning);
  }

  warnUnused(warning: string): void {
    this.#unused.push(warning);
  }

  ignoreVariables(section: string, reason: string): void {
    for (const name of this.setIn(section).filter((one) => this.variables.has(one))) {
      this.warn(`${this.variables.get(name)} has no effect, because ${reason}`);
      this.variables.delete(name);
    }
  }

  watch(paths: readonly string[]): void {
    for (const path of paths) this.watched.push(path);
  }

  #add(problem: SchemaProblem, at = problem.path): void {
    const { file } = this.#sources;
    this.problems.push(file?.locate(problem, at) ?? { message: describeProblem(problem) });
  }
}

/** Sets a value. A section on its way that the file lacks gets its defaults. */
function put(section: Data, schema: Schema, [key, ...rest]: Path, value: unknown): void {
  const entry = entriesOf(schema)[key!]!;
  section[key!] = rest.length === 0 ? value : (section[key!] ?? parse(entry, {}).value);
  if (rest.length > 0) put(section[key!] as Data, entry, rest, value);
}
