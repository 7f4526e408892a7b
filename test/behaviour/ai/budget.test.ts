// The rules of tidegate/ai, through its fetch and a provider that each test writes.

import assert from "node:assert/strict";
import { describe, it, type TestContext } from "node:test";
import { setImmediate } from "node:timers/promises";
import fc from "fast-check";
import {
  concurrency,
  createLimiter,
  type Limiter,
  manualClock,
  type PolicyOptions,
  tokenBucket,
} from "tidegate";
import { type FetchOptions, limitFetch, limitLanguageModel } from "tidegate/ai";
import { connect, serve } from "../../../packages/client/test/support.ts";
import { createManualTimer } from "../../../packages/tidegate/test/middleware/manual-timer.ts";
import { eventually } from "../../support/eventually.ts";
import { sized } from "../../support/size.ts";

const bucket = (unit: string, capacity = 1_000_000) =>
  tokenBucket({ name: unit, unit, capacity, refill: "1/1h" });
const streams = concurrency({ name: "streams", limit: 5, ttl: "30s" });
const limits = [
  ...["input", "uncachedInput", "output", "microdollars"].map((unit) => bucket(unit)),
  streams,
];
const policies: Record<string, PolicyOptions> = {
  user: {
    limits,
    plans: { free: [bucket("output", 50)] },
    overrides: [{ key: "small", limits: [bucket("output", 40)] }],
  },
  trial: { limits: [bucket("microdollars", 1)], shadow: true },
};
const USER = { policy: "user", key: "ada" };
const prices = { m: { input: 1, output: 10, cacheRead: 0.1, cacheWrite: 2, cacheWriteLong: 4 } };
const CHAT = "/v1/chat/completions";
const MESSAGES = "/v1/messages";

const sse = (...events: object[]) =>
  events.map((event) => `data: ${JSON.stringify(event)}\r\n\r\n`).join("");
const streamed = (body: string | ReadableStream) =>
  new Response(body, { headers: { "content-type": "text/event-stream" } });
const usage = (prompt_tokens: number, completion_tokens: number) => ({
  choices: [],
  usage: { prompt_tokens, completion_tokens },
});
const said = (content: string) => ({ choices: [{ delta: { content } }] });

function setUp(t: TestContext, options: Partial<FetchOptions> = {}) {
  const clock = manualClock();
  const timer = createManualTimer(clock);
  const { limiter = createLimiter({ policies, clock, timer }) } = options;
  t.after(() => limiter.close());
  const reports: string[] = [];
  const onWarning = ({ code }: { code: string }) => void reports.push(code);
  const onError = (error: unknown) => void reports.push(String(error));
  const budget = {
    limiter,
    budgets: USER,
    prices,
    countTokens: () => 7,
    onWarning,
    onError,
    ...options,
  };
  const call = (
    answer: () => Response,
    body: object = {},
    path = CHAT,
    signal: AbortSignal | null = null,
  ) =>
    limitFetch({ ...budget, fetch: async () => answer() })(`http://model.test${path}`, {
      method: "POST",
      body: JSON.stringify({ model: "m", ...body }),
      signal,
    });
  const inUse = async (key = "ada") => {
    const look = await limiter.peek({ ...USER, key, cost: 0 });
    return Object.fromEntries(
      look.limits.map(({ name, limit, remaining }) => [name, limit - remaining]),
    );
  };
  return { limiter, timer, budget, reports, call, inUse };
}

/** A stream that the test writes. */
function open() {
  const { readable, writable } = new TransformStream<Uint8Array>();
  const writer = writable.getWriter();
  return {
    answer: () => streamed(readable),
    writer,
    write: (text: string) => writer.write(Buffer.from(text)),
  };
}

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
    const send = limitFetch({ ...rest, fetch: async () => streamed("") });
    const body = JSON.stringify({ model: "m", input: `${"人".repeat(1_000)}${"a".repeat(1_000)}` });
    await (await send("http://model.test/v1/responses", { method: "POST", body })).text();
    assert.equal((await inUse()).input, 1_056);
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

const LIMITERS: Record<string, (t: TestContext) => Promise<Limiter>> = {
  "an embedded limiter": async () => createLimiter({ policies }),
  "a client of the service": async (t) => connect(t, { url: (await serve(t, { policies })).url }),
};

