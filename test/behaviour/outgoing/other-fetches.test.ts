// limitFetch and limitModelFetch in the place of the global fetch, and around a fetch with streams of Node.
//
// limitFetch limits the calls to any API, and limitModelFetch counts the tokens of a language model. Neither may call
// itself once it is the global fetch. Both must also accept the responses of node-fetch, whose body is no web stream.
// No test uses the network.

import assert from "node:assert/strict";
import { Readable } from "node:stream";
import { text } from "node:stream/consumers";
import { createLimiter, tokenBucket } from "tidegate";
import { limitModelFetch } from "tidegate/ai";
import { limitFetch } from "tidegate/fetch";
import { test, vi } from "vitest";

const KEY = { policy: "api", key: "us" } as const;
const CHAT = "https://api.example.com/v1/chat/completions";
const POST = { method: "POST", body: '{"messages":[],"max_tokens":50}' };
const ANSWER = '{"choices":[],"usage":{"prompt_tokens":3,"completion_tokens":4}}';
const limits = [
  tokenBucket({ unit: "tokens", capacity: 100, refill: "1/1d" }),
  tokenBucket({ name: "calls", capacity: 5, refill: "1/1d" }),
];
const openLimiter = () => createLimiter({ policies: { api: { limits } } });

/** Returns a fetch that responds like node-fetch, with these statuses in turn. */
const nodeFetchAnswering =
  (...statuses: number[]) =>
  async () => {
    const status = statuses.shift()!;
    const body = Readable.from([Buffer.from(ANSWER)]);
    return { status, ok: status === 200, headers: new Headers(), body, text: () => text(body) };
  };

test("both can replace the global fetch, also one around the other", async () => {
  const limiter = openLimiter();
  // Restoring this spy after the test also undoes the two assignments.
  const nativeFetch = vi
    .spyOn(globalThis, "fetch")
    .mockImplementation(async () => new Response(ANSWER));
  globalThis.fetch = limitFetch({ limiter, ...KEY, maxWait: 0 });
  globalThis.fetch = limitModelFetch({ limiter, budgets: KEY });

  const response = await fetch(CHAT, POST);

  assert.equal(await response.text(), ANSWER);
  assert.equal(nativeFetch.mock.calls.length, 1);
});

test("limitFetch retries and passes on a response with a stream of Node", async () => {
  const limitedFetch = limitFetch({
    limiter: openLimiter(),
    ...KEY,
    fetch: nodeFetchAnswering(429, 200),
  });

  const response = await limitedFetch(CHAT, POST);

  assert.equal(response.status, 200);
  assert.equal(await response.text(), ANSWER);
});

test("limitModelFetch counts the tokens in a stream of Node", async () => {
  const limiter = openLimiter();
  const limitedFetch = limitModelFetch({ limiter, budgets: KEY, fetch: nodeFetchAnswering(200) });

  const response = await limitedFetch(CHAT, POST);

  assert.equal(await response.text(), ANSWER);
  const usage = await limiter.usage(KEY);
  const tokens = usage.limits.find(({ unit }) => unit)!;
  assert.equal(tokens.used, 3 + 4, "the prompt and the completion of ANSWER");
});
