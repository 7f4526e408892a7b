// Reads the output and the token usage of a language model from the results of the Vercel AI SDK.

import { countOf, type Json, objectsIn } from "../json.ts";
import type { UsageReport } from "../response-tally.ts";
import type { Tokens } from "../tokens.ts";
import { textOfBlocks } from "./output-text.ts";
import { anthropicTokens, openAiTokens } from "./usage-formats.ts";

/** Reads a part of a stream, or the result of a call without one. Only a result or the last part has a usage. */
export function readSdkPart(part: Json): UsageReport {
  const { usage, finishReason } = part;
  if (usage === undefined) return { text: part.delta, error: part.error, model: part.modelId };

  const text = textOfBlocks(part.content);
  const hasFailed = ["error", "interrupted"].includes(finishReason?.unified);

  // OpenAI's Responses API reports a usage only at its end, so that usage is final even after a failure.
  const isFromResponsesApi = usage.raw?.input_tokens_details !== undefined;

  // The SDK also gives a stream a reason if it was cut off, but then the provider has sent no raw one. A result with
  // content is always whole.
  const hasFinished = !hasFailed && Boolean(finishReason?.raw || text);

  return {
    text,
    model: part.response?.modelId,
    usage: readTokens(usage),
    isFinal: !hasFailed || isFromResponsesApi,
    finishReason: hasFinished ? finishReason?.unified : undefined,
  };
}

/**
 * Prefers the provider's raw usage if its format is known. The SDK's own numbers lack the lifetime of cache writes, an
 * advisor's tokens, sound, and some servers' reasoning.
 */
function readTokens({ inputTokens, outputTokens, raw }: Json): Tokens {
  if (raw?.cache_creation || raw?.iterations) return anthropicTokens(raw);
  if (raw?.prompt_tokens !== undefined) return openAiTokens(raw);

  return {
    input: countOf(inputTokens?.total),
    output: countOf(outputTokens?.total),
    cacheRead: countOf(inputTokens?.cacheRead),
    cacheWrite: countOf(inputTokens?.cacheWrite),
    audioInput: googleAudioTokens(raw?.promptTokensDetails),
    audioOutput: googleAudioTokens(raw?.candidatesTokensDetails),
  };
}

function googleAudioTokens(details: Json): number | undefined {
  const audio = objectsIn(details).find(({ modality }) => modality === "AUDIO");
  return countOf(audio?.tokenCount);
}
