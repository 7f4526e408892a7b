// limitModelFetch() reserves an estimate of a model call's cost from its budgets, which are keys of policies. When the
// response ends, it settles the usage that the provider has reported; without a report, the estimate stays.
//
// In each test, `call(provider, body)` sends a request through that fetch, and `inUse()` returns the units taken, by
// limit. A call that must never reach the provider has `assert.fail` in its place. usage(input, output) is a provider's
// report. Each budget gets one unit back in an hour, and a call holds a permit of the limit "streams" for 30 s at a
// time.

import assert from "node:assert/strict";
import { createLimiter, type Limiter, tokenBucket } from "tidegate";
import { limitModelFetch } from "tidegate/ai";
import { eventually } from "tidegate-test-support/eventually";
import { fc } from "tidegate-test-support/fast-check";
import { sized } from "tidegate-test-support/size";
import { describe, it, type TestContext } from "vitest";
import { connect, serve } from "../../../packages/client/test/support.ts";
import {
  CHAT,
  DEFAULT_OUTPUT_TOKENS,
  open as openStream,
  policies,
  said,
  setUp,
  sse,
  streamed,
  USER,
  usage,
} from "../../../packages/tidegate/test/outgoing/ai/support.ts";

/** The limits of the shared `policies`: of most keys, of the plan "free", and of the key "small". */
const DEFAULT_LIMIT = 500_000;
const FREE_LIMIT = 50;
const SMALL_LIMIT = 40;
const HOUR_MS = 3_600_000;
/** What is surely left of an hour's pause on the real clock, however slow the machine is. */
const MOST_OF_AN_HOUR_MS = 3_000_000;

const access = {
  callers: {},
  anonymous: { permissions: ["check", "hold", "choose", "block"] },
} as const;
const LIMITERS: Record<string, (t: TestContext) => Promise<Limiter>> = {
  "an embedded limiter": async () => createLimiter({ policies }),
  "a client of the service": async (t) =>
    connect(t, { url: (await serve(t, { policies, access })).url }),
};

for (const [name, create] of Object.entries(LIMITERS)) {
  describe(`with ${name}`, () => {
    for (const { budgets, limit } of [
      { budgets: { ...USER, plan: "free" }, limit: FREE_LIMIT },
      { budgets: { ...USER, key: "small" }, limit: SMALL_LIMIT },
    ] as const) {
      it(`allows an unused key whose limit of ${limit} is below the estimate`, async (t) => {
        const { call, inUse } = setUp(t, { limiter: await create(t), budgets });
        const { answer, write, writer } = openStream();

        const first = await call(answer, { max_tokens: 64_000 });
        assert.equal((await inUse(budgets.key)).output, limit);
        assert.equal((await call(assert.fail, { max_tokens: 1 })).status, 429);

        await Promise.all([write(sse(usage(5, 3))), writer.close(), first.text()]);
        assert.equal((await inUse(budgets.key)).output, 3);
      });
    }

    it("rejects a model without a price if a budget counts money", async (t) => {
      const { call, reports } = setUp(t, { limiter: await create(t) });
      // Only the model "m" has a price. Every object inherits "constructor", which must not pass for one.
      const response = await call(assert.fail, { model: "constructor" });
      assert.equal(response.status, 400);
      assert.deepEqual(reports, ["TIDEGATE_NO_PRICE"]);
      assert.match(await response.text(), /has no price/);
    });

    it("rejects a model without a price if only an override counts money", async (t) => {
      const budgets = { policy: "org", key: "paying" };
      const { call, limiter } = setUp(t, { limiter: await create(t), budgets });
      assert.equal((await call(assert.fail, { model: "other" })).status, 400);
      assert.equal((await limiter.peek({ ...budgets, cost: 0 })).remaining, DEFAULT_LIMIT);
    });

    for (const [name, body] of [
      ["output", { max_tokens: 128_000, n: 16 }],
      ["input", { max_tokens: 1, input: "a".repeat(1_000_000) }],
    ] as const) {
      it(`an aborted call with a huge ${name} takes no more from others than from its user`, async (t) => {
        const org = { policy: "org", key: "acme" };
        const { call, limiter } = setUp(t, {
          limiter: await create(t),
          budgets: [{ policy: "org", key: "small" }, org],
          countTokens: ({ length }) => length,
        });

        const response = await call(openStream().answer, body);
        await response.body!.cancel();

        assert.equal(
          (await limiter.peek({ ...org, cost: 0 })).remaining,
          DEFAULT_LIMIT - SMALL_LIMIT,
        );
      });
    }

    it("denies nothing under a shadow policy, and warns of a missing price", async (t) => {
      const { call, reports } = setUp(t, {
        limiter: await create(t),
        budgets: { policy: "trial", key: "ada" },
      });

      for (const model of ["m", "m", "other"]) {
        const response = await call(() => Response.json(usage(5, 5)), { model });
        assert.deepEqual(await response.json(), usage(5, 5));
      }
      assert.deepEqual(reports, ["TIDEGATE_NO_PRICE"]);
    });
  });
}

