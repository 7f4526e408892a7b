// The answers of the stand-in model, in the formats of OpenAI and Anthropic.

/** `input` includes `cached`. Each word is one token of output. */
export interface Answer {
  readonly model: string;
  readonly words: readonly string[];
  readonly input: number;
  readonly cached: number;
  readonly wantsUsage: boolean;
}

export interface Format {
  readonly whole: object;
  readonly start: readonly object[];
  readonly words: readonly object[];
  readonly end: readonly (object | "[DONE]")[];
  readonly error: object;
}

function chat({ model, words, input, cached, wantsUsage }: Answer): Format {
  const usage = {
    prompt_tokens: input,
    completion_tokens: words.length,
    total_tokens: input + words.length,
    prompt_tokens_details: { cached_tokens: cached },
  };
  const head = { id: "chat_1", created: 0, model, object: "chat.completion.chunk" };
  const chunk = (delta: object, finish_reason: string | null = null) => ({
    ...head,
    choices: [{ index: 0, delta, finish_reason }],
  });
  const message = { role: "assistant", content: words.join("") };
  return {
    whole: {
      ...head,
      object: "chat.completion",
      choices: [{ index: 0, message, finish_reason: "stop" }],
      usage,
    },
    start: [chunk({ role: "assistant" })],
    words: words.map((content) => chunk({ content })),
    end: [chunk({}, "stop"), ...(wantsUsage ? [{ ...head, choices: [], usage }] : []), "[DONE]"],
    error: { error: { type: "server_error", message: "The model failed." } },
  };
}

function responses({ model, words, input, cached }: Answer): Format {
  const usage = {
    input_tokens: input,
    output_tokens: words.length,
    input_tokens_details: { cached_tokens: cached },
  };
  const content = [{ type: "output_text", text: words.join(""), annotations: [] }];
  const item = { type: "message", id: "msg_1", role: "assistant", content };
  const head = { id: "resp_1", object: "response", created_at: 0, model };
  const whole = { ...head, status: "completed", output: [item], usage };
  const place = { item_id: item.id, output_index: 0, content_index: 0 };
  return {
    whole,
    start: [
      {
        type: "response.created",
        response: { ...head, status: "in_progress", output: [], usage: null },
      },
      { type: "response.output_item.added", output_index: 0, item: { ...item, content: [] } },
    ],
    words: words.map((delta) => ({ type: "response.output_text.delta", ...place, delta })),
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

function messages({ model, words, input, cached }: Answer): Format {
  const usage = {
    input_tokens: input - cached,
    cache_read_input_tokens: cached,
    output_tokens: words.length,
  };
  const head = { id: "msg_1", type: "message", role: "assistant", model };
  const text = (value: string) => ({ type: "text", text: value });
  return {
    whole: { ...head, content: [text(words.join(""))], stop_reason: "end_turn", usage },
    start: [
      {
        type: "message_start",
        message: { ...head, content: [], usage: { ...usage, output_tokens: 1 } },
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

export const FORMATS = new Map([
  ["/v1/chat/completions", chat],
  ["/v1/responses", responses],
  ["/v1/messages", messages],
]);
