// The interface between a benchmark and the command that runs it.

import type { Chart } from "./report/chart.ts";
import type { Section } from "./report/section.ts";

/** Size of a run. */
export interface Effort {
  /** Rounds. Each measures every contender once. */
  readonly rounds: number;
  /** Milliseconds of one measurement. */
  readonly sliceMs: number;
  /** Whether this is a quick look, whose figures are rough. */
  readonly quick: boolean;
}

/** A benchmark and its name on the command line. */
export interface Benchmark {
  readonly name: string;
  /** File in docs/measurements with a place for the tables. Default: they join docs/measurements/tables.md. */
  readonly page?: string;
  /** Runs the benchmark. A long one yields its tables one by one, so that they are printed at once. */
  run(effort: Effort): Promise<readonly Section[]> | AsyncIterable<Section>;
  /** Turns the tables of `run` into parts of docs/benchmarks.md. */
  answer?(sections: readonly Section[]): readonly Answer[];
}

/** A question of users, and its answer. The text must be true for any figures. */
export interface Answer {
  readonly question: string;
  readonly text: string;
  /** Name of the chart's file. */
  readonly name: string;
  readonly chart: Chart;
  /** The table with the details. */
  readonly section: Section;
  readonly comparisons?: readonly Comparison[];
}

/** A bar of the summary's chart. */
export interface Comparison {
  readonly work: string;
  readonly other: string;
  /** Tidegate ÷ the other. Above 1, Tidegate is better. */
  readonly ratio: number;
  /** Set if this measures the first example. It then comes first, whatever its ratio, and stands in README.md. */
  readonly headline?: { readonly setting: string; readonly load: string };
}

/** The results of a whole run: plain data that can be saved as JSON. */
export interface Run {
  /** The day on which the run began, as in "2027-01-04". */
  readonly day: string;
  readonly commit: string;
  readonly machine: string;
  readonly command: string;
  /** The tables of each benchmark that has ended, by its name. */
  readonly sections: Record<string, readonly Section[]>;
}
