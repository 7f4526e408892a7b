// The options of a budget for calls to language models, and their validation. All adapters share them.

import type { KeyRequest, Limiter, PolicyDescription } from "../../limiter.ts";
import {
  type ByRequest,
  didYouMean,
  joinWords,
  MAX_UNITS,
  optionError,
  positiveInteger,
  validateFunction,
  validateNumber,
  validateOptions,
  validatePort,
  validateWord,
} from "../../options/options.ts";
import { show } from "../../options/problem.ts";
import { isObjectLike } from "../../platform/untyped.ts";
import type { Warning } from "../../runtime/warnings.ts";

/** A call to a model, before it is sent. */
export interface ModelCall {
  readonly model: string;
  /** The parsed JSON of the request, or the `params` of the AI SDK. Do not change it. */
  readonly body: Readonly<Record<string, unknown>>;
  readonly headers: Headers;
}

/** A policy and a key that pay for a call, optionally with `plan` or `limits`. */
export type BudgetKey<Name extends string = string> = KeyRequest<Name>;

/** Dollars for a million tokens of each kind. That is also the price of one token in microdollars. */
export interface Price {
  readonly input: number;
  readonly output: number;
  /** Default: as `input`. */
  readonly cacheRead?: number;
  /** Default: as `input`. */
  readonly cacheWrite?: number;
  /** Writes to a cache that lasts an hour or more. Default: as `cacheWrite`. */
  readonly cacheWriteLong?: number;
  /** Sound in the prompt. Without this price, a budget of money rejects such a call. */
  readonly audioInput?: number;
  /** Sound in the answer. Without this price, a budget of money rejects such a call. */
  readonly audioOutput?: number;
}

/**
 * The tokens of a call, of each kind that has a price. `input` and `output` are the totals, and include the other
 * kinds; `cacheWrite` includes `cacheWriteLong`.
 */
export type TokenUsage = Required<Price>;

/**
 * Options of a budget. Limits may have the units "input", "uncachedInput", "output", "tokens" and "microdollars". A
 * limit without a unit counts calls.
 */
export interface BudgetOptions<Name extends string = string> {
  /** An embedded limiter, or a client of the service. */
  readonly limiter: Limiter<Name>;
  /** The policies and keys that pay for a call. They are decided as one. */
  readonly budgets?: ByRequest<
    BudgetKey<NoInfer<Name>> | readonly BudgetKey<NoInfer<Name>>[],
    [call: ModelCall]
  >;
  /** One more budget, for your account at the provider. It is blocked while the provider's quota is used up. */
  readonly provider?: ByRequest<BudgetKey<NoInfer<Name>>, [call: ModelCall]>;
  /**
   * Prices by the exact name of the model. If a budget counts money, a model without a price is rejected. A function
   * receives the estimate before the call, and the usage after it, so a price may depend on the length of the input.
   */
  readonly prices?:
    | Readonly<Record<string, Price>>
    | ((call: ModelCall, usage: TokenUsage) => Price | undefined);
  /** Counts the tokens of a text, for estimates. Default: 0.25 for a character, and 0.8 for an East Asian one. */
  readonly countTokens?: (text: string) => number;
  /** The estimate of the output if a request sets no maximum. Default 4,096. */
  readonly defaultOutputTokens?: number;
  /**
   * The cost of a call that times out or is aborted before the response begins. Default: "input" for a stream without
   * hidden reasoning. Otherwise "estimate", because the model may have made the whole answer.
   */
  readonly unansweredCost?: "input" | "estimate";
  /** How long a call may wait for its turn, e.g. "30s". Default: it is denied at once. */
  readonly maxWait?: string | 0;
  /** The longest pause that a response can cause for `provider`, up to "1d". Default "1h". */
  readonly maxPause?: string;
  /** A response is ended if its buffer is full and nobody reads it for this long. Default "1m". */
  readonly readTimeout?: string;
  /** Receives the errors of the limiter and of your functions. Default: the console. */
  readonly onError?: (error: unknown) => void;
  /** Called once for each kind of call that is not counted exactly. Default: a process warning. */
  readonly onWarning?: (warning: Warning) => void;
}

const FUNCTION_OPTIONS = ["countTokens", "onError", "onWarning"];
const VALUE_OPTIONS = [
  "limiter",
  "budgets",
  "provider",
  "prices",
  "defaultOutputTokens",
  "unansweredCost",
  "maxWait",
  "maxPause",
  "readTimeout",
];
const UNITS = ["input", "uncachedInput", "output", "tokens", "microdollars"];
const TOKEN_KINDS = [
  "input",
  "output",
  "cacheRead",
  "cacheWrite",
  "cacheWriteLong",
  "audioInput",
  "audioOutput",
] as const;
const MAX_DOLLARS_PER_MILLION = 1_000_000;

/**
 * Durations are validated later, when they are read.
 * @param owner the name of the public function, for error messages.
 * @param extraOptions names of further options, which the caller validates.
 */
export function validateBudget(
  owner: string,
  options: BudgetOptions,
  extraOptions: string[] = [],
): void {
  validateOptions(owner, options, [...VALUE_OPTIONS, ...FUNCTION_OPTIONS, ...extraOptions]);
  const { limiter, budgets, provider, prices = {}, defaultOutputTokens } = options;
  validatePort("limiter", limiter ?? null, "schedule");

  const allBudgets = [budgets ?? [], provider ?? []].flat();
  if (allBudgets.length === 0) {
    throw optionError("budgets", "a policy with a key, or a list", budgets);
  }
  for (const budget of allBudgets) {
    if (typeof budget !== "function") describeBudget(limiter, budget);
  }

  for (const [name, value] of Object.entries(options)) {
    if (FUNCTION_OPTIONS.includes(name)) validateFunction(name, value);
  }

  // A function has no entries. Its results are validated at each call.
  if (!isObjectLike(prices)) {
    throw optionError("prices", "an object by model, or a function", prices);
  }
  for (const [model, price] of Object.entries(prices)) validatePrice(model, price);

  if (defaultOutputTokens !== undefined) {
    positiveInteger("defaultOutputTokens", defaultOutputTokens, MAX_UNITS);
  }
  validateWord("unansweredCost", options.unansweredCost ?? "input", ["input", "estimate"]);
}

/** Describes the limits of a budget. Throws if its policy is unknown, or has a unit that model calls do not have. */
export function describeBudget(limiter: Limiter, budget: BudgetKey): PolicyDescription {
  const description = limiter.describe(budget.policy!, budget.key, budget);

  for (const { name, unit } of description.limits) {
    if (unit === undefined || UNITS.includes(unit)) continue;
    const expected = `${joinWords(UNITS)} for the limit ${show(name)} of the budget ${show(budget.policy)}`;
    throw optionError("unit", expected, unit, didYouMean(unit, UNITS));
  }
  return description;
}

export function validatePrice(model: string, price: Price): void {
  validateOptions(["prices", model], price, TOKEN_KINDS);

  for (const kind of TOKEN_KINDS) {
    const isRequired = kind === "input" || kind === "output";
    if (isRequired || price[kind] !== undefined) {
      validateNumber(["prices", model, kind], price[kind], {
        min: 0,
        max: MAX_DOLLARS_PER_MILLION,
      });
    }
  }
}
