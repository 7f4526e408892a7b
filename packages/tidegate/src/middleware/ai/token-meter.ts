// Measures one call: its estimate, and at the end its cost and its outcome.

import { outcomeOfError } from "../../algorithms/adaptive/outcomes.ts";
import type { SettleOptions } from "../../limiter.ts";
import { createSystemClock } from "../../runtime/system-clock.ts";
import type { BudgetOptions, ModelCall, Price } from "./options.ts";
import { type Failure, isFree } from "./refused-call.ts";
import {
  type CallCost,
  countByCharacters,
  estimateInput,
  mapUnits,
  type Tokens,
  unitsOf,
} from "./tokens.ts";

/** A call with the inputs of its estimate. */
export interface Asked {
  readonly call: ModelCall;
  readonly prompt: unknown;
  /** The most output of one answer, if the request bounds it. */
  readonly bound: number | undefined;
  readonly answers: number;
  readonly signal: AbortSignal | undefined;
}

/** The facts in one event of a response. */
export interface UsageReport {
  /** New output, if it is a string. */
  readonly text?: unknown;
  readonly usage?: Tokens | undefined;
  /** Whether `usage` is that of the whole call. */
  readonly isFinal?: boolean;
  /** The error of an error event. */
  readonly error?: { readonly type?: unknown } | undefined;
}

const clock = /* @__PURE__ */ createSystemClock();

export class TokenMeter {
  readonly estimate: CallCost;
  isFinal = false;
  #usage: Tokens = {};
  /** Tokens of the text that has arrived. */
  #seen = 0;
  #error: UsageReport["error"];
  #sentUs = 0;
  #firstTextMs: number | undefined;
  readonly #tokens: { input: number; output: number };
  readonly #price: Price | undefined;
  readonly #count: (text: string) => number;

  constructor({ prompt, bound, answers }: Asked, price: Price | undefined, options: BudgetOptions) {
    this.#count = options.countTokens ?? countByCharacters;
    const output = (bound ?? options.defaultOutputTokens ?? 4_096) * answers;
    this.#tokens = { input: estimateInput(prompt, this.#count), output };
    this.#price = price;
    this.estimate = unitsOf(this.#tokens, price);
  }

  start(): void {
    this.#sentUs = clock.steady();
  }

  note({ text, usage, isFinal = false, error }: UsageReport): void {
    this.#error ??= error;
    // Each call has input. Some servers send zeros in place of null.
    if (usage?.input) {
      this.#usage = usage;
      this.isFinal = isFinal && usage.output !== undefined;
    }
    if (typeof text !== "string" || text === "") return;
    this.#firstTextMs ??= (clock.steady() - this.#sentUs) / 1_000;
    this.#seen += this.#count(text);
  }

  /** For adaptive limits. The length of a stream is no sign of load, so its latency is that of its first text. */
  outcome(isComplete: boolean, failure: Failure | undefined): SettleOptions {
    const latencyMs = this.#firstTextMs;
    if (failure?.statusCode === 529 || this.#error?.type === "overloaded_error")
      return { outcome: "overload", latencyMs };
    const isSuccess = (this.isFinal || isComplete) && !this.#error;
    return { outcome: isSuccess ? "success" : outcomeOfError(failure), latencyMs };
  }

  /** Without the final usage, the unknown part stays as it was reserved, unless more has arrived. */
  used(reserved: CallCost, failure: Failure | undefined): CallCost {
    if (this.isFinal || isFree(failure)) return unitsOf(this.#usage, this.#price);
    const seen = Math.max(this.#seen, this.#usage.output ?? 0);
    // Before the first text, the provider may still reject the input.
    const input = this.#usage.input ?? (seen > 0 ? this.#tokens.input : 0);
    const least = unitsOf({ ...this.#usage, input, output: seen }, this.#price);
    const output = Math.max(seen, this.#tokens.output);
    const likely = unitsOf({ ...this.#tokens, ...this.#usage, output }, this.#price);
    return mapUnits(likely, (amount, unit) =>
      reserved[unit]! < this.estimate[unit]!
        ? Math.max(Math.min(amount, reserved[unit]!), least[unit]!)
        : amount,
    );
  }
}
