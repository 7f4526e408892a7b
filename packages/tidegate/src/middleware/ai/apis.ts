// The APIs of OpenAI and Anthropic: where their requests bound the output, and their responses report the usage.

import type { Asked, UsageReport } from "./token-meter.ts";
import { countOf, type Json, type Tokens } from "./tokens.ts";

interface Api {
  readonly path: RegExp;
  /** The fields that bound one answer. Another API's field must not lower the estimate. */
  readonly bounds: readonly string[];
  /** Creates the reader of one response. It receives each event of a stream, or the whole body. */
  readonly reader: () => (event: Json) => UsageReport;
}

export const APIS: readonly Api[] = [
  {
    path: /\/completions$/,
    bounds: ["max_completion_tokens", "max_tokens"],
    reader: createChatReader,
  },
  { path: /\/responses(?:\/compact)?$/, bounds: ["max_output_tokens"], reader: () => readResponse },
  { path: /\/v1\/messages$/, bounds: ["max_tokens"], reader: createMessageReader },
  { path: /\/embeddings$/, bounds: [], reader: () => readEmbedding },
];

const NO_TEXT = /^(?:role|id|type|audio|images|reasoning_details|\w*signature)$/;

/** Returns the most output of one answer, if the request bounds it, and the number of answers. */
export function outputOf({ bounds }: Api, body: Json): Pick<Asked, "bound" | "answers"> {
  const most = (fields: readonly string[]) =>
    Math.max(...fields.map((one) => countOf(body[one]) ?? 0));
  // The old Completions API answers each prompt of a list. A list of numbers is one prompt.
  const prompts =
    Array.isArray(body.prompt) && typeof body.prompt[0] !== "number" ? body.prompt.length : 1;
  return {
    bound: bounds.length === 0 ? 0 : most(bounds) || undefined,
    answers: Math.max(most(["n", "best_of"]), 1) * prompts,
  };
}

function createChatReader(): (event: Json) => UsageReport {
  let hasFinished = false;
  return ({ usage, choices, error }) => {
    const list: Json[] = Array.isArray(choices) ? choices : [];
    hasFinished ||= list.some((choice) => choice.finish_reason);
    return {
      error,
      text: list.map(({ delta, text }) => textOf(delta ?? text)).join(""),
      usage: openAiTokens(usage),
      // Some servers send the usage so far with each chunk. Others send the final one beside an empty delta.
      isFinal: hasFinished || list.every((choice) => !choice.delta),
    };
  };
}

/** Returns all output in a delta, whatever the server calls it: content, reasoning, a refusal, calls of tools. */
function textOf(delta: Json): string {
  if (typeof delta === "string") return delta;
  const fields = Object.keys(delta ?? {}).filter((name) => !NO_TEXT.test(name));
  return fields.map((name) => textOf(delta[name])).join("");
}

function readResponse(event: Json): UsageReport {
  const { usage, status, error } = event.response ?? event;
  return {
    error: event.type === "error" ? event : error,
    text: /audio/.test(event.type) ? undefined : event.delta,
    usage: openAiTokens(usage),
    isFinal: status !== "queued" && status !== "in_progress",
  };
}

function openAiTokens(usage: Json): Tokens {
  const details = usage?.prompt_tokens_details ?? usage?.input_tokens_details;
  return {
    input: countOf(usage?.prompt_tokens ?? usage?.input_tokens),
    output: countOf(usage?.completion_tokens ?? usage?.output_tokens),
    cacheRead: countOf(details?.cached_tokens),
    cacheWrite: countOf(details?.cache_write_tokens),
    cacheWriteLong: countOf(details?.cache_write_tokens_details?.ttl_12h_tokens),
  };
}

function readEmbedding({ usage }: Json): UsageReport {
  return { usage: { ...openAiTokens(usage), output: 0 }, isFinal: true };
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