it("missing usage puts no key in debt for its estimate", async (t) => {
  const { call, limiter, reports } = setUp(t, { budgets: { ...USER, key: "small" } });

  const response = await call(() => streamed(""), { max_tokens: 64_000 });
  await response.text();

  const status = await limiter.peek({ ...USER, key: "small", cost: { output: 1 } });
  assert.equal(status.retryAfterMs, HOUR_MS, "the time for one unit to return");
  assert.deepEqual(reports, ["TIDEGATE_NO_USAGE"]);
});

it("a huge estimate of the input does not hide the output from its limit", async (t) => {
  const { call, limiter } = setUp(t, { countTokens: () => 1e9 });
  await limiter.check({ ...USER, cost: { output: DEFAULT_LIMIT } });
  assert.equal((await call(assert.fail, { max_tokens: 1 })).status, 429);
});

it("a shadow policy does not lower the estimate of others", async (t) => {
  const { call, inUse } = setUp(t, { budgets: [{ policy: "trial", key: "ada" }, USER] });

  const response = await call(() => streamed(""));
  await response.text();

  assert.equal((await inUse()).output, DEFAULT_OUTPUT_TOKENS);
});

it("trap 41: a stream without usage is reported, also if the client leaves at its last mark", async (t) => {
  const { call, inUse, reports } = setUp(t);
  const { answer, write } = openStream();
  const reader = (await call(answer, { max_tokens: 20 })).body!.getReader();

  await Promise.all([write("data: [DONE]\n\n"), reader.read()]);
  await reader.cancel();

  assert.equal((await inUse()).output, 20);
  assert.deepEqual(reports, ["TIDEGATE_NO_USAGE"]);
});

it("a long stream keeps its permit, and is settled", async (t) => {
  const { call, inUse, timer, reports } = setUp(t);
  const { answer, write, writer } = openStream();
  const response = await call(answer);

  // Twenty times the ttl of the permit.
  await timer.advanceMs(600_000);
  assert.equal((await inUse()).streams, 1);

  await Promise.all([write(sse(usage(5, 3))), writer.close(), response.text()]);
  const { streams, output = 0 } = await inUse();
  assert.equal(streams, 0);
  assert.ok(output <= 4, `${output} output tokens in use`);
  assert.deepEqual(reports, []);
});

it("an unread response is read ahead only so far, and then ended", async (t) => {
  const { call, inUse } = setUp(t, { readTimeout: "5ms" });
  const chunkBytes = 65_536;
  const maxReadAheadBytes = 2 ** 20;
  let bytes = 0;
  const cancelled = Promise.withResolvers();
  const pull = (output: ReadableStreamDefaultController) => {
    bytes += chunkBytes;
    output.enqueue(Buffer.alloc(chunkBytes, "\n"));
  };

  const response = await call(() =>
    streamed(new ReadableStream({ pull, cancel: cancelled.resolve })),
  );
  await cancelled.promise;

  assert.ok(bytes <= maxReadAheadBytes + 2 * chunkBytes, `${bytes}`);
  await eventually(async () => assert.equal((await inUse()).streams, 0));
  await assert.rejects(response.text(), /readTimeout/);
});

it("the chunks before a broken connection reach a late reader", async (t) => {
  const { call, timer } = setUp(t);
  const { answer, write, writer } = openStream();
  const reader = (await call(answer)).body!.getReader();

  await write("a");
  await writer.abort(new Error("broken"));
  await timer.advanceMs(0);

  assert.equal(String((await reader.read()).value), "a");
  await assert.rejects(reader.read(), /broken/);
});

