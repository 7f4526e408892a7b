// The APIs of OpenAI, Anthropic and Ollama: where requests bound the output, and responses report the usage.

import type { Asked, UsageReport } from "../token-meter.ts";
import { countOf, type Json, listOf } from "../tokens.ts";
import { createChatReader, promptsOf, textOf } from "./chat-reader.ts";
import { anthropicTokens, largest, openAiTokens } from "./usage-formats.ts";

export interface Api {
  readonly path: RegExp;
  /** Returns the most output of one answer, if the request bounds it. Another API's field must not lower it. */
  readonly bound: (body: Json) => number | undefined;
  /** Creates the reader of one response. It receives each event of a stream, or the whole body. */
  readonly reader: (body: Json) => (event: Json) => UsageReport;
  /** Whether it is Ollama's own API. That streams by default, and has its own form of an error. */
  readonly isOllama?: boolean;
}

function boundIn(...fields: string[]): Api["bound"] {
  return (body) => largest(body, fields) || undefined;
}

export const APIS: readonly Api[] = [
  {
    path: /\/completions$/,
    bound: boundIn("max_completion_tokens", "max_tokens"),
    reader: createChatReader,
  },
  {
    path: /\/responses(?:\/compact)?$/,
    bound: boundIn("max_output_tokens"),
    reader: () => readResponse,
  },
  { path: /\/v1\/messages$/, bound: boundIn("max_tokens"), reader: createMessageReader },
  {
    path: /\/api\/(?:chat|generate)$/,
    bound: ({ options }) => boundIn("num_predict")(options),
    reader: () => readOllama,
    isOllama: true,
  },
  { path: /\/api\/embed(?:dings)?$/, bound: () => 0, reader: () => readEmbedding, isOllama: true },
  { path: /\/embeddings$/, bound: () => 0, reader: () => readEmbedding },
];

/** POSTs that run no model: counts of tokens, and Ollama's description of a model. */
export const FREE_PATH = /\/(?:count_tokens|input_tokens|api\/show)$/;

/** Returns the facts about a request's output. */
export function readOutputSettings(
  api: Api,
  body: Json,
): Pick<Asked, "bound" | "answers" | "isStream"> {
  const bound = api.bound(body);
  return {
    bound,
    answers: Math.max(largest(body, ["n", "best_of"]) ?? 1, 1) * promptsOf(body),
    isStream: (body.stream ?? (api.isOllama && bound !== 0)) === true,
  };
}

function readResponse(event: Json): UsageReport {
  const { usage, status, error, model, output } = event.response ?? event;
  const isFinal = status !== "queued" && status !== "in_progress";
  // A compaction returns the user's messages too.
  const items = listOf(event.response ? [] : output).filter(
    ({ role = "assistant" }) => role === "assistant",
  );
  const whole = items.flatMap((item) => [item.arguments, textsOf(item.content)]).join("\n");
  return {
    error: event.type === "error" ? event : error,
    model,
    text: /audio/.test(event.type) ? undefined : (event.delta ?? whole),
    usage: openAiTokens(usage),
    isFinal,
    finishReason: status === "completed" ? "stop" : undefined,
  };
}

/** Returns the output in the blocks of a whole message. Results of the provider's tools are no output. */
export function textsOf(blocks: Json): string {
  return listOf(blocks)
    .map(({ text, thinking, input }) => textOf(text ?? thinking ?? input))
    .join("\n");
}

function readEmbedding({ usage, prompt_eval_count: ofOllama }: Json): UsageReport {
  const tokens = openAiTokens(usage ?? { prompt_tokens: ofOllama });
  return { usage: { ...tokens, output: 0 }, isFinal: true };
}

function readOllama(event: Json): UsageReport {
  return {
    error: event.error,
    text: textOf(event.message ?? [event.thinking, event.response]),
    usage: { input: countOf(event.prompt_eval_count), output: countOf(event.eval_count) },
    isFinal: event.done === true,
    finishReason: event.done_reason,
  };
}

function createMessageReader(): (event: Json) => UsageReport {
  const total: Json = {};
  return (event) => {
    const { delta, usage = event.message?.usage } = event;
    // The numbers of a delta are cumulative, and null if they have not changed.
    for (const [field, value] of Object.entries(usage ?? {})) total[field] = value ?? total[field];
    const reason = (delta ?? event).stop_reason;
    return {
      error: event.error,
      text: delta?.text ?? delta?.thinking ?? delta?.partial_json ?? textsOf(event.content),
      usage: usage && anthropicTokens(total),
      isFinal: event.type === "message" || Boolean(reason),
      finishReason: reason === "max_tokens" ? "length" : reason,
    };
  };
}
