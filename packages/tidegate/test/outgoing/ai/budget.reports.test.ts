// Servers of language models may report their token usage wrongly, or not at all. tidegate/ai holds the report against
// the text that passed through, charges what is likely, and warns about the difference. Text that no report confirms is
// charged 1.5 times: here a prompt of 10 tokens pays 15, and an answer of 4 pays 6. In microdollars, a token costs 1 as
// input, 0.1 from the cache, and 10 as output.

import assert from "node:assert/strict";
import { concurrency, createLimiter, fixedWindow } from "tidegate";
import { limitModelFetch } from "tidegate/ai";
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

const PROMPT_TOKENS = 10;

/** A prompt arrives as JSON. An answer repeats the word "sea", which is one token. */
function countTokens(text: string): number {
  const isPrompt = text.startsWith("{");
  return isPrompt ? PROMPT_TOKENS : [...text.matchAll(/sea/g)].length;
}

const words = (count: number) => "sea ".repeat(count);
const wordEvents = (count: number) => Array(count).fill(said("sea "));
const finishEvent = (finish_reason = "stop", more = {}) => ({
  choices: [{ delta: {}, finish_reason, ...more }],
});
const choice = (message: object, index = 0) => ({ index, message, finish_reason: "stop" });
/** A body that reports 100 tokens of input and 10 of output, and further fields. */
const reported = (fields: object) => ({
  usage: { prompt_tokens: 100, completion_tokens: 10, ...fields },
});
/** The counts of llama.cpp, for the input and the output. */
const timings = (prompt_n: number, predicted_n: number) => ({ cache_n: 0, prompt_n, predicted_n });
/** A whole stream of four tokens. */
const FOUR_WORDS = [...wordEvents(4), finishEvent()];

interface Row {
  readonly path?: string;
  readonly body?: object;
  /** A list is a stream. */
  readonly answer: object;
  readonly charged: { input: number; output: number; microdollars?: number };
  readonly warnings?: string[];
}

/** Without a report, a complete answer pays 1.5 times the counted tokens. */
const COUNTED_PROMPT = 1.5 * PROMPT_TOKENS;
const COUNTED_FOUR_WORDS = { input: COUNTED_PROMPT, output: 1.5 * 4 };
/** If some of the output may be unseen, the estimate from before the call stays. */
const ESTIMATE = { input: PROMPT_TOKENS, output: DEFAULT_OUTPUT_TOKENS };
/** The library's estimate for an image. */
const IMAGE_TOKENS = 1_600;

const withoutUsage = (row: Row): Row => ({ warnings: ["NO_USAGE"], ...row });

const WITHOUT_USAGE: Record<string, Row> = {
  "a complete stream without usage pays 1.5 times its text": withoutUsage({
    answer: FOUR_WORDS,
    charged: COUNTED_FOUR_WORDS,
  }),
  "a usage of zeros without a finish reason counts as no usage": withoutUsage({
    answer: { ...usage(0, 0), choices: [{ message: { content: words(4) }, finish_reason: null }] },
    charged: COUNTED_FOUR_WORDS,
  }),
  "a complete body without usage pays 1.5 times its text": withoutUsage({
    answer: { choices: [choice({ content: words(4) })] },
    charged: COUNTED_FOUR_WORDS,
  }),
  "the margin does not raise the charge above max_tokens": withoutUsage({
    body: { max_tokens: 5 },
    answer: FOUR_WORDS,
    charged: { input: COUNTED_PROMPT, output: 5 },
  }),
  "each event is a token at least": withoutUsage({
    answer: [said("1"), said("2"), finishEvent()],
    charged: { input: COUNTED_PROMPT, output: 2 },
  }),
  "an answer that stops for its length pays max_tokens": withoutUsage({
    body: { max_tokens: 50 },
    answer: [...wordEvents(4), finishEvent("length")],
    charged: { input: COUNTED_PROMPT, output: 50 },
  }),
  "an answer that stops for its length without max_tokens pays for its text": withoutUsage({
    answer: [...wordEvents(4), finishEvent("length")],
    charged: COUNTED_FOUR_WORDS,
  }),
  "a cut stream keeps the estimate": withoutUsage({ answer: wordEvents(4), charged: ESTIMATE }),
  "a cut stream keeps the estimate with an empty list of prompts": withoutUsage({
    body: { prompt: [] },
    answer: wordEvents(4),
    charged: ESTIMATE,
  }),
  "a cut stream keeps the estimate if n is a fraction": withoutUsage({
    body: { n: 0.001 },
    answer: wordEvents(4),
    charged: ESTIMATE,
  }),
  "an error after the end keeps the estimate": withoutUsage({
    answer: [...FOUR_WORDS, { error: {} }],
    charged: ESTIMATE,
  }),
  "a request that turns reasoning on keeps the estimate of the output": withoutUsage({
    body: { reasoning_effort: "low" },
    answer: FOUR_WORDS,
    charged: { ...ESTIMATE, input: COUNTED_PROMPT },
  }),
  "a request that turns reasoning off pays for its text": withoutUsage({
    body: { thinking: { type: "disabled" } },
    answer: FOUR_WORDS,
    charged: COUNTED_FOUR_WORDS,
  }),
  "a model that hides its reasoning keeps the estimate of the output": withoutUsage({
    answer: [{ model: "gpt-5.2" }, ...FOUR_WORDS],
    charged: { ...ESTIMATE, input: COUNTED_PROMPT },
  }),
  "a model without reasoning pays for its text": withoutUsage({
    answer: [{ model: "gpt-4o" }, ...FOUR_WORDS],
    charged: COUNTED_FOUR_WORDS,
  }),
  "a report without the input pays for the text of the prompt": withoutUsage({
    answer: usage(0, 8),
    charged: { input: COUNTED_PROMPT, output: 8 },
  }),
};

