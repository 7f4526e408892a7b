// The HTTP APIs of OpenAI, Anthropic and Ollama: how to recognise each, where its requests limit the output, and where
// its responses have the text and the token usage. To count the calls of another API, add an entry to APIS.

import { countOf, type Json, largestCount, objectsIn } from "../json.ts";
import type { UsageReport } from "../response-tally.ts";
import type { ModelRequest } from "../token-meter.ts";
import { countPrompts, createChatReader } from "./chat-reader.ts";
import { textOf, textOfBlocks } from "./output-text.ts";
import { anthropicTokens, openAiTokens } from "./usage-formats.ts";

/** Receives each event of a stream, or the whole body of another response. */
type EventReader = (event: Json) => UsageReport;

export interface Api {
  readonly path: RegExp;
  /**
   * Returns the most tokens of one answer, if the request sets a maximum. It reads only this API's own fields, because
   * the server would ignore those of another, and a caller could lower its estimate with them.
   */
  readonly maxOutput: (body: Json) => number | undefined;
  /** Creates the reader for the response to one request. */
  readonly createReader: (body: Json) => EventReader;
  /** Whether a stream reports its usage only if the request sets `stream_options.include_usage`. */
  readonly hasOptionalUsage?: boolean;
  /** Whether it is Ollama's own API. That streams by default, and has its own form of an error. */
  readonly isOllama?: boolean;
  /** Whether it returns vectors, and so has neither output tokens nor a stream by default. */
  readonly isEmbedding?: boolean;
}

export const APIS: readonly Api[] = [
  // OpenAI
  {
    path: /\/completions$/,
    maxOutput: (body) => maximumIn(body, ["max_completion_tokens", "max_tokens"]),
    createReader: createChatReader,
    hasOptionalUsage: true,
  },
  {
    path: /\/responses(?:\/compact)?$/,
    maxOutput: (body) => maximumIn(body, ["max_output_tokens"]),
    createReader: () => readResponsesEvent,
  },
  // Anthropic
  {
    path: /\/v1\/messages$/,
    maxOutput: (body) => maximumIn(body, ["max_tokens"]),
    createReader: createAnthropicReader,
  },
  // Ollama
  {
    path: /\/api\/(?:chat|generate)$/,
    maxOutput: (body) => maximumIn(body.options, ["num_predict"]),
    createReader: () => readOllamaEvent,
    isOllama: true,
  },
  {
    path: /\/api\/embed(?:dings)?$/,
    maxOutput: () => 0,
    createReader: () => readEmbedding,
    isOllama: true,
    isEmbedding: true,
  },
  // OpenAI's embeddings. The first match wins, so they must come after Ollama's.
  {
    path: /\/embeddings$/,
    maxOutput: () => 0,
    createReader: () => readEmbedding,
    isEmbedding: true,
  },
];

/** POSTs that run no model: counts of tokens, and Ollama's description of a model. */
export const NO_MODEL_PATH = /\/(?:count_tokens|input_tokens|api\/show)$/;

/**
 * POSTs that cost money, but that no API above counts: images, audio, videos, batches, fine-tuning and assistants. The
 * common words need a prefix like /v1, as a limited `fetch` may replace the global one, and call other services.
 */
export const PAID_PATHS: readonly RegExp[] = [
  /\/images\/(?:generations|edits|variations)$/,
  /\/audio\/(?:speech|transcriptions|translations)$/,
  /\/(?:v1|openai)\/videos(?:\/[^/]+\/remix)?$/,
  /\/(?:v1|openai)\/(?:messages\/)?batches$/,
  /\/fine_tuning\/jobs$/,
  /\/(?:v1|openai)\/threads\/(?:[^/]+\/)?runs(?:\/[^/]+\/submit_tool_outputs)?$/,
  /\/(?:v1|openai)\/realtime\/calls$/,
];

/** Any path of Ollama's own API, even one that is not counted. */
export const OLLAMA_PATH = /\/api\/\w+$/;

export function readOutputSettings(
  api: Api,
  body: Json,
): Pick<ModelRequest, "maxOutput" | "answers" | "isStream"> {
  const maxOutput = api.maxOutput(body);
  const answersPerPrompt = Math.max(largestCount(body, ["n", "best_of"]) ?? 1, 1);

  const streamsByDefault = api.isOllama && !api.isEmbedding;
  const isStream = (body.stream ?? streamsByDefault) === true;

  return { maxOutput, answers: answersPerPrompt * countPrompts(body), isStream };
}

/** A maximum of 0 counts as not set. */
function maximumIn(settings: Json, fields: readonly string[]): number | undefined {
  return largestCount(settings, fields) || undefined;
}

/** Reads OpenAI's Responses API. Some events of a stream carry the response so far, whose text came in deltas. */
function readResponsesEvent(event: Json): UsageReport {
  const { usage, status, error, model, output } = event.response ?? event;
  const wholeText = event.response ? "" : textOfItems(output);
  const isAudio = /audio/.test(event.type);

  return {
    error: event.type === "error" ? event : error,
    model,
    text: isAudio ? undefined : (event.delta ?? wholeText),
    usage: openAiTokens(usage),
    isFinal: status !== "queued" && status !== "in_progress",
    finishReason: status === "completed" ? "stop" : undefined,
  };
}

function textOfItems(output: Json): string {
  // A compaction returns the user's messages too. Items without a role, such as calls of tools, are the model's.
  const generated = objectsIn(output).filter(({ role = "assistant" }) => role === "assistant");
  return generated.flatMap((item) => [item.arguments, textOfBlocks(item.content)]).join("\n");
}

function createAnthropicReader(): EventReader {
  const usageSoFar: Json = {};

  return (event) => {
    // The numbers of an event are cumulative, and null if they have not changed.
    const { delta, usage = event.message?.usage } = event;
    for (const [field, value] of Object.entries(usage ?? {})) {
      usageSoFar[field] = value ?? usageSoFar[field];
    }

    const stopReason = (delta ?? event).stop_reason;
    return {
      error: event.error,
      text: delta?.text ?? delta?.thinking ?? delta?.partial_json ?? textOfBlocks(event.content),
      usage: usage ? anthropicTokens(usageSoFar) : undefined,
      isFinal: event.type === "message" || Boolean(stopReason),
      finishReason: stopReason === "max_tokens" ? "length" : stopReason,
    };
  };
}

function readOllamaEvent(event: Json): UsageReport {
  return {
    error: event.error,
    // /api/chat has a message, and /api/generate has the other two fields.
    text: textOf(event.message ?? [event.thinking, event.response]),
    usage: { input: countOf(event.prompt_eval_count), output: countOf(event.eval_count) },
    isFinal: event.done === true,
    finishReason: event.done_reason,
  };
}

function readEmbedding({ usage, prompt_eval_count: ollamaInput }: Json): UsageReport {
  const tokens = openAiTokens(usage ?? { prompt_tokens: ollamaInput });
  return { usage: { ...tokens, output: 0 }, isFinal: true };
}
