// The report of a server is held against the output that passed through, and a difference is never silent.

import assert from "node:assert/strict";
import {
  type BudgetOptions,
  limitLanguageModel,
  limitModelFetch,
  type TokenUsage,
} from "tidegate/ai";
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

/** Each word of the answers is one token, and each prompt is estimated at 10. */
const countTokens = (text: string) => (text.startsWith("{") ? 10 : text.split("sea").length - 1);
const words = (count: number) => "sea ".repeat(count);
const spoken = (count: number) => Array(count).fill(said("sea "));
const ended = (finish_reason = "stop", more = {}) => ({
  choices: [{ delta: {}, finish_reason, ...more }],
});
const answer = (message: object, index = 0) => ({ index, message, finish_reason: "stop" });
const reported = (fields: object) => ({
  usage: { prompt_tokens: 100, completion_tokens: 10, ...fields },
});
const timings = (prompt_n: number, predicted_n: number) => ({ cache_n: 0, prompt_n, predicted_n });
/** A whole stream of four tokens. */
const PLAIN = [...spoken(4), ended()];

interface Row {
  readonly path?: string;
  readonly body?: object;
  /** A list is a stream. */
  readonly answer: object;
  readonly charged: { input: number; output: number; microdollars?: number };
  readonly warnings?: string[];
}

/** A row whose answer reports no usage. If it is whole, it pays 1.5 times the counted tokens: 15 for the prompt. */
const withoutUsage = (body: object, answer: object, charged: Row["charged"]): Row => ({
  body,
  answer,
  charged,
  warnings: ["NO_USAGE"],
});