it("with maxWait, calls wait for the time that the provider's 429 states", async (t) => {
  const { call, timer } = setUp(t, { budgets: [], provider: USER, maxWait: "1m" });
  await call(
    () =>
      new Response("", { status: 429, headers: { "retry-after-ms": "3000", "retry-after": "9" } }),
  );

  // The header in milliseconds wins, so both calls wait for 3 s. One of them gives up just before.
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

it("the provider's 429 pauses other processes too", async (t) => {
  const { url } = await serve(t, { policies, access });
  const start = () => setUp(t, { limiter: connect(t, { url }), budgets: [], provider: USER });

  await start().call(() => new Response("", { status: 429, headers: { "retry-after": "3600" } }));
  const { status, headers } = await start().call(assert.fail);

  assert.equal(status, 429);
  assert.equal(headers.get("x-should-retry"), "false");
  assert.ok(Number(headers.get("retry-after-ms")) > MOST_OF_AN_HOUR_MS);
});

it("the provider's 429 may state a date", async (t) => {
  const { call } = setUp(t, { budgets: [], provider: USER });
  const date = new Date(Date.now() + HOUR_MS).toUTCString();
  await call(() => new Response("", { status: 429, headers: { "retry-after": date } }));

  const { headers } = await call(assert.fail);

  assert.ok(Number(headers.get("retry-after-ms")) > MOST_OF_AN_HOUR_MS);
});

it("a failed or lost settlement is reported, and the call succeeds", async (t) => {
  const { call, limiter, reports } = setUp(t);
  const { settle } = limiter;

  const failToSettle = () => Promise.reject(new Error("closed"));
  // It releases the real reservation, but returns the answer for one that the limiter does not know.
  const settleUnknown = (held: never) =>
    settle(held).then(() => settle({ ...(held as object), id: "lost" } as never));

  for (const brokenSettle of [failToSettle, settleUnknown]) {
    limiter.settle = brokenSettle;
    const response = await call(() => Response.json(usage(5, 5)));
    assert.deepEqual(await response.json(), usage(5, 5));
  }
  assert.match(reports.join(), /^Error: closed,.*was lost/);
});

it("in an outage, onStoreFailure decides", async (t) => {
  for (const { onServiceFailure, status } of [
    { onServiceFailure: "allow", status: 200 },
    { onServiceFailure: "deny", status: 503 },
    { onServiceFailure: "local", status: 200 },
  ] as const) {
    const options = {
      // Nothing listens on this port.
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

    assert.equal(response.status, status, onServiceFailure);
    assert.deepEqual(reports, [], onServiceFailure);
  }
});

it("an error in a function is reported, and rejects the call without a retry", async (t) => {
  const { call, reports } = setUp(t, { budgets: () => assert.fail(new Error("secret")) });

  const response = await call(assert.fail);

  assert.equal(response.status, 500);
  assert.equal(response.headers.get("x-should-retry"), "false");
  assert.deepEqual(reports, ["Error: secret"]);
  assert.doesNotMatch(await response.text(), /secret/);
});

it("a call is sent as it was counted, even if the caller reuses its arguments", async (t) => {
  const fetch = async (...args: Parameters<typeof globalThis.fetch>) =>
    Response.json({ ...usage(5, 3), sent: await new Request(...args).json() });
  const init = { method: "POST", body: '{ "model": "m" }' };
  const send = limitModelFetch({ ...setUp(t, {}).budget, fetch });

  const response = send(`http://model.test${CHAT}`, init);
  init.body = '{ "model": "other" }';

  assert.partialDeepStrictEqual(await (await response).json(), { sent: { model: "m" } });
});

it("a Request is counted and sent unchanged; other URLs pass", async (t) => {
  const { budget, inUse, reports } = setUp(t, {
    budgets: ({ headers }) => ({ ...USER, key: headers.get("user")! }),
  });
  const sent: string[] = [];
  const send = limitModelFetch({
    ...budget,
    async fetch(input, init) {
      sent.push(await new Request(input, init).text());
      return Response.json(usage(5, 3));
    },
  });
  const init = { method: "POST", headers: { user: "bob" }, body: '{ "model": "m" }' };

  // Two model calls, which are counted.
  await (await send(new Request(`http://model.test${CHAT}`, init))).text();
  await (await send(`http://model.test${CHAT}`, { ...init, body: Buffer.from(init.body) })).text();

  // Two calls that cost nothing.
  await send("http://model.test/v1/models");
  await send("http://model.test/v1/messages/count_tokens", init);
  assert.deepEqual(reports, []);

  // A call whose cost is unknown passes with a warning. A model call that cannot be read is not sent.
  await send("http://model.test/v1/images/generations", init);
  assert.equal((await send(`http://model.test${CHAT}`, { ...init, body: "[]" })).status, 400);
  assert.deepEqual(sent, [init.body, init.body, "", init.body, init.body]);
  assert.equal((await inUse("bob")).output, 2 * 3);
  assert.deepEqual(reports, ["TIDEGATE_NOT_COUNTED"]);
});

it("wrong options throw at once", (t) => {
  const { budget } = setUp(t);
  const wrong: [options: object, message: RegExp][] = [
    [{ budgets: [] }, /^budgets must be/],
    [{ budgets: { policy: "usr", key: "a" } }, /did you mean "user"/],
    [{ prices: { m: { input: 1 } } }, /^prices.m.output must be/],
    [{ prices: 3 }, /^prices must be/],
    [{ maxwait: "1s" }, /did you mean "maxWait"/],
    [{ maxWait: "soon" }, /^maxWait must be/],
    [{ countTokens: 4 }, /^countTokens must be a function/],
    [{ fetch: 4 }, /^fetch must be a function/],
    [{ otherPaths: "deny" }, /^otherPaths must be pass or reject/],
    [{ unansweredCost: 0 }, /^unansweredCost must be input or estimate/],
    [{ limiter: undefined }, /^limiter must be/],
  ];
  for (const [options, message] of wrong) {
    assert.throws(() => limitModelFetch({ ...budget, ...options }), { message });
  }
});

it("names a limit whose unit no model call has, at the start or at the first call", async (t) => {
  const limits = [tokenBucket({ name: "minute", unit: "token", capacity: 9, refill: "1/s" })];
  const limiter = createLimiter({ policies: { user: { limits } } });
  const budgets = { policy: "user", key: "ada" } as const;
  const message =
    /or microdollars for the limit "minute" of the budget "user", got "token".*mean tokens/;
  assert.throws(() => limitModelFetch({ limiter, budgets }), { message });

  const errors: unknown[] = [];
  const onError = (error: unknown) => errors.push(error);
  const { call } = setUp(t, { limiter, budgets: () => budgets, onError });
  assert.equal((await call(assert.fail, {})).status, 500);
  assert.match(String(errors), message);
});

const DEFAULT_MAX_TOKENS = 20;
/** The set-up counts 7 tokens for each piece of text. */
const TOKENS_PER_WORD = 7;

const streamArbitrary = fc.record({
  max: fc.option(fc.integer({ min: 70, max: 500 }), { nil: undefined }),
  words: fc.nat(10),
  // Some servers report a usage without the count of the output.
  report: fc.constantFrom("whole", "input", "none"),
  ending: fc.constantFrom("close", "break", "cancel", "abort", "unread"),
});

interface DrawnStream {
  readonly max: number | undefined;
  readonly words: number;
  readonly report: string;
  readonly ending: string;
}

function lastEventOf({ words, report }: DrawnStream): object {
  if (report === "whole") return usage(5, TOKENS_PER_WORD * words);
  return report === "input" ? { choices: [], usage: { prompt_tokens: 5 } } : {};
}

/** Makes a call whose provider streams the words and its report, and ends it as drawn. */
async function streamAndEnd({ call, timer }: ReturnType<typeof setUp>, stream: DrawnStream) {
  const { max, words, ending } = stream;
  const { answer, write, writer } = openStream();
  const abort = new AbortController();
  const response = await call(answer, { max_tokens: max }, CHAT, abort.signal);
  await write(sse(...Array(words).fill(said("a")), lastEventOf(stream)));
  await timer.advanceMs(0);

  if (ending === "cancel") return response.body!.cancel().then(() => abort.abort());

  if (ending === "abort") abort.abort();
  else if (ending === "break") await writer.abort();
  else await writer.close();
  if (ending !== "unread") await response.text().catch(() => undefined);
}

/** Without a report of the output, the estimate stays, unless the text that was seen is longer. */
function expectedOutputOf({ max = DEFAULT_MAX_TOKENS, words, report }: DrawnStream): number {
  const streamedTokens = TOKENS_PER_WORD * words;
  return report === "whole" ? streamedTokens : Math.max(streamedTokens, max);
}

it("after any mix of endings, no permit stays, and the charge is at least the known usage", async (t) => {
  const property = fc.property(fc.array(streamArbitrary, { maxLength: 5 }), async (streams) => {
    const fixture = setUp(t, { defaultOutputTokens: DEFAULT_MAX_TOKENS, onWarning() {} });

    await Promise.all(streams.map((stream) => streamAndEnd(fixture, stream)));
    await fixture.timer.advanceMs(0);

    const expectedOutput = streams.reduce((sum, stream) => sum + expectedOutputOf(stream), 0);
    const used = await fixture.inUse();
    assert.equal(used.streams, 0);
    assert.equal(used.output, expectedOutput);
    assert.deepEqual(fixture.reports, []);
  });
  await fc.assert(property, { numRuns: sized(300) });
});
