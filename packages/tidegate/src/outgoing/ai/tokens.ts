// Estimates of tokens, and their cost in the units of limits.

import { MAX_UNITS } from "../../options/options.ts";
import type { Price, TokenUsage } from "./options.ts";

// biome-ignore lint/suspicious/noExplicitAny: JSON from outside. Numbers pass countOf() before they are used.
export type Json = any;

/** A count is undefined if it was not reported. */
export type Tokens = { readonly [Kind in keyof TokenUsage]?: number | undefined };

export type CallCost = Record<string, number>;

/** For an image, a sound or a file. The length of its base64 has little to do with its tokens. */
const MEDIA_TOKENS = 1_600;
const MEDIA_TYPE = /^(?:image_url|input_(?:image|audio|file)|file|base64|url|data)$/;
/** Other fields, such as the input of a tool, are free JSON. Any text could pose as a file there. */
const WITH_MEDIA = ["content", "source", "output", "value"];

const FIRST_WIDE = 0x2e80;

/** Characters ÷ 4 alone is about 70 % too low for Chinese and Japanese. */
export function countByCharacters(text: string): number {
  let wide = 0;
  for (let index = 0; index < text.length; index += 1)
    if (text.charCodeAt(index) >= FIRST_WIDE) wide += 1;
  return 0.25 * (text.length - wide) + 0.8 * wide;
}

/**
 * Counts the tokens that a text has at least: one for a word, and one for four East Asian characters. In 528 languages,
 * that is at most 0.86 of OpenAI's count. The text may come in any pieces.
 */
export class WordCounter {
  #words = 0;
  #isInWord = false;

  get count(): number {
    return Math.floor(this.#words);
  }

  add(text: string): void {
    for (let index = 0; index < text.length; index += 1) {
      const code = text.charCodeAt(index);
      const isInWord = code > 0x20 && code < FIRST_WIDE;
      if (code >= FIRST_WIDE) this.#words += 0.25;
      else if (isInWord && !this.#isInWord) this.#words += 1;
      this.#isInWord = isInWord;
    }
  }
}

/** Estimates the input from its JSON, so that tools and schemas count too. */
export function estimateInput(prompt: unknown, count: (text: string) => number): number {
  let media = 0;
  const dropMedia = (value: Json): unknown => {
    if (Array.isArray(value)) return value.map(dropMedia);
    if (typeof value !== "object" || value === null) return value;
    const isPart = value !== prompt && !value.role && typeof value.type === "string";
    if (isPart && MEDIA_TYPE.test(value.type) && value.data?.type !== "text") {
      media += 1;
      return undefined;
    }
    const copy = { ...value };
    // Ollama's own API has the images beside the text of a message or a request.
    if ((value === prompt || value.role) && Array.isArray(value.images)) {
      media += value.images.length;
      copy.images = undefined;
    }
    for (const name of value === prompt ? ["messages", "input"] : WITH_MEDIA)
      if (name in value) copy[name] = dropMedia(value[name]);
    return copy;
  };
  return count(JSON.stringify(dropMedia(prompt))) + media * MEDIA_TOKENS;
}

/** Returns a count from a request or a response; undefined if the value is none. */
export function countOf(value: unknown): number | undefined {
  return typeof value === "number" && value >= 0 ? Math.min(value, MAX_UNITS) : undefined;
}

/** Returns the objects in a list from outside; none if the value is no list. */
export function listOf(value: unknown): Json[] {
  return Array.isArray(value) ? value.filter((element) => Object(element) === element) : [];
}

/** @param priceOf returns the price of a usage; undefined if it is free. */
export function computeCallCost(
  tokens: Tokens,
  priceOf: (usage: TokenUsage) => Price | undefined,
): CallCost {
  const { input = 0, output = 0, cacheRead = 0, cacheWrite = 0, cacheWriteLong = 0 } = tokens;
  const { audioInput = 0, audioOutput = 0 } = tokens;
  const usage = { input, output, cacheRead, cacheWrite, cacheWriteLong, audioInput, audioOutput };
  const price = priceOf(usage) ?? { input: 0, output: 0 };
  const writePrice = price.cacheWrite ?? price.input;
  const microdollars =
    Math.max(input - cacheRead - cacheWrite - audioInput, 0) * price.input +
    cacheRead * (price.cacheRead ?? price.input) +
    Math.max(cacheWrite - cacheWriteLong, 0) * writePrice +
    cacheWriteLong * (price.cacheWriteLong ?? writePrice) +
    audioInput * (price.audioInput ?? price.input) +
    Math.max(output - audioOutput, 0) * price.output +
    audioOutput * (price.audioOutput ?? price.output);
  const uncachedInput = input - cacheRead;
  const units = { input, uncachedInput, output, tokens: input + output, microdollars };
  // Rounds up, but not for the error of a product such as 30 × 0.1.
  return mapUnits(units, (amount) => Math.min(Math.max(Math.ceil(amount - 1e-6), 0), MAX_UNITS));
}

export function mapUnits(units: CallCost, map: (amount: number, unit: string) => number): CallCost {
  return Object.fromEntries(Object.entries(units).map(([unit, value]) => [unit, map(value, unit)]));
}
