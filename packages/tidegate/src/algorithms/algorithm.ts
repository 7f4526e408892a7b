// The description of an algorithm: its options, its traits and its words. Schemas, forms and messages are made from it.

import { validateFlag, validateName, validateOptions } from "../options/options.ts";
import type { FieldName } from "../options/problem.ts";
import type { LimitBase } from "./limit-base.ts";

/** The valid values of an option. */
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
  /** Units are held as permits, so callers use `reserve` or `schedule` instead of `check`. */
  readonly holdsPermits?: boolean;
  /** An allowed request may have to wait for `delayMs`. */
  readonly delays?: boolean;
  /** Nodes can count apart and add up their units later, as "hybrid" and "gossip" do. */
  readonly additive?: boolean;
}

/** An algorithm with these options. `Compiled` has the numbers that its arithmetic needs. */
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
  /** Returns the values that are stored beside the rule, because they cannot be read from it. */
  encode?(limit: Compiled): unknown[];
  /** Restores a stored limit from its rule and from the values of encode(). */
  decode(common: CommonValues, rule: string, encoded: readonly string[]): Compiled;
  /** Returns its kind in Lua, and the arguments of that kind's `create`. They must hold for the whole span. */
  toLua(limit: Compiled, span: { fromUs: number; untilUs: number }): unknown[];
}

export type CommonValues = Pick<LimitBase, "limit" | "name" | "soft"> & { unit: undefined };

/**
 * The words of an algorithm, for editors, forms and summaries. They stand apart, so that the bundle of a limiter has
 * none of them.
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

/** Returns `algorithm`, with the types of its options. */
export function defineAlgorithm<Options extends OptionRules, Compiled extends LimitBase>(
  algorithm: Algorithm<Options, Compiled>,
): Algorithm<Options, Compiled> {
  return algorithm;
}

/**
 * Checks each option by itself, and returns their values.
 * @param owner the factory or algorithm, for the message about an unknown option.
 */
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

/** Checks the options of a limit, and computes its numbers. */
export function compileWith<Options extends OptionRules, Compiled extends LimitBase>(
  algorithm: Algorithm<Options, Compiled>,
  owner: string,
  written: object,
): Compiled {
  const values = readOptions(owner, algorithm.options, written);
  return algorithm.compile(values, written as Record<string, unknown>);
}

/** Options of all limits. */
export interface NamedOptions<Unit extends string = string> {
  /**
   * Name in decisions and headers; derived from the policy's name by default. To replace a limit that has no name, pass
   * its id, such as "/1m".
   */
  readonly name?: string | undefined;
  /** The unit that it counts, such as "tokens", if a request has a cost for each unit. By default it counts 1 then. */
  readonly unit?: Unit | undefined;
}

/** The rule of `unit`, and of the `name` of a burst. */
export const NAME: OptionRule<string | undefined> = {
  kind: "text",
  required: false,
  read: (field, value) => (value === undefined ? undefined : validateName(field, value)),
};

const UNNAMED_ID = /^[\w.-]{0,64}\/([1-9]\d{0,15}(ms|[smhd])|month|year|concurrency)$/;

/** The rule of `name`. With an id such as "/1m", the limit has that id, and no name. */
export const NAME_OR_ID: OptionRule<string | undefined> = {
  ...NAME,
  read: (field, value) =>
    typeof value === "string" && UNNAMED_ID.test(value) ? undefined : NAME.read(field, value),
};

/** Options of limits that can be soft. */
export interface SoftOptions<Unit extends string = string> extends NamedOptions<Unit> {
  /**
   * Never denies. Requests beyond the limit are allowed with `decision.soft`. A window or a log counts them in full; a
   * bucket only gives the units that it has left.
   */
  readonly soft?: boolean | undefined;
}

export const SOFT: OptionRule<boolean> = {
  kind: "flag",
  required: false,
  read: validateFlag,
};