const ROWS: Record<string, Row> = {
  "a whole stream without usage pays its text and a half": withoutUsage({}, PLAIN, {
    input: 15,
    output: 6,
  }),
  "so does a body with a usage of zeros and no finish reason": withoutUsage(
    {},
    { ...usage(0, 0), choices: [{ message: { content: words(4) }, finish_reason: null }] },
    { input: 15, output: 6 },
  ),
  "so does a whole body": withoutUsage(
    {},
    { choices: [answer({ content: words(4) })] },
    { input: 15, output: 6 },
  ),
  "the margin ends at the maximum": withoutUsage({ max_tokens: 5 }, PLAIN, {
    input: 15,
    output: 5,
  }),
  "each event is a token at least": withoutUsage({}, [said("1"), said("2"), ended()], {
    input: 15,
    output: 2,
  }),
  "an answer that its maximum ended has used it": withoutUsage(
    { max_tokens: 50 },
    [...spoken(4), ended("length")],
    { input: 15, output: 50 },
  ),
  "but not the default of the estimate": withoutUsage({}, [...spoken(4), ended("length")], {
    input: 15,
    output: 6,
  }),
  "a cut stream keeps the estimate": withoutUsage({}, spoken(4), {
    input: 10,
    output: DEFAULT_OUTPUT_TOKENS,
  }),
  "also with an empty list of prompts": withoutUsage({ prompt: [] }, spoken(4), {
    input: 10,
    output: DEFAULT_OUTPUT_TOKENS,
  }),
  "or with a fraction of an answer": withoutUsage({ n: 0.001 }, spoken(4), {
    input: 10,
    output: DEFAULT_OUTPUT_TOKENS,
  }),
  "so does an error after the end": withoutUsage({}, [...PLAIN, { error: {} }], {
    input: 10,
    output: DEFAULT_OUTPUT_TOKENS,
  }),
  "so does a request for reasoning": withoutUsage({ reasoning_effort: "low" }, PLAIN, {
    input: 15,
    output: DEFAULT_OUTPUT_TOKENS,
  }),
  "but not one against it": withoutUsage({ thinking: { type: "disabled" } }, PLAIN, {
    input: 15,
    output: 6,
  }),
  "a model that hides its reasoning keeps the estimate": withoutUsage(
    {},
    [{ model: "gpt-5.2" }, ...PLAIN],
    { input: 15, output: DEFAULT_OUTPUT_TOKENS },
  ),
  "an older one of its family does not": withoutUsage({}, [{ model: "gpt-4o" }, ...PLAIN], {
    input: 15,
    output: 6,
  }),
  "a report without the input": withoutUsage({}, usage(0, 8), { input: 15, output: 8 }),
  "reasoning beside the completion": {
    answer: reported({ completion_tokens_details: { reasoning_tokens: 2_000 } }),
    charged: { input: 100, output: 2_010, microdollars: 20_200 },
  },
  "reasoning only in the total": {
    answer: reported({ total_tokens: 2_110 }),
    charged: { input: 100, output: 2_010 },
  },
  "short reasoning beside the completion": {
    answer: reported({ total_tokens: 115, reasoning_tokens: 5 }),
    charged: { input: 100, output: 15 },
  },
  "reasoning inside the completion": {
    answer: reported({ total_tokens: 110, completion_tokens_details: { reasoning_tokens: 10 } }),
    charged: { input: 100, output: 10 },
  },
  "a cache outside the prompt is no reasoning": {
    answer: reported({ total_tokens: 160, cache_read_input_tokens: 50 }),
    charged: { input: 150, output: 10, microdollars: 205 },
  },
  ...Object.fromEntries(
    ["cached_tokens", "prompt_cache_hit_tokens", "num_cached_tokens"].map((name) => [
      `a cache under the name ${name}`,
      { answer: reported({ [name]: 50 }), charged: { input: 100, output: 10, microdollars: 155 } },
    ]),
  ),
  "a usage inside the last choice": {
    answer: [...spoken(4), ended("stop", usage(5, 4))],
    charged: { input: 5, output: 4 },
  },
  "a usage inside the last choice of each answer": {
    answer: [0, 1].map((index) => ended("stop", { index, ...usage(5, 4) })),
    charged: { input: 5, output: 8 },
  },
  "a usage inside x_groq": {
    answer: [{ ...ended(), x_groq: usage(5, 4) }],
    charged: { input: 5, output: 4 },
  },
  "an embedding with only a total": {
    path: "/v1/embeddings",
    answer: { usage: { total_tokens: 9 } },
    charged: { input: 9, output: 0 },
  },
  "timings so far are not added up": {
    answer: [
      { ...said("sea "), timings: timings(5, 1) },
      { ...ended(), timings: timings(5, 2) },
    ],
    charged: { input: 5, output: 2 },
  },
  "a stream that is cut after the first of its answers": withoutUsage(
    { n: 2, max_tokens: 50 },
    [{ choices: [{ index: 1, delta: {} }] }, { error: {} }, { ...ended(), timings: timings(5, 1) }],
    { input: 5, output: 100 },
  ),
  "the usage of one of four answers": {
    body: { n: 4, max_tokens: 100 },
    answer: {
      ...usage(5, 100),
      choices: [0, 1, 2, 3].map((index) => answer({ content: words(100) }, index)),
    },
    charged: { input: 5, output: 400 },
    warnings: ["WRONG_USAGE"],
  },
  "a usage that exceeds the timings of one answer": {
    body: { n: 2 },
    answer: { ...usage(5, 8), timings: timings(5, 4), choices: [answer({}), answer({}, 1)] },
    charged: { input: 5, output: 8 },
  },
  "too few tokens in a message": {
    path: MESSAGES,
    answer: {
      type: "message",
      content: [{ text: words(8) }],
      usage: { input_tokens: 5, output_tokens: 1 },
    },
    charged: { input: 5, output: 12 },
    warnings: ["WRONG_USAGE"],
  },
  "too few tokens in a response": {
    path: "/v1/responses",
    answer: { ...usage(5, 1), output: [{ content: [{ text: words(8) }] }] },
    charged: { input: 5, output: 12 },
    warnings: ["WRONG_USAGE"],
  },
  "search results in a message prove no output": {
    answer: { ...usage(5, 2), choices: [answer({ content: words(2), context: words(99) })] },
    charged: { input: 5, output: 2 },
  },
  "nor does an echo": {
    body: { echo: true },
    answer: { ...usage(5, 2), choices: [{ text: words(7) }] },
    charged: { input: 5, output: 2 },
  },
  "nor does the start of the answer that the request has supplied": {
    body: { max_tokens: 2, messages: [{ role: "assistant", content: words(20) }] },
    answer: { ...usage(25, 2), choices: [answer({ content: words(22) })] },
    charged: { input: 25, output: 2 },
  },
  "nor do the user's messages in a compaction": {
    path: "/v1/responses/compact",
    answer: { ...usage(5, 2), output: [{ role: "user", content: [{ text: words(99) }] }] },
    charged: { input: 5, output: 2 },
  },
  "nor do events of one letter each": {
    answer: [...[...words(2)].map(said), ended(), usage(5, 2)],
    charged: { input: 5, output: 2 },
  },
  "an ignored maximum": {
    body: { max_completion_tokens: 100 },
    answer: usage(5, 5_120),
    charged: { input: 5, output: 5_120 },
    warnings: ["MAXIMUM_IGNORED"],
  },
  "an ignored maximum, without usage": {
    ...withoutUsage({ max_completion_tokens: 2 }, PLAIN, { input: 15, output: 6 }),
    warnings: ["NO_USAGE", "MAXIMUM_IGNORED"],
  },
  "Ollama's own API": {
    path: "/api/chat",
    answer: { message: { content: words(2) }, done: true, prompt_eval_count: 5, eval_count: 3 },
    charged: { input: 5, output: 3 },
  },
  "Ollama's own maximum and images, without an answer": {
    ...withoutUsage(
      { options: { num_predict: 20 }, images: ["A".repeat(99)] },
      {},
      { input: 1_610, output: 20 },
    ),
    path: "/api/generate",
  },
  "sound without a price of its own": {
    answer: reported({ completion_tokens_details: { audio_tokens: 8 } }),
    charged: { input: 100, output: 10, microdollars: 200 },
    warnings: ["NO_PRICE"],
  },
};

