// limitFetch and limitModelFetch in the place of the global fetch, and around a fetch with streams of Node.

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
const open = () => createLimiter({ policies: { api: { limits } } });

/** Responds like node-fetch. */
const nodeFetch =
  (...statuses: number[]) =>
  async () => {
    const status = statuses.shift()!;
    const body = Readable.from([Buffer.from(ANSWER)]);
    return { status, ok: status === 200, headers: new Headers(), body, text: () => text(body) };
  };

test("both can replace the global fetch, also one around the other", async () => {
  const limiter = open();
  const native = vi.spyOn(globalThis, "fetch").mockImplementation(async () => new Response(ANSWER));
  globalThis.fetch = limitFetch({ limiter, ...KEY, maxWait: 0 });
  globalThis.fetch = limitModelFetch({ limiter, budgets: KEY });

  const response = await fetch(CHAT, POST);

  assert.equal(await response.text(), ANSWER);
  assert.equal(native.mock.calls.length, 1);
});

test("limitFetch retries and passes on a response with a stream of Node", async () => {
  const limited = limitFetch({ limiter: open(), ...KEY, fetch: nodeFetch(429, 200) });

  const response = await limited(CHAT, POST);

  assert.equal(response.status, 200);
  assert.equal(await response.text(), ANSWER);
});

test("limitModelFetch counts the tokens in a stream of Node", async () => {
  const limiter = open();
  const limited = limitModelFetch({ limiter, budgets: KEY, fetch: nodeFetch(200) });

  const response = await limited(CHAT, POST);

  assert.equal(await response.text(), ANSWER);
  const usage = await limiter.usage(KEY);
  const tokens = usage.limits.find(({ unit }) => unit)!;
  assert.equal(tokens.used, 3 + 4);
});
