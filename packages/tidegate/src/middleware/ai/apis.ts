// The APIs of OpenAI and Anthropic: where their requests bound the output, and their responses report the usage.

import type { UsageReport } from "./token-meter.ts";
import { countOf, type Tokens } from "./tokens.ts";

// biome-ignore lint/suspicious/noExplicitAny: JSON from outside. Numbers pass countOf() before they are used.
export type Json = any;

export interface Api {
  readonly path: RegExp;
  /** The fields that bound one answer. Another API's field must not lower the estimate. */
  readonly bounds: readonly string[];
  /** Creates the reader of one response. It receives each event of a stream, or the whole body. */
  readonly reader: () => (event: Json) => UsageReport;
}

export const APIS: readonly Api[] = [
  {
    path: /\/completions\/?$/,
    bounds: ["max_completion_tokens", "max_tokens"],
    reader: () => readChat,
  },
  {
    path: /\/responses(?:\/compact)?\/?$/,
    bounds: ["max_output_tokens"],
    reader: () => readResponse,
  },
  { path: /\/v1\/messages\/?$/, bounds: ["max_tokens"], reader: createMessageReader },
  { path: /\/embeddings\/?$/, bounds: [], reader: () => readEmbedding },
];

/** Returns the most output that a request allows; undefined if it sets no bound. */
export function boundOf({ bounds }: Api, body: Json): number | undefined {
  if (bounds.length === 0) return 0;
  return Math.max(...bounds.map((field) => countOf(body[field]) ?? 0)) || undefined;
}

function readChat({ usage, choices, error }: Json): UsageReport {
  const list: Json[] = Array.isArray(choices) ? choices : [];
  const textOf = ({ delta, text }: Json) => [
    delta?.content ?? text,
    delta?.reasoning_content,
    delta?.tool_calls?.[0]?.function?.arguments,
  ];
  return {
    error,
    text: list.flatMap(textOf).join(""),
    usage:
      usage &&
      openAiTokens(usage.prompt_tokens, usage.completion_tokens, usage.prompt_tokens_details),
    // Some servers send the usage so far with each chunk.
    isFinal: list.every((choice) => !choice.delta || choice.finish_reason),
  };
}

function readResponse(event: Json): UsageReport {
  const { usage, status, error } = event.response ?? event;
  return {
    error: event.type === "error" ? event : error,
    text: /audio/.test(event.type) ? undefined : event.delta,
    usage:
      usage && openAiTokens(usage.input_tokens, usage.output_tokens, usage.input_tokens_details),
    isFinal: status !== "queued" && status !== "in_progress",
  };
}

function readEmbedding({ usage }: Json): UsageReport {
  return { usage: openAiTokens(usage?.prompt_tokens, 0), isFinal: true };
}

function openAiTokens(input: unknown, output: unknown, details?: Json): Tokens {
  return {
    input: countOf(input),
    output: countOf(output),
    cacheRead: countOf(details?.cached_tokens),
    cacheWrite: countOf(details?.cache_write_tokens),
    cacheWriteLong: countOf(details?.cache_write_tokens_details?.ttl_12h_tokens),
  };
}

function createMessageReader(): (event: Json) => UsageReport {
  const total: Json = {};
  return (event) => {
    const { delta, usage = event.message?.usage } = event;
    // The numbers of a delta are cumulative, and null if they have not changed.
    for (const [field, value] of Object.entries(usage ?? {})) total[field] = value ?? total[field];
    return {
      error: event.error,
      text: delta?.text ?? delta?.thinking ?? delta?.partial_json,
      usage: usage && anthropicTokens(total),
      isFinal: event.type === "message" || Boolean(delta?.stop_reason),
    };
  };
}

/** Anthropic's input excludes the cache, and its totals exclude two kinds of iterations. */
export function anthropicTokens(usage: Json): Tokens {
  const iterations: Json[] = Array.isArray(usage.iterations) ? usage.iterations : [];
  const all = [
    usage,
    ...iterations.filter(({ type }) => /^(?:compaction|advisor_message)$/.test(type)),
  ];
  const sum = (read: (one: Json) => unknown) =>
    all.reduce((tokens, one) => tokens + (countOf(read(one)) ?? 0), 0);
  const cacheRead = sum((one) => one.cache_read_input_tokens);
  const cacheWrite = sum((one) => one.cache_creation_input_tokens);
  return {
    input: sum((one) => one.input_tokens) + cacheRead + cacheWrite,
    output:
      countOf(usage.output_tokens) === undefined ? undefined : sum((one) => one.output_tokens),
    cacheRead,
    cacheWrite,
    cacheWriteLong: sum((one) => one.cache_creation?.ephemeral_1h_input_tokens),
  };
}