describe("reports", () => {
  for (const [name, { path, body, answer, charged, warnings = [] }] of Object.entries(ROWS))
    it(name, async (t) => {
      const { call, inUse, reports } = setUp(t, { countTokens });
      const respond = () =>
        Array.isArray(answer) ? streamed(sse(...answer)) : Response.json(answer);

      await (await call(respond, body, path)).text();

      assert.partialDeepStrictEqual(await inUse(), charged);
      assert.deepEqual(
        reports,
        warnings.map((code) => `TIDEGATE_${code}`),
      );
    });
});

describe("a call that ends before its response begins", () => {
  const timeout = new DOMException("too late", "TimeoutError");
  const rows: [
    name: string,
    body: object,
    unansweredCost: BudgetOptions["unansweredCost"],
    output: number,
  ][] = [
    ["a stream pays its input", { stream: true }, undefined, 0],
    [
      "but not if reasoning may come first",
      { stream: true, reasoning_effort: "high" },
      undefined,
      DEFAULT_OUTPUT_TOKENS,
    ],
    ["another call pays its estimate", {}, undefined, DEFAULT_OUTPUT_TOKENS],
    ["or its input, by the option", {}, "input", 0],
    [
      "a stream pays its estimate, by the option",
      { stream: true },
      "estimate",
      DEFAULT_OUTPUT_TOKENS,
    ],
  ];
  for (const [name, body, unansweredCost, output] of rows)
    it(name, async (t) => {
      const { call, inUse } = setUp(t, unansweredCost && { unansweredCost });

      await assert.rejects(call(() => assert.fail(timeout), body));
      await call(() => new Response("", { status: 504 }), body);

      // Both calls pay: 7 tokens of input each.
      assert.partialDeepStrictEqual(await inUse(), { input: 14, output: 2 * output });
    });
});

describe("an error that quotes the model's output keeps the estimate", () => {
  for (const [server, status, error] of [
    ["llama.cpp", 500, { message: "Failed to parse input at pos 0: sea" }],
    ["Ollama", 500, "error parsing tool call: raw='sea', err=EOF"],
    ["Groq", 400, { code: "tool_use_failed", failed_generation: "sea" }],
  ] as const)
    it(server, async (t) => {
      const { call, inUse } = setUp(t, { unansweredCost: "input" });

      const response = await call(() => Response.json({ error }, { status }));
      assert.deepEqual(await response.json(), { error });
      assert.partialDeepStrictEqual(await inUse(), { input: 7, output: DEFAULT_OUTPUT_TOKENS });
    });
});