for (const [name, create] of Object.entries(LIMITERS))
  describe(`with ${name}`, () => {
    for (const [budgets, limit] of [
      [{ ...USER, plan: "free" }, 50],
      [{ ...USER, key: "small" }, 40],
    ] as const)
      it(`admits an unused key whose limit of ${limit} is below the estimate`, async (t) => {
        const { call, inUse } = setUp(t, { limiter: await create(t), budgets });
        const { answer, write, writer } = open();
        const first = await call(answer, { max_tokens: 64_000 });
        assert.equal((await inUse(budgets.key)).output, limit);
        assert.equal((await call(assert.fail, { max_tokens: 1 })).status, 429);
        await Promise.all([write(sse(usage(5, 3))), writer.close(), first.text()]);
        assert.equal((await inUse(budgets.key)).output, 3);
      });

    it("refuses a model without a price if a budget counts money", async (t) => {
      const { call, reports } = setUp(t, { limiter: await create(t) });
      const response = await call(assert.fail, { model: "constructor" });
      assert.deepEqual([response.status, reports], [400, ["TIDEGATE_NO_PRICE"]]);
      assert.match(await response.text(), /has no price/);
    });

    it("denies nothing under a shadow policy, and warns of a missing price", async (t) => {
      const { call, reports } = setUp(t, {
        limiter: await create(t),
        budgets: { policy: "trial", key: "ada" },
      });
      for (const model of ["m", "m", "other"])
        assert.deepEqual(
          await (await call(() => Response.json(usage(5, 5)), { model })).json(),
          usage(5, 5),
        );
      assert.deepEqual(reports, ["TIDEGATE_NO_PRICE"]);
    });
  });

it("missing usage puts no key in debt for its estimate", async (t) => {
  const { call, limiter, reports } = setUp(t, { budgets: { ...USER, key: "small" } });
  await (await call(() => streamed(""), { max_tokens: 64_000 })).text();
  assert.equal(
    (await limiter.peek({ ...USER, key: "small", cost: { output: 1 } })).retryAfterMs,
    3_600_000,
  );
  assert.deepEqual(reports, ["TIDEGATE_NO_USAGE"]);
});

it("a long stream keeps its permit, and is settled", async (t) => {
  const { call, inUse, timer, reports } = setUp(t);
  const { answer, write, writer } = open();
  const response = await call(answer);
  await timer.advanceMs(600_000);
  assert.equal((await inUse()).streams, 1);
  await Promise.all([write(sse(usage(5, 3))), writer.close(), response.text()]);
  const { streams, output = 0 } = await inUse();
  assert.deepEqual([streams, output <= 4, reports], [0, true, []]);
});

it("an unread response is read ahead only so far, and then ended", async (t) => {
  const { call, inUse } = setUp(t, { readTimeout: "5ms" });
  let bytes = 0;
  const cancelled = Promise.withResolvers();
  const pull = (output: ReadableStreamDefaultController) => {
    bytes += 65_536;
    output.enqueue(Buffer.alloc(65_536, "\n"));
  };
  const response = await call(() =>
    streamed(new ReadableStream({ pull, cancel: cancelled.resolve })),
  );
  await cancelled.promise;
  assert.ok(bytes <= 2 ** 20 + 2 * 65_536, `${bytes}`);
  await eventually(async () => assert.equal((await inUse()).streams, 0));
  await assert.rejects(response.text(), /readTimeout/);
});

it("the chunks before a broken connection reach a late reader", async (t) => {
  const { call } = setUp(t);
  const { answer, write, writer } = open();
  const reader = (await call(answer)).body!.getReader();
  await write("a");
  await writer.abort(new Error("broken"));
  await setImmediate();
  assert.equal(String((await reader.read()).value), "a");
  await assert.rejects(reader.read(), /broken/);
});

it("with maxWait, calls wait for the time that the provider's 429 states", async (t) => {
  const { call, timer } = setUp(t, { budgets: [], provider: USER, maxWait: "1m" });
  await call(
    () =>
      new Response("", { status: 429, headers: { "retry-after-ms": "3000", "retry-after": "9" } }),
  );
  let isSent = false;
  const abort = new AbortController();
  const waiting = call(() => {
    isSent = true;
    return new Response(null);
  });
  const leaving = call(assert.fail, {}, CHAT, abort.signal);
  await timer.untilWaiting(1);
  await timer.advanceMs(2_999);
  abort.abort();
  await assert.rejects(leaving, { name: "AbortError" });
  assert.equal(isSent, false);
  await timer.advanceMs(1);
  assert.equal((await waiting).status, 200);
});

it("a failed or lost settlement is reported, and the call succeeds", async (t) => {
  const { call, limiter, reports } = setUp(t);
  const { settle } = limiter;
  for (const broken of [
    () => Promise.reject(new Error("closed")),
    (held: never) => settle(held).then(() => settle({ ...(held as object), id: "lost" } as never)),
  ]) {
    limiter.settle = broken;
    assert.deepEqual(await (await call(() => Response.json(usage(5, 5)))).json(), usage(5, 5));
  }
  assert.match(reports.join(), /^Error: closed,.*was lost/);
});

