// The interface by which an algorithm defines itself: its options, its traits, its stored form, and its description in
// words. Validation, JSON Schemas, the dashboard's forms and messages are all derived from these definitions.
//
// A limit goes through two steps. readOptions() checks each option by itself, and turns "1m" into 60,000,000. Then the
// algorithm's `compile` computes the numbers for its arithmetic. fixed-window/definition.ts is a short example.

import { validateOptions } from "../options/options.ts";
import type { FieldName } from "../options/problem.ts";
import type { LimitBase } from "./limit-base.ts";

/** An algorithm with these options. `Compiled` is a limit with the numbers that its arithmetic needs. */
export interface Algorithm<
  Options extends OptionRules = OptionRules,
  Compiled extends LimitBase = LimitBase,
> extends AlgorithmTraits {
  readonly options: Options;
  /**
   * Checks the options against each other, and computes the numbers.
   * @param written the options as the user wrote them, for messages.
   */
  compile(values: OptionValues<Options>, written: Readonly<Record<string, unknown>>): Compiled;
  /**
   * A store saves each state together with its limit: the CommonValues, and the limit's `rule`, a string with the code
   * of the algorithm and the numbers that shape a state, such as "fw,60000000". If decode() needs further values, such
   * as a time zone, this returns them.
   */
  encode?(limit: Compiled): (string | number | undefined)[];
  /**
   * Restores a saved limit.
   * @param encoded the values of encode(), as strings. An undefined value has become "", or is missing at the end.
   */
  decode(common: CommonValues, rule: string, encoded: readonly string[]): Compiled;
  /**
   * Describes a limit for the script in Redis: the code of its Lua twin, such as "fw", and then the arguments of that
   * twin's `create`. They must be valid at any time within `span`.
   */
  toLua(limit: Compiled, span: { fromUs: number; untilUs: number }): unknown[];
}

/** The values that are saved for every limit, ready to pass to `compile`. A saved limit has no unit of its own. */
export type CommonValues = Pick<LimitBase, "limit" | "name" | "soft"> & { unit: undefined };

/** Describes and checks the valid values of one option. */
export interface OptionRule<Value = unknown> {
  /** Its type. A duration is a string such as "1m"; in code it may also be 1,000 or more milliseconds. */
  readonly kind: "integer" | "duration" | "rate" | "text" | "flag" | "integer-or-text";
  readonly required: boolean;
  /** The valid strings, if there are only a few. */
  readonly choices?: readonly string[];
  /** Bounds of an integer, inclusive. */
  readonly min?: number;
  readonly max?: number;
  /**
   * Checks the option by itself, and returns the value to compute with. `value` is undefined if it is left out.
   * @throws TidegateError INVALID_OPTION with the path `field`.
   */
  read(field: FieldName, value: unknown): Value;
}

/** The options of an algorithm, by name. */
export type OptionRules = Readonly<Record<string, OptionRule>>;

/** The results of `read`, by option. */
export type OptionValues<Options extends OptionRules> = {
  readonly [Name in keyof Options]: ReturnType<Options[Name]["read"]>;
};

/** Properties of an algorithm that decide which calls, frontends and coordinations can use it. */
export interface AlgorithmTraits {
  /** A caller holds its units until its work ends, so it uses `reserve` or `schedule` instead of `check`. */
  readonly holdsPermits?: boolean;
  /** An allowed request may have to wait for `delayMs`. */
  readonly delays?: boolean;
  /** Nodes can count apart and add up their units later, as "hybrid" and "gossip" do. */
  readonly additive?: boolean;
}

/**
 * The description of an algorithm for people, in editors, forms and summaries. It is a separate object, so that
 * bundlers can leave these strings out of a limiter.
 */
export interface AlgorithmWords<Of extends Algorithm = Algorithm> {
  /** By option, except for `name`, `unit` and `soft`. */
  readonly options: Readonly<
    Record<Exclude<keyof Of["options"], "name" | "unit" | "soft">, OptionWords>
  >;
  /**
   * Describes a limit, such as "burst of 100, refilled at 10/s".
   * @param formatted the options, formatted for people by their kind.
   */
  describe(
    formatted: Readonly<Record<keyof Of["options"], string>>,
    limit: ReturnType<Of["compile"]>,
  ): string;
}

export type OptionWords = readonly [description: string, example: string | number | boolean];

/** Returns `algorithm` unchanged. The call lets the compiler infer the types of its options. */
export function defineAlgorithm<Options extends OptionRules, Compiled extends LimitBase>(
  algorithm: Algorithm<Options, Compiled>,
): Algorithm<Options, Compiled> {
  return algorithm;
}

/**
 * Checks the options of a limit, and computes its numbers.
 * @param owner the name of the factory or algorithm, for the message about an unknown option.
 */
export function compileWith<Options extends OptionRules, Compiled extends LimitBase>(
  algorithm: Algorithm<Options, Compiled>,
  owner: string,
  written: object,
): Compiled {
  const values = readOptions(owner, algorithm.options, written);
  return algorithm.compile(values, written as Record<string, unknown>);
}

/** Rejects unknown options, checks each known one by itself, and returns their values. */
export function readOptions<Options extends OptionRules>(
  owner: string,
  options: Options,
  written: object,
): OptionValues<Options> {
  const names = Object.keys(options);
  validateOptions(owner, written, names);

  const values: Record<string, unknown> = {};
  for (const name of names) values[name] = options[name]!.read(name, Reflect.get(written, name));
  return values as OptionValues<Options>;
}
