// The option `prices` may be a function of the call and its usage, for prices in tiers. The one here doubles its rates
// beyond 200 tokens of input, and has its own for sound. All amounts are microdollars, and each prompt is estimated at
// 7 tokens.

import assert from "node:assert/strict";
import { limitLanguageModel, type TokenUsage } from "tidegate/ai";
import { describe, it } from "vitest";
import { setUp, usage } from "./support.ts";

/** A body that reports 100 tokens of input and 10 of output, and further fields. */
const reported = (fields: object) => ({
  usage: { prompt_tokens: 100, completion_tokens: 10, ...fields },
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
    ["receives a short input", {}, usage(200, 1), 200 * 1 + 10],
    ["receives a long input", {}, usage(201, 1), 201 * 2 + 20],
    ["prices sound", {}, reported(sound), 60 + 40 * 30 + 2 * 10 + 8 * 60],
    ["prices the estimate of a spoken answer", { audio: {}, max_tokens: 10 }, {}, 7 + 10 * 60],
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

    assert.partialDeepStrictEqual(await inUse(), { microdollars: 300 * 1 + 10, streams: 0 });
    assert.deepEqual(reports, ["Error: no tier"]);
  });

  for (const [name, raw, microdollars] of [
    // The total shows 10 more tokens of output, so 12 are text.
    [
      "OpenAI's format",
      reported({ ...sound, total_tokens: 120 }).usage,
      60 + 40 * 30 + 12 * 10 + 8 * 60,
    ],
    [
      "Google's",
      { promptTokensDetails: [{ modality: "AUDIO", tokenCount: 40 }] },
      60 + 40 * 30 + 10 * 10,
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
