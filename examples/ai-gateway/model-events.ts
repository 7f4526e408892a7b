// The responses of the stand-in model, in the formats of OpenAI's two APIs and of Anthropic's.

/** The result of a call, in no particular format. */
export interface Completion {
  readonly model: string;
  /** Each word is one token of output. */
  readonly words: readonly string[];
  /** The tokens of the prompt, including the cached ones. */
  readonly input: number;
  readonly cached: number;
  /** A stream of Chat Completions reports its usage only on request. */
  readonly wantsUsage: boolean;
}

/** A completion in the format of one API. */
export interface Format {
  /** The body of a response that is not streamed. */
  readonly whole: object;
  /** A stream has the events of `start`, one event for each word, and then the events of `end`. */
  readonly start: readonly object[];
  readonly words: readonly object[];
  readonly end: readonly (object | "[DONE]")[];
  /** The event that ends a failed stream. */
  readonly error: object;
}

/** The formatter for the path of each API. */
export const FORMATS = new Map([
  ["/v1/chat/completions", formatChatCompletion],
  ["/v1/responses", formatResponse],
  ["/v1/messages", formatMessage],
]);

function formatChatCompletion({ model, words, input, cached, wantsUsage }: Completion): Format {
  const usage = {
    prompt_tokens: input,
    completion_tokens: words.length,
    total_tokens: input + words.length,
    prompt_tokens_details: { cached_tokens: cached },
  };
  const envelope = { id: "chat_1", created: 0, model, object: "chat.completion.chunk" };
  const chunk = (delta: object, finish_reason: string | null = null) => ({
    ...envelope,
    choices: [{ index: 0, delta, finish_reason }],
  });
  const message = { role: "assistant", content: words.join("") };
  const usageChunks = wantsUsage ? [{ ...envelope, choices: [], usage }] : [];

  return {
    whole: {
      ...envelope,
      object: "chat.completion",
      choices: [{ index: 0, message, finish_reason: "stop" }],
      usage,
    },
    start: [chunk({ role: "assistant" })],
    words: words.map((content) => chunk({ content })),
    end: [chunk({}, "stop"), ...usageChunks, "[DONE]"],
    error: { error: { type: "server_error", message: "The model failed." } },
  };
}

function formatResponse({ model, words, input, cached }: Completion): Format {
  const usage = {
    input_tokens: input,
    output_tokens: words.length,
    input_tokens_details: { cached_tokens: cached },
  };
  const content = [{ type: "output_text", text: words.join(""), annotations: [] }];
  const item = { type: "message", id: "msg_1", role: "assistant", content };
  const envelope = { id: "resp_1", object: "response", created_at: 0, model };
  const whole = { ...envelope, status: "completed", output: [item], usage };
  const position = { item_id: item.id, output_index: 0, content_index: 0 };

  return {
    whole,
    start: [
      {
        type: "response.created",
        response: { ...envelope, status: "in_progress", output: [], usage: null },
      },
      { type: "response.output_item.added", output_index: 0, item: { ...item, content: [] } },
    ],
    words: words.map((delta) => ({ type: "response.output_text.delta", ...position, delta })),
    end: [
      { type: "response.output_item.done", output_index: 0, item },
      { type: "response.completed", response: whole },
    ],
    error: {
      type: "error",
      sequence_number: 0,
      error: { type: "server_error", code: "server_error", message: "The model failed." },
    },
  };
}

function formatMessage({ model, words, input, cached }: Completion): Format {
  const usage = {
    input_tokens: input - cached,
    cache_read_input_tokens: cached,
    output_tokens: words.length,
  };
  const envelope = { id: "msg_1", type: "message", role: "assistant", model };
  const text = (value: string) => ({ type: "text", text: value });

  return {
    whole: { ...envelope, content: [text(words.join(""))], stop_reason: "end_turn", usage },
    start: [
      {
        type: "message_start",
        message: { ...envelope, content: [], usage: { ...usage, output_tokens: 1 } },
      },
      { type: "content_block_start", index: 0, content_block: text("") },
    ],
    words: words.map((word) => ({
      type: "content_block_delta",
      index: 0,
      delta: { type: "text_delta", text: word },
    })),
    end: [
      { type: "content_block_stop", index: 0 },
      {
        type: "message_delta",
        delta: { stop_reason: "end_turn" },
        usage: { input_tokens: null, output_tokens: words.length },
      },
      { type: "message_stop" },
    ],
    error: {
      type: "error",
      error: { type: "overloaded_error", message: "The model is overloaded." },
    },
  };
}
