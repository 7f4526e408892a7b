// The tokens and the money that tidegate/ai charges for a request and its response.

import assert from "node:assert/strict";
import { limitLanguageModel, limitModelFetch } from "tidegate/ai";
import { describe, it } from "vitest";

import { CHAT, MESSAGES, said, setUp, sse, streamed, usage } from "./support.ts";

const START = {
  type: "message_start",
  message: { usage: { input_tokens: 20, cache_read_input_tokens: 30, output_tokens: 1 } },
};
const delta = (output_tokens: number, stop_reason?: string) => ({
  delta: { stop_reason },
  usage: { input_tokens: null, output_tokens },
});
const image = {
  type: "image_url",
  image_url: { url: `data:image/png;base64,${"A".repeat(100_000)}` },
};

/** The path, the request, the response, and then the input, uncached input, output and money. */
const CHARGES: Record<string, [string, object, string | object, number[]]> = {
  "OpenAI's cache, inside its input": [
    CHAT,
    {},
    {
      usage: {
        prompt_tokens: 100,
        completion_tokens: 2,
        prompt_tokens_details: { cached_tokens: 30, cache_write_tokens: 10 },
      },
    },
    [100, 70, 2, 103],
  ],
  "Anthropic's cache, beside its input, and cumulative deltas": [
    MESSAGES,
    {},
    sse(START, delta(4), delta(9, "end_turn")),
    [50, 20, 9, 113],
  ],
  "long writes to the cache, and iterations outside the totals": [
    MESSAGES,
    {},
    {
      type: "message",
      usage: {
        input_tokens: 1,
        output_tokens: 1,
        cache_creation_input_tokens: 5,
        cache_creation: { ephemeral_1h_input_tokens: 2 },
        iterations: ["message", "compaction", "advisor_message"].map((type) => ({
          type,
          input_tokens: 10,
          output_tokens: 1,
        })),
      },
    },
    [26, 26, 3, 65],
  ],
  "an embedding": ["/v1/embeddings?version=1", {}, { usage: { prompt_tokens: 9 } }, [9, 9, 0, 9]],
  "the reported input of a cut stream": [
    MESSAGES,
    { max_tokens: 60 },
    sse(START),
    [50, 20, 60, 623],
  ],
  "the maximum times n, without usage": [
    CHAT,
    { max_tokens: 20, n: 3 },
    sse(said("a")),
    [7, 7, 60, 607],
  ],
  "the estimate, for a usage of zeros": [CHAT, { max_tokens: 20 }, usage(0, 0), [7, 7, 20, 207]],
  "the estimate, for a usage so far": [
    CHAT,
    { max_tokens: 20 },
    sse({ ...usage(5, 1), ...said("a") }),
    [5, 5, 20, 205],
  ],
  "the default, for a maximum that is invalid or of another API": [
    CHAT,
    { max_tokens: -1, n: 0, max_output_tokens: 1 },
    "",
    [7, 7, 10, 107],
  ],
  "the text that arrived, if it exceeds the default": [
    CHAT,
    {},
    sse(said("a"), said("b")),
    [7, 7, 14, 147],
  ],
  "the text that arrived, if the server ignores the maximum": [
    CHAT,
    { max_completion_tokens: 1 },
    sse(said("a"), said("b")),
    [7, 7, 14, 147],
  ],
  "text in any field of a delta, but not its role": [
    CHAT,
    {},
    sse(
      ...[
        { role: "assistant" },
        { reasoning: "a" },
        { function_call: { arguments: "a" } },
        { tool_calls: [{}, { function: { arguments: "a" } }] },
      ].map((delta) => ({ choices: [{ delta }] })),
    ),
    [7, 7, 21, 217],
  ],
  "a final usage beside an empty delta": [
    CHAT,
    {},
    sse({ choices: [{ delta: {}, finish_reason: "stop" }] }, { ...usage(5, 2), ...said("") }),
    [5, 5, 2, 25],
  ],
  "the maximum for each prompt of a list": [
    "/v1/completions",
    { prompt: ["a", "b", "c"], max_tokens: 20 },
    "",
    [7, 7, 60, 607],
  ],
  "a path that fetch shortens": [`${CHAT}/x/..`, {}, usage(5, 2), [5, 5, 2, 25]],
  "a fixed amount for an image": [
    CHAT,
    { messages: [{ content: [image] }] },
    "",
    [1_607, 1_607, 10, 1_707],
  ],
};

