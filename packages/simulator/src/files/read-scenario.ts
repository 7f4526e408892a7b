// Reads a scenario from a YAML file. Its problems have a line and a column.

import { readFileSync } from "node:fs";
import {
  type FileProblem,
  parse,
  parsePart,
  refine,
  type Schema,
  type SchemaProblem,
  section,
  sortProblems,
  withRun,
} from "tidegate-schema";
import { YamlFile } from "tidegate-schema/yaml";
import {
  completeScenario,
  SCENARIO_EXAMPLE,
  type Scenario,
  scenarioEntries,
  trafficOf,
} from "../scenario/scenario.ts";
import { type LoadLog, streamWithLog } from "./replayed-logs.ts";

/** Bounds the keys and values that YAML aliases can multiply. A real scenario has far fewer. */
const MAX_VALUES = 400_000;

/**
 * A valid scenario, and remarks about the logs that it replays.
 * @internal
 */
export interface LoadedScenario {
  readonly scenario: Scenario;
  readonly notes: readonly string[];
}

/** Returns the schema of a file, whose streams can name logs. */
export function scenarioFile(load: LoadLog, note: (text: string) => void) {
  const traffic = trafficOf(streamWithLog(load, note));
  const written = requireUnits(section({ ...scenarioEntries, traffic }, SCENARIO_EXAMPLE));

  // The result stays as it is written. Completing it only finds the problems between its sections.
  return refine(written, (scenario, report, isWrong) => {
    completeScenario(scenario, { report, isWrong });
  });
}

/**
 * Code may write a duration as a bare number, so the schemas mark that problem with `isValidInCode`, and later checks
 * go on using the value. A file must name the unit, as in "30s". This removes the mark, which makes the value invalid.
 */
function requireUnits(schema: Schema<Scenario>): Schema<Scenario> {
  return withRun<Schema<Scenario>>(schema, (input, report) =>
    parsePart(schema, input, (problem) => report({ ...problem, isValidInCode: false })),
  );
}

/**
 * Reads the scenario in `bytes`. Returns all problems if it is invalid.
 * @param name name of the file, for messages.
 * @param load loads the logs that the scenario replays; by default from the file system.
 * @internal
 */
export function readScenario(
  name: string,
  bytes: Uint8Array,
  load: LoadLog = readFileSync,
): LoadedScenario | { readonly problems: readonly FileProblem[] } {
  const file = new YamlFile(name, bytes, {
    requiredContent: SCENARIO_EXAMPLE,
    maxValues: MAX_VALUES,
  });
  if (file.data === undefined) return { problems: file.problems };

  const notes: string[] = [];
  const schema = scenarioFile(load, (note) => notes.push(note));
  const parsed = parse(schema, file.data);

  const problems = [...file.problems, ...locateOnce(parsed.problems, file)];
  if (problems.length > 0) return { problems: sortProblems(problems) };
  return { scenario: parsed.value!, notes };
}

/** Configurations often share their limits through an alias. A problem in those is reported once. */
function locateOnce(problems: readonly SchemaProblem[], file: YamlFile): FileProblem[] {
  const located = new Map<string, FileProblem>();
  for (const problem of problems) {
    const { path, ...details } = problem;
    const identity = JSON.stringify([file.findPosition(path), path.at(-1), details]);
    if (!located.has(identity)) located.set(identity, file.locate(problem));
  }
  return [...located.values()];
}