it("in an outage, onStoreFailure decides", async (t) => {
  for (const [onServiceFailure, status] of [
    ["allow", 200],
    ["deny", 503],
    ["local", 200],
  ] as const) {
    const options = {
      url: "http://127.0.0.1:1",
      initialPolicies: policies,
      onServiceFailure,
      expectedClients: 10,
    };
    const { call, reports } = setUp(t, {
      limiter: connect(t, options),
      budgets: { ...USER, plan: "free" },
    });
    const response = await call(() => Response.json(usage(5, 5)));
    await response.text();
    assert.deepEqual([response.status, reports], [status, []], onServiceFailure);
  }
});

it("an error in a function is reported, and refuses the call without a retry", async (t) => {
  const { call, reports } = setUp(t, { budgets: () => assert.fail(new Error("secret")) });
  const response = await call(assert.fail);
  assert.deepEqual(
    [response.status, response.headers.get("x-should-retry"), reports],
    [500, "false", ["Error: secret"]],
  );
  assert.doesNotMatch(await response.text(), /secret/);
});

it("a Request is counted and sent unchanged; other URLs pass", async (t) => {
  const { budget, inUse, reports } = setUp(t, {
    budgets: ({ headers }) => ({ ...USER, key: headers.get("user")! }),
  });
  const sent: string[] = [];
  const send = limitFetch({
    ...budget,
    async fetch(input, init) {
      sent.push(await new Request(input, init).text());
      return Response.json(usage(5, 3));
    },
  });
  const init = { method: "POST", headers: { user: "bob" }, body: '{ "model": "m" }' };
  await (await send(new Request(`http://model.test${CHAT}`, init))).text();
  await (await send(`http://model.test${CHAT}`, { ...init, body: Buffer.from(init.body) })).text();
  await send("http://model.test/v1/models");
  await send("http://model.test/v1/messages/count_tokens", init);
  assert.deepEqual(reports, []);
  await send("http://model.test/v1/images/generations", init);
  assert.equal((await send(`http://model.test${CHAT}`, { ...init, body: "[]" })).status, 400);
  assert.deepEqual(sent, [init.body, init.body, "", init.body, init.body]);
  assert.deepEqual([(await inUse("bob")).output, reports], [6, ["TIDEGATE_NOT_COUNTED"]]);
});

it("wrong options throw at once", (t) => {
  const { budget } = setUp(t);
  const wrong: [object, RegExp][] = [
    [{ budgets: [] }, /^budgets must be/],
    [{ budgets: { policy: "usr", key: "a" } }, /did you mean "user"/],
    [{ prices: { m: { input: 1 } } }, /^prices.m.output must be/],
    [{ prices: 3 }, /^prices must be/],
    [{ maxwait: "1s" }, /did you mean "maxWait"/],
    [{ maxWait: "soon" }, /^maxWait must be/],
    [{ countTokens: 4 }, /^countTokens must be a function/],
    [{ limiter: undefined }, /^limiter must be/],
  ];
  for (const [options, message] of wrong)
    assert.throws(() => limitFetch({ ...budget, ...options }), { message });
});

it("after any mix of endings, no permit stays, and the charge is at least the known usage", async (t) => {
  const one = fc.record({
    most: fc.option(fc.integer({ min: 70, max: 500 }), { nil: undefined }),
    words: fc.nat(10),
    hasUsage: fc.boolean(),
    ending: fc.constantFrom("close", "break", "cancel", "abort", "unread"),
  });
  const property = fc.asyncProperty(fc.array(one, { maxLength: 5 }), async (calls) => {
    const { call, inUse, reports } = setUp(t, { defaultOutputTokens: 20, onWarning() {} });
    const run = async ({ most, words, hasUsage, ending }: (typeof calls)[number]) => {
      const { answer, write, writer } = open();
      const abort = new AbortController();
      const response = await call(answer, { max_tokens: most }, CHAT, abort.signal);
      await write(sse(...Array(words).fill(said("a")), hasUsage ? usage(5, 7 * words) : {}));
      await setImmediate();
      if (ending === "cancel") return response.body!.cancel().then(() => abort.abort());
      if (ending === "abort") abort.abort();
      else await (ending === "break" ? writer.abort() : writer.close());
      if (ending !== "unread") await response.text().catch(() => undefined);
    };
    await Promise.all(calls.map(run));
    await setImmediate();
    const output = calls.reduce(
      (sum, { most = 20, words, hasUsage }) => sum + Math.max(7 * words, hasUsage ? 0 : most),
      0,
    );
    const used = await inUse();
    assert.deepEqual([used.streams, used.output, reports], [0, output, []]);
  });
  await fc.assert(property, { numRuns: sized(50, 2_000) });
});
