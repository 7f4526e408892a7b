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

/** Reads OpenAI's format, with the variations of compatible servers. */
export function openAiTokens(usage: Json): Tokens {
  if (!usage) return {};

  const prompt = largestCount(usage, ["prompt_tokens", "input_tokens"]);
  const completion = largestCount(usage, ["completion_tokens", "output_tokens"]);
  const total = countOf(usage.total_tokens) ?? 0;

  // The part of the total that is in neither count.
  const unexplained = Math.max(total - (prompt ?? 0) - (completion ?? 0), 0);
  if (prompt === undefined) return { input: unexplained, output: completion };

  // Servers put a detail either beside the totals, or into an object of its own.
  const inputDetails = { ...usage, ...usage.input_tokens_details, ...usage.prompt_tokens_details };
  const outputDetails = {
    ...usage,
    ...usage.output_tokens_details,
    ...usage.completion_tokens_details,
  };

  const cacheRead = largestCount(inputDetails, CACHE_READ_FIELDS) ?? 0;
  const cacheWrite = largestCount(inputDetails, CACHE_WRITE_FIELDS) ?? 0;
  const input = includeCache({ prompt, cached: cacheRead + cacheWrite, unexplained });

  const reasoning = countOf(outputDetails.reasoning_tokens) ?? 0;
  const output = includeReasoning({
    completion: completion ?? 0,
    reasoning,
    restOfTotal: total - input,
  });
  const isOutputKnown = completion !== undefined || unexplained > 0;

  return {
    input,
    output: isOutputKnown ? output : undefined,
    cacheRead,
    cacheWrite,
    cacheWriteLong: countOf(inputDetails.cache_write_tokens_details?.ttl_12h_tokens),
    audioInput: countOf(inputDetails.audio_tokens),
    audioOutput: countOf(outputDetails.audio_tokens),
  };
}

/**
 * Some gateways in front of Anthropic leave the cache out of the prompt's count. With a prompt of 100 and a completion
 * of 10, that shows in more than 100 cached tokens, or in 80 cached tokens and a total of 190.
 */
function includeCache(counts: { prompt: number; cached: number; unexplained: number }): number {
  const { prompt, cached, unexplained } = counts;
  const isLeftOut = cached > prompt || cached === unexplained;
  return isLeftOut ? prompt + cached : prompt;
}

/**
 * xAI and Gemini leave the reasoning out of the completion's count. 30 reasoning tokens cannot be part of a completion
 * of 10, so the output is 40. And with an input of 100, a total of 115 shows that the output is at least 15.
 */
function includeReasoning(counts: {
  completion: number;
  reasoning: number;
  restOfTotal: number;
}): number {
  const { completion, reasoning, restOfTotal } = counts;
  const isLeftOut = reasoning > completion;
  return Math.max(isLeftOut ? completion + reasoning : completion, restOfTotal);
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