/** Hidden reasoning is output, and the cache is input, whether or not a server includes them in those counts. */
const REASONING_AND_CACHE: Record<string, Row> = {
  "reasoning beside the completion": {
    answer: reported({ completion_tokens_details: { reasoning_tokens: 2_000 } }),
    charged: { input: 100, output: 2_010, microdollars: 100 + 2_010 * 10 },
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
    charged: { input: 150, output: 10, microdollars: 100 + 50 * 0.1 + 10 * 10 },
  },
  ...Object.fromEntries(
    ["cached_tokens", "prompt_cache_hit_tokens", "num_cached_tokens"].map((name) => [
      `a cache under the name ${name}`,
      {
        answer: reported({ [name]: 50 }),
        charged: { input: 100, output: 10, microdollars: 50 + 50 * 0.1 + 10 * 10 },
      },
    ]),
  ),
};

const USAGE_IN_OTHER_PLACES: Record<string, Row> = {
  "a usage inside the last choice": {
    answer: [...wordEvents(4), finishEvent("stop", usage(5, 4))],
    charged: { input: 5, output: 4 },
  },
  "a usage inside the last choice of each answer": {
    answer: [0, 1].map((index) => finishEvent("stop", { index, ...usage(5, 4) })),
    charged: { input: 5, output: 8 },
  },
  "a usage inside x_groq": {
    answer: [{ ...finishEvent(), x_groq: usage(5, 4) }],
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
      { ...finishEvent(), timings: timings(5, 2) },
    ],
    charged: { input: 5, output: 2 },
  },
  "a stream that is cut after the first of its answers": withoutUsage({
    body: { n: 2, max_tokens: 50 },
    answer: [
      { choices: [{ index: 1, delta: {} }] },
      { error: {} },
      { ...finishEvent(), timings: timings(5, 1) },
    ],
    charged: { input: 5, output: 2 * 50 },
  }),
};

