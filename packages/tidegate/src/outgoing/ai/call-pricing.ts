// Applies the option `prices` to one model call: first to its estimated tokens, and at its end to the measured ones.

import type { PolicyDescription } from "../../limiter.ts";
import { show } from "../../options/problem.ts";
import { type CallCost, completeUsage, computeCallCost, mapUnits } from "./call-cost.ts";
import { DeniedCall } from "./denied-call.ts";
import {
  type BudgetOptions,
  type ModelCall,
  type Price,
  type TokenUsage,
  validatePrice,
} from "./options.ts";
import type { Reporter } from "./reporter.ts";
import type { MeasuredTokens } from "./token-meter.ts";
import type { Tokens } from "./tokens.ts";

const ADD_AUDIO_PRICES = "add audioInput and audioOutput to its price";
/** Audio behind the id of a file shows only in the response, when it is too late to reject the call. */
const UNFORESEEN_AUDIO = `A model reported audio, which was charged at the text price; ${ADD_AUDIO_PRICES}.`;

export class CallPricing {
  readonly estimatedCost: CallCost;
  /** False for audio without a price of its own too, because it may cost 16 times as much as text. */
  readonly hasPrice: boolean;

  readonly #call: ModelCall;
  readonly #options: Pick<BudgetOptions, "prices">;
  readonly #reporter: Reporter;
  /** The price for the estimate. If `prices` is a function, it may return another one for the actual usage. */
  readonly #initialPrice: Price | undefined;

  constructor(
    call: ModelCall,
    estimate: Tokens,
    options: Pick<BudgetOptions, "prices">,
    reporter: Reporter,
  ) {
    this.#call = call;
    this.#options = options;
    this.#reporter = reporter;

    const usage = completeUsage(estimate);
    const price = this.#findPrice(usage);
    this.#initialPrice = price;
    this.hasPrice = price ? !lacksAudioPrice(price, usage) : false;
    this.estimatedCost = computeCallCost(estimate, price);
  }

  /** For a model without a price: warns, and returns an error if the call would escape an enforced limit of money. */
  handleMissingPrice(policies: readonly PolicyDescription[]): DeniedCall | undefined {
    const model = show(this.#call.model);
    const message = this.#initialPrice
      ? `The model ${model} has no price for audio; use text, or ${ADD_AUDIO_PRICES}.`
      : `The model ${model} has no price; choose another, or add it to the prices option.`;
    const moneyPolicies = policies.filter(countsMoney);
    if (moneyPolicies.length > 0 || this.#options.prices) {
      this.#reporter.warn("TIDEGATE_NO_PRICE", message);
    }

    const isEnforced = moneyPolicies.some(({ shadow }) => !shadow);
    return isEnforced ? new DeniedCall(400, message, null) : undefined;
  }

  /**
   * Returns the final charge for each budget, given the cost that was reserved under it. That is usually the cost of
   * the likely tokens, which are the estimate if the call was cut off.
   *
   * But an estimate of 100,000 tokens is lowered to reserve only 50,000 if that is the whole limit, and must not come
   * back as a debt. So the charge then stops at 50,000, unless the response shows more: its floor is always charged.
   */
  finalCosts(tokens: MeasuredTokens, reservedCosts: readonly CallCost[]): CallCost[] {
    const likely = this.#costOf(tokens.likely);
    const floor = tokens.floor === tokens.likely ? likely : this.#costOf(tokens.floor);

    return reservedCosts.map((reserved) =>
      mapUnits(likely, (amount, unit) => {
        const wasLowered = reserved[unit]! < this.estimatedCost[unit]!;
        return wasLowered ? Math.max(Math.min(amount, reserved[unit]!), floor[unit]!) : amount;
      }),
    );
  }

  #costOf(tokens: Tokens): CallCost {
    const usage = completeUsage(tokens);

    // The call has already run, so it must be charged even if `prices` now fails or has no price for this usage.
    let price = this.#initialPrice;
    try {
      price = this.#findPrice(usage) ?? price;
    } catch (error) {
      this.#reporter.error(error);
    }

    if (price && lacksAudioPrice(price, usage)) {
      this.#reporter.warn("TIDEGATE_NO_PRICE", UNFORESEEN_AUDIO, "audio");
    }
    return computeCallCost(tokens, price);
  }

  #findPrice(usage: TokenUsage): Price | undefined {
    const { prices = {} } = this.#options;
    const { model } = this.#call;
    if (typeof prices !== "function") {
      return Object.hasOwn(prices, model) ? prices[model] : undefined;
    }

    const price = prices(this.#call, usage);
    if (price !== undefined) validatePrice(model, price);
    return price;
  }
}

export function countsMoney({ limits }: PolicyDescription): boolean {
  return limits.some(({ unit }) => unit === "microdollars");
}

function lacksAudioPrice(price: Price, usage: TokenUsage): boolean {
  const kinds = ["audioInput", "audioOutput"] as const;
  return kinds.some((kind) => usage[kind] > 0 && price[kind] === undefined);
}
