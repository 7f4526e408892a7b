// The interface between a benchmark and the command that runs it.

import type { Section } from "./report/section.ts";

/** Size of a run. */
export interface Effort {
  /** Rounds. Each measures every contender once. */
  readonly rounds: number;
  /** Milliseconds of one measurement. */
  readonly sliceMs: number;
  /** Whether this is a quick look, whose figures are not published. */
  readonly quick: boolean;
}

/** A benchmark and its name on the command line. */
export interface Benchmark {
  readonly name: string;
  /** File in docs/ with a place for the tables. Default: docs/benchmarks.md. */
  readonly page?: string;
  /** Runs the benchmark. A long one yields its tables one by one, so that a failure does not lose the earlier ones. */
  run(effort: Effort): Promise<readonly Section[]> | AsyncIterable<Section>;
}
