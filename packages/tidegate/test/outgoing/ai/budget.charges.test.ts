// The tokens and the money that tidegate/ai charges for a call. It reserves an estimate first, and corrects it by the
// usage that the response reports. In microdollars, a token costs 1 as input and 10 as output; in the provider's cache
// it costs 0.1 to read, 2 to write, and 4 to write for an hour.

import assert from "node:assert/strict";
import { limitLanguageModel, limitModelFetch } from "tidegate/ai";
import { describe, it } from "vitest";
import {
  CHAT,
  DEFAULT_OUTPUT_TOKENS,
  MESSAGES,
  said,
  setUp,
  sse,
  streamed,
  usage,
} from "./support.ts";

/** Events of Anthropic's stream: the first has the input, and each delta has the output so far. */
const MESSAGE_START = {
  type: "message_start",
  message: { usage: { input_tokens: 20, cache_read_input_tokens: 30, output_tokens: 1 } },
};
const messageDelta = (output_tokens: number, stop_reason?: string) => ({
  delta: { stop_reason },
  usage: { input_tokens: null, output_tokens },
});
const image = {
  type: "image_url",
  image_url: { url: `data:image/png;base64,${"A".repeat(100_000)}` },
};

interface Charge {
  readonly path?: string;
  readonly request?: object;
  /** A string is sent as a stream, and an object as JSON. */
  readonly response: string | object;
  readonly charged: { input: number; uncachedInput: number; output: number; microdollars: number };
}