describe("charges", () => {
  for (const [name, [path, body, answer, expected]] of Object.entries(CHARGES))
    it(name, async (t) => {
      const { call, inUse } = setUp(t, { defaultOutputTokens: 10 });
      const text = typeof answer === "string" ? answer : JSON.stringify(answer);
      const bytes = ReadableStream.from([...Buffer.from(text)].map((byte) => Uint8Array.of(byte)));
      const response = await call(
        () => (text === answer ? streamed(bytes) : new Response(bytes)),
        body,
        path,
      );
      assert.equal(await response.text(), text);
      assert.deepEqual(Object.values(await inUse()), [...expected, 0]);
    });

  it("East Asian characters at about three times the others", async (t) => {
    const { budget, inUse } = setUp(t);
    const { countTokens: _, ...rest } = budget;
    const send = limitModelFetch({ ...rest, fetch: async () => streamed("") });
    const body = JSON.stringify({ model: "m", input: `${"人".repeat(1_000)}${"a".repeat(1_000)}` });
    await (await send("http://model.test/v1/responses", { method: "POST", body })).text();
    assert.equal((await inUse()).input, 1_056);
  });

  const text = "a".repeat(10_000);
  const file = { type: "file", text };
  const source = { type: "base64", data: text };
  for (const [name, body, isText] of [
    ["a request", file, true],
    ["a message", { messages: [{ role: "user", ...file }] }, true],
    ["the input of a tool", { messages: [{ content: [{ input: { content: [file] } }] }] }, true],
    ["a schema", { tools: [{ parameters: file }] }, true],
    ["the result of a tool", { messages: [{ content: [{ content: [{ source }] }] }] }, false],
    ["a list of inputs", { input: [{ role: "user", content: [image] }] }, false],
  ] as const)
    it(`a file's type in ${name} as ${isText ? "text" : "a file"}`, async (t) => {
      const { call, inUse } = setUp(t, { countTokens: ({ length }) => length });
      await (await call(() => streamed(""), body)).text();
      const { input = 0 } = await inUse();
      assert.ok(isText ? input > 10_000 : input > 1_600 && input < 1_700, `${input}`);
    });

  it("no tokens if the provider is not reached, and the estimate after a timeout", async (t) => {
    const { call, inUse } = setUp(t);
    const failure = new TypeError("fetch failed", { cause: { code: "ECONNREFUSED" } });
    await assert.rejects(
      call(() => assert.fail(failure)),
      failure,
    );
    assert.equal((await inUse()).output, 0);
    await call(() => new Response("", { status: 504 }));
    assert.equal((await inUse()).output, 4_096);
  });

  it("an advisor's tokens, which the AI SDK has only in its raw usage", async (t) => {
    const { budget, inUse } = setUp(t);
    const raw = {
      input_tokens: 1,
      output_tokens: 2,
      iterations: [{ type: "advisor_message", output_tokens: 40 }],
    };
    const doGenerate = async () => ({
      usage: { inputTokens: { total: 1 }, outputTokens: { total: 2 }, raw },
    });
    await limitLanguageModel(budget).wrapGenerate({
      doGenerate,
      params: {},
      model: { modelId: "m" },
    });
    assert.equal((await inUse()).output, 42);
  });
});

it("an estimate is not lowered to a limit of 0", async (t) => {
  const { limiter, call } = setUp(t);
  limiter.setPolicy("user", {
    limits: [{ algorithm: "calendar-window", unit: "output", limit: 0, per: "month" }],
  });
  const { status, headers } = await call(() => Response.json({}));
  assert.deepEqual([status, headers.get("x-should-retry")], [429, "false"]);
});
