// Collects the problems of options, so that users see all of them at once.

import { TidegateError } from "../errors.ts";
import { parseDuration } from "./duration.ts";
import {
  type NumberBounds,
  optionError,
  validateFlag,
  validateNumber,
  validateOptions,
  validateWord,
} from "./options.ts";

/** An invalid option. */
export interface OptionProblem {
  /** Path of the option, such as "traffic[0].rate". */
  readonly field: string;
  /** Full error message, with the option, its value and the expected one. */
  readonly message: string;
}

type Options = Readonly<Record<string, unknown>>;

/**
 * Reads and checks options. An invalid value is reported and replaced by a valid one, so that the checks of the other
 * options can go on.
 */
export class OptionReader {
  readonly problems: OptionProblem[] = [];

  /** Reports a problem. The message starts with the path of the option. */
  report(field: string, wrong: string): void {
    this.problems.push({ field, message: `${field} ${wrong}` });
  }

  /** Reports "field must be expected, got value". */
  refuse(field: string, expected: string, value: unknown): void {
    this.attempt(field, () => {
      throw optionError(field, expected, value);
    });
  }

  /** Runs a check. If it throws a TidegateError, reports the error for `field` and returns undefined. */
  attempt<T>(field: string, check: () => T): T | undefined {
    try {
      return check();
    } catch (error) {
      if (!(error instanceof TidegateError)) throw error;
      this.problems.push({ field, message: error.message });
      return undefined;
    }
  }

  /**
   * Creates a value from options, or reports all invalid ones. `create` throws for the first one; it then runs again
   * with a valid value in its place.
   * @param paths `create` names options by paths that start with `inner`, such as "policies.api". Problems have `outer`
   * instead.
   * @param valid values that replace invalid ones; by default, invalid options are left out.
   */
  create<T>(
    create: (options: Options) => T,
    options: Options,
    { inner, outer }: { readonly inner: string; readonly outer: string },
    valid: Options = {},
  ): T | undefined {
    const left = { ...options };
    const replaced = new Set<string>();
    for (;;) {
      try {
        const created = create(left);
        return replaced.size === 0 ? created : undefined;
      } catch (error) {
        if (!(error instanceof TidegateError)) throw error;
        const { field = "", message } = error;
        const isInside = field.startsWith(inner);
        const name = isInside ? /^\.?(\w*)/.exec(field.slice(inner.length))![1]! : "";
        const isNew = name in options && !replaced.has(name);
        // A replacement can cause other errors, which are no problems of the user.
        if (isNew || replaced.size === 0) {
          const path = isInside ? outer + field.slice(inner.length) : outer;
          this.problems.push({ field: path, message: message.replace(inner, () => outer) });
        }
        if (!isNew) return undefined;
        replaced.add(name);
        left[name] = valid[name];
      }
    }
  }

  /** Returns whether the value is an object. Reports each key that is not in `known`. */
  isObject<T extends object>(
    field: string,
    value: T | undefined,
    known: readonly string[],
  ): value is T {
    const check = (one: unknown) => () => validateOptions(field, one, known);
    if (typeof value !== "object" || value === null || Array.isArray(value)) {
      this.attempt(field, check(value));
      return false;
    }
    for (const key of Object.keys(value)) {
      this.attempt(field === "scenario" ? key : `${field}.${key}`, check({ [key]: true }));
    }
    return true;
  }

  number(
    field: string,
    value: unknown,
    standard: number | undefined,
    bounds: NumberBounds,
  ): number {
    if (value === undefined && standard !== undefined) return standard;
    const checked = this.attempt(field, () => validateNumber(field, value, bounds));
    return checked ?? standard ?? bounds.least;
  }

  word<T extends string>(field: string, value: unknown, standard: T, words: readonly T[]): T {
    if (value === undefined) return standard;
    return this.attempt(field, () => validateWord(field, value, words)) ?? standard;
  }

  flag(field: string, value: unknown): boolean {
    return this.attempt(field, () => validateFlag(field, value)) ?? false;
  }

  /** Reads a duration as microseconds. Returns 1 ms if it is invalid. */
  durationUs(field: string, value: unknown, standardUs?: number): number {
    if (value === undefined && standardUs !== undefined) return standardUs;
    return (this.attempt(field, () => parseDuration(field, value)) ?? 1) * 1_000;
  }

  /** Like `durationUs`, for a time since the start of the scenario, which can be 0. */
  instantUs(field: string, value: unknown, standardUs?: number): number {
    return value === 0 || value === "0s" ? 0 : this.durationUs(field, value, standardUs);
  }
}
