// The options that limits of different algorithms have in common: `name`, `unit` and `soft`. Each has a public type,
// and a rule by which the definition of an algorithm checks it.

import { validateFlag, validateName } from "../options/options.ts";
import type { OptionRule } from "./algorithm.ts";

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

/** Options of limits that can be soft. */
export interface SoftOptions<Unit extends string = string> extends NamedOptions<Unit> {
  /**
   * Never denies. Requests beyond the limit are allowed with `decision.soft`. A window or a log counts them in full; a
   * bucket only gives the units that it has left.
   */
  readonly soft?: boolean | undefined;
}

/** The rule of `unit`, and of the `name` of a burst. */
export const NAME: OptionRule<string | undefined> = {
  kind: "text",
  required: false,
  read: (field, value) => (value === undefined ? undefined : validateName(field, value)),
};

/** The id of a limit without a name: an optional unit, a slash and a period, such as "/1m" or "tokens/month". */
const UNNAMED_ID = /^[\w.-]{0,64}\/([1-9]\d{0,15}(ms|[smhd])|month|year|concurrency)$/;

/** The rule of `name`. An id such as "/1m" gives the limit no name; limitIdOf() reads it from the written options. */
export const NAME_OR_ID: OptionRule<string | undefined> = {
  ...NAME,
  read(field, value) {
    const isId = typeof value === "string" && UNNAMED_ID.test(value);
    return isId ? undefined : NAME.read(field, value);
  },
};

export const SOFT: OptionRule<boolean> = {
  kind: "flag",
  required: false,
  read: validateFlag,
};