// Estimates are 7 tokens for a text, 1,600 for an image, and 10 for an answer without a maximum.
const CHARGES: Record<string, Charge> = {
  // The response reports its usage.
  "OpenAI's cached tokens are a part of its input": {
    response: {
      usage: {
        prompt_tokens: 100,
        completion_tokens: 2,
        prompt_tokens_details: { cached_tokens: 30, cache_write_tokens: 10 },
      },
    },
    // 60 plain + 30 × 0.1 read + 10 × 2 written + 2 × 10 output.
    charged: { input: 100, uncachedInput: 70, output: 2, microdollars: 103 },
  },
  "Anthropic's cached tokens are added to its input, and only its last delta counts": {
    path: MESSAGES,
    response: sse(MESSAGE_START, messageDelta(4), messageDelta(9, "end_turn")),
    // 20 plain + 30 × 0.1 read + 9 × 10 output.
    charged: { input: 50, uncachedInput: 20, output: 9, microdollars: 113 },
  },
  "long writes to the cache cost more, and iterations outside the totals are added": {
    path: MESSAGES,
    response: {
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
    // The totals lack the last two iterations: 21 plain + 3 × 2 written + 2 × 4 for an hour + 3 × 10 output.
    charged: { input: 26, uncachedInput: 26, output: 3, microdollars: 65 },
  },
  "an embedding pays only for its input": {
    path: "/v1/embeddings?version=1",
    response: { usage: { prompt_tokens: 9 } },
    charged: { input: 9, uncachedInput: 9, output: 0, microdollars: 9 },
  },
  // The usage is missing or incomplete, so the request's maximum counts as the output.
  "a cut stream pays its reported input and max_tokens": {
    path: MESSAGES,
    request: { max_tokens: 60 },
    response: sse(MESSAGE_START),
    charged: { input: 50, uncachedInput: 20, output: 60, microdollars: 623 },
  },
  "without usage, each of n answers pays max_tokens": {
    request: { max_tokens: 20, n: 3 },
    response: sse(said("a")),
    charged: { input: 7, uncachedInput: 7, output: 60, microdollars: 607 },
  },
  "a usage of zeros keeps the estimate": {
    request: { max_tokens: 20 },
    response: usage(0, 0),
    charged: { input: 7, uncachedInput: 7, output: 20, microdollars: 207 },
  },
  "an interim usage keeps the estimate of the output": {
    request: { max_tokens: 20 },
    response: sse({ ...usage(5, 1), ...said("a") }),
    charged: { input: 5, uncachedInput: 5, output: 20, microdollars: 205 },
  },
  "a maximum that is invalid or of another API gives way to the default": {
    request: { max_tokens: -1, n: 0, max_output_tokens: 1 },
    response: "",
    charged: { input: 7, uncachedInput: 7, output: 10, microdollars: 107 },
  },
  // There is no usage, and the pieces of text, at 7 tokens each, exceed the estimate.
  "text beyond the default estimate is charged": {
    response: sse(said("a"), said("b")),
    charged: { input: 7, uncachedInput: 7, output: 14, microdollars: 147 },
  },
  "text beyond an ignored maximum is charged": {
    request: { max_completion_tokens: 1 },
    response: sse(said("a"), said("b")),
    charged: { input: 7, uncachedInput: 7, output: 14, microdollars: 147 },
  },
  "text in any field of a delta is charged, except its role": {
    response: sse(
      ...[
        { role: "assistant" },
        { reasoning: "a" },
        { function_call: { arguments: "a" } },
        { tool_calls: [{}, { function: { arguments: "a" } }] },
      ].map((delta) => ({ choices: [{ delta }] })),
    ),
    charged: { input: 7, uncachedInput: 7, output: 21, microdollars: 217 },
  },
  // Unusual requests and responses.
  "a final usage counts even beside an empty delta": {
    response: sse(
      { choices: [{ delta: {}, finish_reason: "stop" }] },
      { ...usage(5, 2), ...said("") },
    ),
    charged: { input: 5, uncachedInput: 5, output: 2, microdollars: 25 },
  },
  "each prompt of a list pays max_tokens": {
    path: "/v1/completions",
    request: { prompt: ["a", "b", "c"], max_tokens: 20 },
    response: "",
    charged: { input: 7, uncachedInput: 7, output: 60, microdollars: 607 },
  },
  "a path with .. is charged as the path that it resolves to": {
    path: `${CHAT}/x/..`,
    response: usage(5, 2),
    charged: { input: 5, uncachedInput: 5, output: 2, microdollars: 25 },
  },
  "an image pays a fixed amount, whatever its size": {
    request: { messages: [{ content: [image] }] },
    response: "",
    charged: { input: 1_607, uncachedInput: 1_607, output: 10, microdollars: 1_707 },
  },
};

/** Delivers a text in the smallest pieces, so that the reader cannot rely on whole events. */
function byteByByte(text: string) {
  return ReadableStream.from([...Buffer.from(text)].map((byte) => Uint8Array.of(byte)));
}

describe("charges", () => {
  for (const [name, { path, request, response, charged }] of Object.entries(CHARGES)) {
    it(name, async (t) => {
      const { call, inUse } = setUp(t, { defaultOutputTokens: 10 });
      const isStream = typeof response === "string";
      const text = isStream ? response : JSON.stringify(response);
      const body = byteByByte(text);
      const respond = () => (isStream ? streamed(body) : new Response(body));

      const received = await call(respond, request, path);

      assert.equal(await received.text(), text);
      // The entries are compared, so that the limits must also be in the order of the policy. The last one,
      // "streams", counts calls in flight.
      assert.deepEqual(Object.entries(await inUse()), Object.entries({ ...charged, streams: 0 }));
    });
  }

  it("East Asian characters count about three times as much as others", async (t) => {
    const { budget, inUse } = setUp(t);
    const { countTokens: _, ...withDefaultCounter } = budget;
    const send = limitModelFetch({ ...withDefaultCounter, fetch: async () => streamed("") });
    const body = JSON.stringify({ model: "m", input: `${"人".repeat(1_000)}${"a".repeat(1_000)}` });

    await (await send("http://model.test/v1/responses", { method: "POST", body })).text();

    // 1,000 × 0.8 + 1,000 × 0.25, and 6 for the JSON around them.
    assert.equal((await inUse()).input, 1_056);
  });

  // A file has a flat estimate. A caller must not get that rate for a long text by labelling it as a file.
  const longText = "a".repeat(10_000);
  const file = { type: "file", text: longText };
  const source = { type: "base64", data: longText };
  for (const [name, body, countsAs] of [
    ["a request", file, "text"],
    ["a message", { messages: [{ role: "user", ...file }] }, "text"],
    ["the input of a tool", { messages: [{ content: [{ input: { content: [file] } }] }] }, "text"],
    ["a schema", { tools: [{ parameters: file }] }, "text"],
    ["the result of a tool", { messages: [{ content: [{ content: [{ source }] }] }] }, "a file"],
    ["a list of inputs", { input: [{ role: "user", content: [image] }] }, "a file"],
  ] as const)
    it(`a part that is labelled as a file in ${name} counts as ${countsAs}`, async (t) => {
      const { call, inUse } = setUp(t, { countTokens: ({ length }) => length });

      await (await call(() => streamed(""), body)).text();

      const { input = 0 } = await inUse();
      if (countsAs === "text") assert.ok(input > longText.length, `${input}`);
      else assert.ok(input > 1_600 && input < 1_700, `${input}`);
    });

  it("a call pays nothing if the provider is not reached, and the estimate after a timeout", async (t) => {
    const { call, inUse } = setUp(t);
    const failure = new TypeError("fetch failed", { cause: { code: "ECONNREFUSED" } });

    await assert.rejects(
      call(() => assert.fail(failure)),
      failure,
    );
    assert.equal((await inUse()).output, 0);

    await call(() => new Response("", { status: 504 }));
    assert.equal((await inUse()).output, DEFAULT_OUTPUT_TOKENS);
  });

  it("an advisor's tokens are charged, although the AI SDK has them only in its raw usage", async (t) => {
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

    assert.equal((await inUse()).output, 2 + 40);
  });
});

it("an estimate is not lowered to a limit of 0", async (t) => {
  const { limiter, call } = setUp(t);
  limiter.setPolicy("user", {
    limits: [{ algorithm: "calendar-window", unit: "output", limit: 0, per: "month" }],
  });

  const { status, headers } = await call(() => Response.json({}));

  assert.equal(status, 429);
  assert.equal(headers.get("x-should-retry"), "false");
});
