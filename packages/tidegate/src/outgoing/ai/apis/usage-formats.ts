// Converts the token usage that a model's server reports to our own form. In ours, `input` includes cached tokens, and
// `output` includes reasoning. Servers differ in both, and in their names for the fields.

import { countOf, type Json, largestCount, objectsIn } from "../json.ts";
import type { Tokens } from "../tokens.ts";

const CACHE_READ_FIELDS = [
  "cached_tokens",
  "cache_read_input_tokens",
  "prompt_cache_hit_tokens", // DeepSeek
  "num_cached_tokens", // Mistral
];
const CACHE_WRITE_FIELDS = [
  "cache_write_tokens",
  "cache_creation_input_tokens",
  "cache_creation_tokens",
];

/** The three main counts in OpenAI's format, as the server states them. */
interface StatedCounts {
  readonly prompt: number | undefined;
  readonly completion: number | undefined;
  /** 0 if the server states none. */
  readonly total: number;
}

/** Reads OpenAI's format, with the variations of compatible servers. */
export function openAiTokens(usage: Json): Tokens {
  if (!usage) return {};

  const stated: StatedCounts = {
    prompt: largestCount(usage, ["prompt_tokens", "input_tokens"]),
    completion: largestCount(usage, ["completion_tokens", "output_tokens"]),
    total: countOf(usage.total_tokens) ?? 0,
  };
  if (stated.prompt === undefined) return { input: onlyInTotal(stated), output: stated.completion };

  // Servers put a detail either beside the main counts, or into an object of its own.
  const inputDetails = { ...usage, ...usage.input_tokens_details, ...usage.prompt_tokens_details };
  const outputDetails = {
    ...usage,
    ...usage.output_tokens_details,
    ...usage.completion_tokens_details,
  };
  const cacheRead = largestCount(inputDetails, CACHE_READ_FIELDS) ?? 0;
  const cacheWrite = largestCount(inputDetails, CACHE_WRITE_FIELDS) ?? 0;
  const reasoning = countOf(outputDetails.reasoning_tokens) ?? 0;

  const input = stated.prompt + cacheLeftOut(stated, cacheRead + cacheWrite);
  return {
    input,
    output: wholeOutput(stated, { input, reasoning }),
    cacheRead,
    cacheWrite,
    cacheWriteLong: countOf(inputDetails.cache_write_tokens_details?.ttl_12h_tokens),
    audioInput: countOf(inputDetails.audio_tokens),
    audioOutput: countOf(outputDetails.audio_tokens),
  };
}

/** Returns the tokens that the total has beyond the prompt and the completion. With OpenAI itself, there are none. */
function onlyInTotal({ prompt = 0, completion = 0, total }: StatedCounts): number {
  return Math.max(total - prompt - completion, 0);
}

/** Returns the cached tokens that the prompt's count lacks. Some gateways in front of Anthropic leave them out. */
function cacheLeftOut(stated: StatedCounts, cached: number): number {
  const { prompt = 0 } = stated;
  const cannotBeInPrompt = cached > prompt;
  const isAddedToTotal = cached === onlyInTotal(stated);
  return cannotBeInPrompt || isAddedToTotal ? cached : 0;
}

/** Returns the output with the reasoning, which xAI and Gemini leave out of the completion; undefined if unknown. */
function wholeOutput(
  stated: StatedCounts,
  { input, reasoning }: { input: number; reasoning: number },
): number | undefined {
  if (stated.completion === undefined && onlyInTotal(stated) === 0) return undefined;

  const { completion = 0, total } = stated;
  const cannotBeInCompletion = reasoning > completion;
  const sumOfCounts = cannotBeInCompletion ? completion + reasoning : completion;

  // Shorter reasoning shows only in the total: whatever is not input must be output.
  return Math.max(sumOfCounts, total - input);
}

/** The steps of a call that Anthropic bills, but leaves out of its totals. */
const EXTRA_ITERATION = /^(?:compaction|advisor_message)$/;

/** Reads Anthropic's format, whose `input_tokens` excludes the cache. */
export function anthropicTokens(usage: Json): Tokens {
  const extraIterations = objectsIn(usage.iterations).filter(({ type }) =>
    EXTRA_ITERATION.test(type),
  );
  const entries = [usage, ...extraIterations];
  const sum = (read: (entry: Json) => unknown) =>
    entries.reduce((total, entry) => total + (countOf(read(entry)) ?? 0), 0);

  const cacheRead = sum((entry) => entry.cache_read_input_tokens);
  const cacheWrite = sum((entry) => entry.cache_creation_input_tokens);
  const isOutputKnown = countOf(usage.output_tokens) !== undefined;

  return {
    input: sum((entry) => entry.input_tokens) + cacheRead + cacheWrite,
    output: isOutputKnown ? sum((entry) => entry.output_tokens) : undefined,
    cacheRead,
    cacheWrite,
    cacheWriteLong: sum((entry) => entry.cache_creation?.ephemeral_1h_input_tokens),
  };
}
