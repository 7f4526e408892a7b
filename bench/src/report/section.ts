// The results of a benchmark: measurements by round, and bounds for them. Ratios are calculated within each round,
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
  /** Empty in a table that has only columns. */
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
export interface Bound {
  /** Names the quantity, for a reader who does not see the table. */
  readonly title: string;
  readonly contender: string;
  /** Title of the column to judge. Default: the values. */
  readonly column?: string;
  readonly against?: string;
  readonly atLeast?: number;
  readonly atMost?: number;
}

/** One table of the report. */
export interface Section {
  readonly title: string;
  /** The caption: the quantity, whether more or less is better, and the method. Empty if the page has said it. */
  readonly how: string;
  /** Title of the values. Default: "median [min–max]". */
  readonly valuesTitle?: string;
  readonly measurements: readonly Measurement[];
  /** Contender to which the table's ratios refer. */
  readonly comparator?: string;
  /** Whether the ratios are comparator ÷ contender, and not contender ÷ comparator. */
  readonly isInverse?: boolean;
  readonly bounds?: readonly Bound[];
  /** Sentences with figures of the run. */
  readonly remarks?: readonly string[];
}

/** A bound and the measured value. */
export interface Verdict {
  readonly bound: Bound;
  readonly value: number;
  readonly unit: Unit;
  readonly isMet: boolean;
}

/** Compares the bounds of a section with its measurements. */
export function judge(section: Section): Verdict[] {
  return (section.bounds ?? []).map((bound) => {
    const { contender, column, against, atLeast = -Infinity, atMost = Infinity } = bound;
    const { value, unit } =
      against === undefined
        ? figure(section, contender, column)
        : { value: ratio(section, contender, against, column), unit: "ratio" as const };
    return { bound, value, unit, isMet: value >= atLeast && value <= atMost };
  });
}

/** Returns a contender's median, or its figure in a column. */
export function figure(section: Section, contender: string, column?: string) {
  const { values, unit } = valuesOf(section, contender, column);
  return { value: median(values), unit };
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