/** A report is wrong if the answer has more words than it admits, unless the model has not written those. */
const USAGE_AGAINST_TEXT: Record<string, Row> = {
  "the usage of one of four answers": {
    body: { n: 4, max_tokens: 100 },
    answer: {
      ...usage(5, 100),
      choices: [0, 1, 2, 3].map((index) => choice({ content: words(100) }, index)),
    },
    charged: { input: 5, output: 400 },
    warnings: ["WRONG_USAGE"],
  },
  "a usage that exceeds the timings of one answer": {
    body: { n: 2 },
    answer: { ...usage(5, 8), timings: timings(5, 4), choices: [choice({}), choice({}, 1)] },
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
  "search results in a message do not count as output": {
    answer: { ...usage(5, 2), choices: [choice({ content: words(2), context: words(99) })] },
    charged: { input: 5, output: 2 },
  },
  "an echo of the prompt does not count as output": {
    body: { echo: true },
    answer: { ...usage(5, 2), choices: [{ text: words(7) }] },
    charged: { input: 5, output: 2 },
  },
  "the start of the answer that the request has supplied does not count as output": {
    body: { max_tokens: 2, messages: [{ role: "assistant", content: words(20) }] },
    answer: { ...usage(25, 2), choices: [choice({ content: words(22) })] },
    charged: { input: 25, output: 2 },
  },
  "the user's messages in a compaction do not count as output": {
    path: "/v1/responses/compact",
    answer: { ...usage(5, 2), output: [{ role: "user", content: [{ text: words(99) }] }] },
    charged: { input: 5, output: 2 },
  },
  "events of one letter each count only as their words": {
    answer: [...[...words(2)].map(said), finishEvent(), usage(5, 2)],
    charged: { input: 5, output: 2 },
  },
};

const OTHER_QUIRKS: Record<string, Row> = {
  "an ignored maximum": {
    body: { max_completion_tokens: 100 },
    answer: usage(5, 5_120),
    charged: { input: 5, output: 5_120 },
    warnings: ["MAXIMUM_IGNORED"],
  },
  "an ignored maximum, without usage": {
    body: { max_completion_tokens: 2 },
    answer: FOUR_WORDS,
    charged: COUNTED_FOUR_WORDS,
    warnings: ["NO_USAGE", "MAXIMUM_IGNORED"],
  },
  "Ollama's own API": {
    path: "/api/chat",
    answer: { message: { content: words(2) }, done: true, prompt_eval_count: 5, eval_count: 3 },
    charged: { input: 5, output: 3 },
  },
  "Ollama's own maximum and images, without an answer": {
    path: "/api/generate",
    body: { options: { num_predict: 20 }, images: ["A".repeat(99)] },
    answer: {},
    charged: { input: PROMPT_TOKENS + IMAGE_TOKENS, output: 20 },
    warnings: ["NO_USAGE"],
  },
  "sound without a price of its own": {
    answer: reported({ completion_tokens_details: { audio_tokens: 8 } }),
    charged: { input: 100, output: 10, microdollars: 100 + 10 * 10 },
    warnings: ["NO_PRICE"],
  },
};

const ROWS = {
  ...WITHOUT_USAGE,
  ...REASONING_AND_CACHE,
  ...USAGE_IN_OTHER_PLACES,
  ...USAGE_AGAINST_TEXT,
  ...OTHER_QUIRKS,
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

it("by default, rejects a POST that would escape a budget of money, and no other", async (t) => {
  const { budget } = setUp(t);
  const IMAGES = "/v1/images/generations";

  for (const [options, path, status] of [
    [{}, IMAGES, 400],
    [{}, "/openai/deployments/whisper/audio/transcriptions", 400],
    [{}, `${MESSAGES}/batches`, 400],
    [{}, "/openai/batches", 400],
    [{}, "/openai/threads/t/runs/r/submit_tool_outputs", 400],
    [{}, "/v1/realtime/calls", 400],
    [{ budgets: () => [] }, IMAGES, 400],
    [{}, "/v1/files", 200],
    [{}, "/shop/videos", 200],
    [{ otherPaths: "pass" }, IMAGES, 200],
    [{ budgets: { policy: "org", key: "ada" } }, IMAGES, 200],
    [{ budgets: { policy: "trial", key: "ada" } }, IMAGES, 200],
  ] as const) {
    const send = limitModelFetch({ ...budget, ...options, fetch: async () => new Response() });
    const response = await send(`http://model.test${path}`, { method: "POST" });
    assert.equal(response.status, status, `${path} ${JSON.stringify(options)}`);
  }
});

it("rejects a budget without any unit, unless it limits only running calls or the provider's", async (t) => {
  const limiter = createLimiter({
    policies: {
      calls: { limits: [fixedWindow({ limit: 100_000, window: "1d" })] },
      running: { limits: [concurrency({ limit: 1, ttl: "1m" })] },
    },
  });
  const calls = { policy: "calls", key: "ada" };

  for (const [options, status] of [
    [{ budgets: calls }, 500],
    [{ budgets: { policy: "running", key: "ada" } }, 200],
    [{ budgets: [], provider: calls }, 200],
  ] as const) {
    const { call, reports } = setUp(t, { limiter, ...options });
    const response = await call(() => Response.json(reported({})));
    await response.text();

    assert.equal(response.status, status);
    assert.match(reports.join(), status === 200 ? /^$/ : /set the unit on the limit/);
  }
});
