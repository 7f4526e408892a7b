// The results of a benchmark: measurements by round, and goals for them. Ratios are calculated within each round,
// before their median. So if the machine was slow for a while, both sides were.

import { median } from "./statistics.ts";

/** Format of a value. "of ideal" and "per request" are ratios with more digits. */
export type Unit =
  | "per second"
  | "ms"
  | "µs"
  | "bytes"
  | "units"
  | "commands"
  | "%"
  | "ratio"
  | "of ideal"
  | "per request";

/** The values of one contender, one for each round. */
export interface Measurement {
  readonly contender: string;
  readonly unit: Unit;
  readonly values: readonly number[];
  /** Further columns of the row. All rows of a table have the same titles. */
  readonly columns?: readonly Column[];
}

/** A figure beside a contender's values. */
export interface Column {
  readonly title: string;
  readonly unit: Unit;
  readonly value: number;
}

/** A bound on a contender's median. With `against`, on the median of its ratio to another contender. */
export interface Goal {
  readonly contender: string;
  /** Title of the column to judge. Default: the values. */
  readonly column?: string;
  readonly against?: string;
  readonly atLeast?: number;
  readonly atMost?: number;
  /** Reasons for a missed goal, and attempts to meet it. Shown only if it is missed. */
  readonly whenMissed?: readonly string[];
  /** Name of the section's profile that shows the use of time. */
  readonly profile?: string;
}

/** Processor time of one contender, by function. */
export interface Profile {
  readonly contender: string;
  /** Functions by their own time, in per cent of the samples, largest first. */
  readonly lines: readonly { readonly share: number; readonly where: string }[];
}

/** One table of the report. */
export interface Section {
  readonly title: string;
  /** Describes the method. */
  readonly how: string;
  /** Title of the values. Default: "median [min – max]". */
  readonly valuesTitle?: string;
  readonly measurements: readonly Measurement[];
  /** Contender to which the table's ratios refer. */
  readonly comparator?: string;
  readonly goals: readonly Goal[];
  readonly profiles?: readonly Profile[];
  /** Whether README.md shows the table too. At most one section of a benchmark. */
  readonly isInReadme?: boolean;
  /** Sentences with figures of the run. */
  readonly remarks?: readonly string[];
}

/** A goal and the measured value. */
export interface Verdict {
  readonly goal: Goal;
  readonly value: number;
  readonly unit: Unit;
  readonly met: boolean;
}

/** Compares the goals of a section with its measurements. */
export function judge(section: Section): Verdict[] {
  return section.goals.map((goal) => {
    const { contender, column, against } = goal;
    const own = valuesOf(section, contender, column);
    const value =
      against === undefined ? median(own.values) : ratio(section, contender, against, column);
    const unit = against === undefined ? own.unit : "ratio";
    const met = value >= (goal.atLeast ?? -Infinity) && value <= (goal.atMost ?? Infinity);
    return { goal, value, unit, met };
  });
}

/**
 * Returns the median of the ratios of two contenders in each round. For a column, returns the ratio of its two figures.
 */
export function ratio(
  section: Section,
  contender: string,
  against: string,
  column?: string,
): number {
  const { values } = valuesOf(section, contender, column);
  const others = valuesOf(section, against, column).values;
  if (values.length !== others.length) throw new Error(`${contender}: rounds differ`);
  return median(values.map((value, round) => value / others[round]!));
}

function valuesOf(
  section: Section,
  contender: string,
  column: string | undefined,
): Pick<Measurement, "unit" | "values"> {
  const found = section.measurements.find((each) => each.contender === contender);
  if (found === undefined) throw new Error(`${section.title} has no contender "${contender}"`);
  if (column === undefined) return found;
  const figure = found.columns?.find(({ title }) => title === column);
  if (figure === undefined) throw new Error(`${section.title} has no column "${column}"`);
  return { unit: figure.unit, values: [figure.value] };
}
