// The first step of loading the settings: variables override the file, and the file overrides the defaults.

import { describeProblem } from "tidegate/internal/options";
import { type FileProblem, parse, type Schema, type SchemaProblem } from "tidegate-schema";
import type { YamlFile } from "tidegate-schema/yaml";
import { type Environment, readVariable } from "./environment.ts";
import { entriesOf, keysOf, listSettings, type SettingPath } from "./settings.ts";

type Data = Record<string | number, unknown>;

interface Findings {
  /** The messages for the user. */
  readonly problems: FileProblem[];
  /** The invalid values. Later checks skip them, so that one mistake causes one message. */
  readonly invalid: Pick<SchemaProblem, "path">[];
  /** The variables in use, by the name of their setting. */
  readonly variables: Map<string, string>;
}

interface RawSources {
  /** The content of `file`, or an object from code. Undefined if the file could not be read. */
  readonly data: unknown;
  readonly file?: YamlFile | undefined;
  readonly environment: Environment;
}

interface Parsed<Settings> extends Findings {
  /** An invalid value has its default, or is missing. */
  readonly settings: Settings;
  /** False if the data is not a map, so that all settings are defaults or variables. */
  readonly isReadable: boolean;
}

export function parseSources<Settings>(
  schema: Schema<Settings>,
  { data, file, environment }: RawSources,
): Parsed<Settings> {
  const parsed = data === undefined ? undefined : parse(schema, data);
  const settings = parsed?.value ?? defaultsOf(schema);

  // Settings that come from code may have some values that a file may not.
  const dataProblems = (parsed?.problems ?? []).filter(
    (problem) => file !== undefined || !problem.isValidInCode,
  );
  const dataMessages = dataProblems.map((problem) => locateProblem(file, problem));

  const fromEnvironment = applyVariables(settings as Data, schema, environment);
  const { variables } = fromEnvironment;

  // A key that the schema lacks makes no setting invalid. A value that a variable has replaced no longer does.
  const invalidInData = dataProblems
    .filter(({ path, unknown }) => !unknown && !variables.has(path.join(".")))
    .map(({ path }) => ({ path }));

  return {
    settings,
    isReadable: parsed?.value !== undefined,
    variables,
    problems: [...(file?.problems ?? []), ...dataMessages, ...fromEnvironment.problems],
    invalid: [...fromEnvironment.invalid, ...invalidInData],
  };
}

/** Writes the value of each valid variable into `settings`. */
function applyVariables(settings: Data, schema: Schema, environment: Environment): Findings {
  const findings: Findings = { problems: [], invalid: [], variables: new Map() };
  for (const setting of listSettings(schema)) {
    // An empty variable counts as unset, because Compose files create them.
    const text = environment[setting.variable]?.trim();
    if (!text) continue;

    const { value, messages } = readVariable(setting, text);
    findings.variables.set(setting.name, setting.variable);
    findings.problems.push(...messages.map((message) => ({ message })));
    if (value === undefined) findings.invalid.push({ path: keysOf(setting.name) });
    else setValue(settings, schema, setting.name, value);
  }
  return findings;
}

/** Turns a problem into a message. If there is a file, it adds the position of the setting `at`. */
export function locateProblem(
  file: YamlFile | undefined,
  problem: SchemaProblem,
  at = problem.path,
): FileProblem {
  return file?.locate(problem, at) ?? { message: describeProblem(problem) };
}

export function defaultsOf<Value>(schema: Schema<Value>): Value {
  return parse(schema, {}).value as Value;
}

/** Sets the value at a path of the schema. A section on the way that the file lacks is created with its defaults. */
function setValue(section: Data, schema: Schema, path: SettingPath, value: unknown): void {
  const [key = "", ...rest] = keysOf(path);
  if (rest.length === 0) {
    section[key] = value;
    return;
  }

  const innerSchema = entriesOf(schema)[key]!;
  section[key] ??= defaultsOf(innerSchema);
  setValue(section[key] as Data, innerSchema, rest, value);
}
