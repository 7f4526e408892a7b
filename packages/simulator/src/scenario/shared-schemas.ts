// Schemas that several sections of a scenario use. A scenario is read in two passes. First, schemas check each value by
// itself, and leave it as it is written, so their types are those that users write. Then each section's `complete…`
// function compares it with the other sections, and fills in its defaults.

import { optionError, parseDuration } from "tidegate/internal/options";
import {
  asWritten,
  checked,
  either,
  list,
  type Path,
  parsePart,
  type ReportProblem,
  type Schema,
  text,
  withRun,
  withUnit,
} from "tidegate-schema";
import * as v from "valibot";

/** Receives the problems of the second pass. */
export interface ProblemSink {
  /** Drops a problem whose path has one already. */
  readonly report: ReportProblem;
  /** Whether the value at a path is invalid, and therefore left out or replaced. */
  readonly isWrong: (path: Path) => boolean;
}

/** The facts about a scenario that its streams, faults and configurations are checked against. */
export interface ScenarioContext extends ProblemSink {
  readonly durationUs: number;
  /** The region of each node; undefined if the nodes are invalid. */
  readonly regions: readonly string[] | undefined;
  readonly hasBackend: boolean;
}

export const DAY_MS = 86_400_000;

/** A valid duration causes no error, so it needs no path for one. */
const NO_PATH = [] as const;

/** Converts a valid `span` or `instant` to microseconds. */
export function toUs(value: unknown): number {
  // parseDuration() rejects 0, which is no duration, but is the instant at which a scenario starts.
  const isStart = value === 0 || value === "0s";
  return isStart ? 0 : 1_000 * parseDuration(NO_PATH, value);
}

/** A duration. */
export const span = withUnit(asWritten<string | number>(parseDuration));

const instantWithUnit = withUnit(asWritten<string | number>((_, value) => toUs(value)));

/** A time since the start of the scenario, such as "10s". Only 0 needs no unit. */
export const instant: Schema<string | number> = either(
  (input) => input === 0,
  v.literal(0),
  instantWithUnit,
);

export function createNameSchema(max: number): Schema<string> {
  return text(`a name of 1 to ${max} characters`, new RegExp(`^[\\s\\S]{1,${max}}$`));
}

/** A number whose range depends on other parts. */
export const anyNumber = checked(
  (field, value) => {
    if (Number.isFinite(value)) return value as number;
    throw optionError(field, "a number", value);
  },
  { type: "number" },
);

export const nodeList = list(anyNumber, "a list of nodes, such as [1, 2]");

/** Replaces an invalid value after its report, so that the other parts are still compared with each other. */
export function orElse<T>(schema: Schema<T>, standIn: NoInfer<T>): Schema<T> {
  return withRun(schema, (input, report) => parsePart(schema, input, report) ?? standIn);
}
