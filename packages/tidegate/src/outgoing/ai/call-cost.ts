// Converts the tokens of a model call to its cost in each unit that a limit can count.

import { MAX_UNITS } from "../../options/options.ts";
import type { Price, TokenUsage } from "./options.ts";
import type { Tokens } from "./tokens.ts";

/** Whole amounts by unit: "input", "uncachedInput", "output", "tokens" and "microdollars". */
export type CallCost = Record<string, number>;

/** Without this tolerance, a product such as 30 × 0.1 = 3.0000000000000004 would be rounded up to 4. */
const FLOATING_POINT_ERROR = 1e-6;

/** Without a price, the call costs no money. */
export function computeCallCost(tokens: Tokens, price: Price | undefined): CallCost {
  const usage = completeUsage(tokens);
  const { input, output, cacheRead } = usage;

  const exact = {
    input,
    uncachedInput: input - cacheRead,
    output,
    tokens: input + output,
    microdollars: price ? computeMicrodollars(usage, price) : 0,
  };
  return mapUnits(exact, roundUp);
}

/** Fills in 0 for the kinds of tokens that were not reported. */
export function completeUsage(tokens: Tokens): TokenUsage {
  const { input = 0, output = 0, cacheRead = 0, cacheWrite = 0, cacheWriteLong = 0 } = tokens;
  const { audioInput = 0, audioOutput = 0 } = tokens;
  return { input, output, cacheRead, cacheWrite, cacheWriteLong, audioInput, audioOutput };
}

export function mapUnits(cost: CallCost, map: (amount: number, unit: string) => number): CallCost {
  return Object.fromEntries(
    Object.entries(cost).map(([unit, amount]) => [unit, map(amount, unit)]),
  );
}

/** A price is in dollars for a million tokens, which equals microdollars for one. */
function computeMicrodollars(usage: TokenUsage, price: Price): number {
  const { input, output, cacheRead, cacheWrite, cacheWriteLong, audioInput, audioOutput } = usage;

  // The totals include the kinds that have a price of their own.
  const plainInput = Math.max(input - cacheRead - cacheWrite - audioInput, 0);
  const cacheWriteShort = Math.max(cacheWrite - cacheWriteLong, 0);
  const plainOutput = Math.max(output - audioOutput, 0);

  const cacheWritePrice = price.cacheWrite ?? price.input;
  return (
    plainInput * price.input +
    cacheRead * (price.cacheRead ?? price.input) +
    cacheWriteShort * cacheWritePrice +
    cacheWriteLong * (price.cacheWriteLong ?? cacheWritePrice) +
    audioInput * (price.audioInput ?? price.input) +
    plainOutput * price.output +
    audioOutput * (price.audioOutput ?? price.output)
  );
}

function roundUp(amount: number): number {
  return Math.min(Math.max(Math.ceil(amount - FLOATING_POINT_ERROR), 0), MAX_UNITS);
}