it("a call that has not reached the model costs no tokens", async (t) => {
  const { call, inUse } = setUp(t);
  const fail = (cause: object) =>
    assert.rejects(call(() => assert.fail(new TypeError("fetch failed", { cause }))));

  for (const code of ["UND_ERR_CONNECT_TIMEOUT", "CERT_HAS_EXPIRED", "DEPTH_ZERO_SELF_SIGNED_CERT"])
    await fail({ code });
  await fail({ code: "EHOSTUNREACH", syscall: "connect" });
  await call(() => Response.redirect("http://other.test", 307));
  const message = 'Invalid role: "error parsing tool call", "failed_generation":';
  await call(() => Response.json({ error: { message } }, { status: 400 }));
  assert.equal((await inUse()).output, 0);

  // A failure while reading may come after the model has worked.
  await fail({ code: "EHOSTUNREACH", syscall: "read" });
  assert.equal((await inUse()).output, DEFAULT_OUTPUT_TOKENS);
});

describe("a function for the prices", () => {
  const prices = (_: unknown, { input }: TokenUsage) => ({
    ...(input > 200 ? { input: 2, output: 20 } : { input: 1, output: 10 }),
    audioInput: 30,
    audioOutput: 60,
  });
  const sound = {
    prompt_tokens_details: { audio_tokens: 40 },
    completion_tokens_details: { audio_tokens: 8 },
  };
  for (const [name, body, answer, microdollars] of [
    ["receives a short input", {}, usage(200, 1), 210],
    ["receives a long input", {}, usage(201, 1), 422],
    ["prices sound", {}, reported(sound), 60 + 1_200 + 20 + 480],
    ["prices the estimate of a spoken answer", { audio: {}, max_tokens: 10 }, {}, 7 + 600],
  ] as const)
    it(name, async (t) => {
      const { call, inUse } = setUp(t, { prices });
      await (await call(() => Response.json(answer), body)).text();
      assert.equal((await inUse()).microdollars, microdollars);
    });

  it("that fails after the call is reported, and the estimate's price applies", async (t) => {
    const { call, inUse, reports } = setUp(t, {
      prices: (call, used) =>
        used.input > 200 ? assert.fail(new Error("no tier")) : prices(call, used),
    });

    await (await call(() => Response.json(usage(300, 1)))).text();

    assert.partialDeepStrictEqual(await inUse(), { microdollars: 310, streams: 0 });
    assert.deepEqual(reports, ["Error: no tier"]);
  });

  for (const [name, raw, microdollars] of [
    ["OpenAI's format", reported({ ...sound, total_tokens: 120 }).usage, 60 + 1_200 + 120 + 480],
    [
      "Google's",
      { promptTokensDetails: [{ modality: "AUDIO", tokenCount: 40 }] },
      60 + 1_200 + 100,
    ],
  ] as const)
    it(`receives the raw usage of the AI SDK in ${name}`, async (t) => {
      const { budget, inUse } = setUp(t, { prices });
      const usage = { inputTokens: { total: 100 }, outputTokens: { total: 10 }, raw };
      const call = { doGenerate: async () => ({ usage }), params: {}, model: { modelId: "m" } };
      await limitLanguageModel(budget).wrapGenerate(call);
      assert.equal((await inUse()).microdollars, microdollars);
    });
});

it("otherPaths rejects a POST that no budget counts, but none that is free", async (t) => {
  const { budget } = setUp(t);
  const send = limitModelFetch({
    ...budget,
    otherPaths: "reject",
    fetch: async () => new Response(),
  });
  const statusOf = async (path: string, method = "POST") =>
    (await send(`http://model.test${path}`, { method })).status;

  for (const path of ["/v1/images/generations", "/completion", "/api/pull", `${CHAT}/x_tokens`])
    assert.equal(await statusOf(path), 400, path);
  for (const path of [`${MESSAGES}/count_tokens`, "/v1/responses/input_tokens", "/api/show"])
    assert.equal(await statusOf(path), 200, path);
  assert.equal(await statusOf("/v1/models", "GET"), 200);
});
