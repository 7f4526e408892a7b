// Shared by the tests of tidegate/ai, which charges the calls of a language model to a budget: a policy and a key.
// setUp() creates such a budget on a manual clock, in front of a fake provider. The other helpers write responses as
// real providers do.

import { concurrency, createLimiter, manualClock, type PolicyOptions, tokenBucket } from "tidegate";
import { type BudgetOptions, limitModelFetch } from "tidegate/ai";
import type { Scope } from "tidegate-test-support/suite-scope";
import { createManualTimer } from "../../middleware/manual-timer.ts";

/** The library's estimate for an answer without a maximum. */
export const DEFAULT_OUTPUT_TOKENS = 4_096;

/** A bucket that is named after its unit. It refills so slowly that a test can read the charges from it. */
const bucket = (unit: string, capacity = 500_000) =>
  tokenBucket({ name: unit, unit, capacity, refill: "1/1h" });
const streams = concurrency({ name: "streams", limit: 5, ttl: "30s" });
const limits = [
  ...["input", "uncachedInput", "output", "microdollars"].map((unit) => bucket(unit)),
  streams,
];

/** "user" counts every unit, "org" is a further budget for the same call, and "trial" only reports its denials. */
export const policies: Record<string, PolicyOptions> = {
  user: {
    limits,
    plans: { free: [bucket("output", 50)] },
    overrides: [{ key: "small", limits: [bucket("output", 40)] }],
  },
  org: {
    limits: [bucket("tokens")],
    overrides: [
      { key: "small", limits: [bucket("tokens", 40)] },
      { key: "paying", limits: [bucket("microdollars")] },
    ],
  },
  trial: { limits: [bucket("microdollars", 1)], shadow: true },
};

export const USER = { policy: "user", key: "ada" };
/** Microdollars per token of the model "m". */
const prices = { m: { input: 1, output: 10, cacheRead: 0.1, cacheWrite: 2, cacheWriteLong: 4 } };

/** The paths of OpenAI's and of Anthropic's API. */
export const CHAT = "/v1/chat/completions";
export const MESSAGES = "/v1/messages";

/** Writes server-sent events. */
export const sse = (...events: object[]) =>
  events.map((event) => `data: ${JSON.stringify(event)}\r\n\r\n`).join("");

/** A response of server-sent events. */
export const streamed = (body: string | ReadableStream) =>
  new Response(body, { headers: { "content-type": "text/event-stream" } });

/** OpenAI's report of the usage. */
export const usage = (prompt_tokens: number, completion_tokens: number) => ({
  choices: [],
  usage: { prompt_tokens, completion_tokens },
});

/** An event of OpenAI's stream with a piece of text. */
export const said = (content: string) => ({ choices: [{ delta: { content } }] });

/** Creates a budget for USER that estimates each text at 7 tokens. `reports` collects its warnings and errors. */
export function setUp(t: Scope, options: Partial<BudgetOptions> = {}) {
  const clock = manualClock();
  const timer = createManualTimer(clock);
  const { limiter = createLimiter({ policies, clock, internal: { timer } }) } = options;
  t.onTestFinished(() => limiter.close());

  const reports: string[] = [];
  const onWarning = ({ code }: { code: string }) => void reports.push(code);
  const onError = (error: unknown) => void reports.push(String(error));
  const budget: BudgetOptions = {
    limiter,
    budgets: USER,
    prices,
    countTokens: () => 7,
    onWarning,
    onError,
    ...options,
  };

  /** Sends a request through the budget to a provider that responds with `answer()`. */
  const call = (
    answer: () => Response,
    body: object = {},
    path = CHAT,
    signal: AbortSignal | null = null,
  ) =>
    limitModelFetch({ ...budget, fetch: async () => answer() })(`http://model.test${path}`, {
      method: "POST",
      body: JSON.stringify({ model: "m", ...body }),
      signal,
    });

  /** Returns the units that a key has used, by the name of the limit. */
  const inUse = async (key = "ada") => {
    const peeked = await limiter.peek({ ...USER, key, cost: 0 });
    return Object.fromEntries(
      peeked.limits.map(({ name, limit, remaining }) => [name, limit - remaining]),
    );
  };

  return { limiter, timer, budget, reports, call, inUse };
}

/** Opens a streamed response whose pieces the test writes by hand. Pass `answer` to call(). */
export function open() {
  const { readable, writable } = new TransformStream<Uint8Array>();
  const writer = writable.getWriter();
  return {
    answer: () => streamed(readable),
    writer,
    write: (text: string) => writer.write(Buffer.from(text)),
  };
}
