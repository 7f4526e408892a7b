// The formats in which servers report a usage.

import { countOf, type Json, listOf, type Tokens } from "../tokens.ts";

/** Reads OpenAI's format, with the other names and sums of compatible servers. */
export function openAiTokens(usage: Json): Tokens {
  if (!usage) return {};
  // Servers put a detail beside the totals, or into an object of its own.
  const ofInput = { ...usage, ...usage.input_tokens_details, ...usage.prompt_tokens_details };
  const ofOutput = { ...usage, ...usage.output_tokens_details, ...usage.completion_tokens_details };
  const prompt = largest(usage, ["prompt_tokens", "input_tokens"]);
  const completion = largest(usage, ["completion_tokens", "output_tokens"]);
  const cacheRead = largest(ofInput, CACHE_READS) ?? 0;
  const cacheWrite = largest(ofInput, CACHE_WRITES) ?? 0;
  const total = countOf(usage.total_tokens) ?? 0;
  const rest = Math.max(total - (prompt ?? 0) - (completion ?? 0), 0);
  if (prompt === undefined) return { input: rest, output: completion };
  // Some gateways in front of Anthropic leave the cache out of the prompt's count.
  const cached = cacheRead + cacheWrite;
  const input = cached > prompt || cached === rest ? prompt + cached : prompt;
  // xAI and Gemini leave the reasoning out of the completion's count. The total has it.
  const reasoning = countOf(ofOutput.reasoning_tokens) ?? 0;
  const withReasoning = (count: number) => (reasoning > count ? count + reasoning : count);
  return {
    input,
    output:
      completion === undefined && rest === 0
        ? undefined
        : Math.max(withReasoning(completion ?? 0), total - input),
    cacheRead,
    cacheWrite,
    cacheWriteLong: countOf(ofInput.cache_write_tokens_details?.ttl_12h_tokens),
    audioInput: countOf(ofInput.audio_tokens),
    audioOutput: countOf(ofOutput.audio_tokens),
  };
}

const CACHE_READS = [
  "cached_tokens",
  "cache_read_input_tokens",
  "prompt_cache_hit_tokens", // DeepSeek
  "num_cached_tokens", // Mistral
];
const CACHE_WRITES = ["cache_write_tokens", "cache_creation_input_tokens", "cache_creation_tokens"];

/** Returns the largest count in some fields; undefined if none has one. */
export function largest(object: Json, fields: readonly string[]): number | undefined {
  const counts = fields.flatMap((field) => countOf(object?.[field]) ?? []);
  return counts.length === 0 ? undefined : Math.max(...counts);
}

/** Anthropic's input excludes the cache, and its totals exclude two kinds of iterations. */
export function anthropicTokens(usage: Json): Tokens {
  const all = [
    usage,
    ...listOf(usage.iterations).filter(({ type }) => /^(?:compaction|advisor_message)$/.test(type)),
  ];
  const sum = (read: (entry: Json) => unknown) =>
    all.reduce((tokens, entry) => tokens + (countOf(read(entry)) ?? 0), 0);
  const cacheRead = sum((entry) => entry.cache_read_input_tokens);
  const cacheWrite = sum((entry) => entry.cache_creation_input_tokens);
  return {
    input: sum((entry) => entry.input_tokens) + cacheRead + cacheWrite,
    output:
      countOf(usage.output_tokens) === undefined ? undefined : sum((entry) => entry.output_tokens),
    cacheRead,
    cacheWrite,
    cacheWriteLong: sum((entry) => entry.cache_creation?.ephemeral_1h_input_tokens),
  };
}
