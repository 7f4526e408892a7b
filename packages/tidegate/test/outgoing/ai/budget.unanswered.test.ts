// What tidegate/ai charges for a call that fails. That depends on whether the model may have worked: a call that never
// reached it is free, while others pay their input or their whole estimate. The estimate here is 7 tokens of input and
// DEFAULT_OUTPUT_TOKENS of output. The option `unansweredCost` chooses the charge for a timeout.

import assert from "node:assert/strict";
import type { BudgetOptions } from "tidegate/ai";
import { describe, it } from "vitest";
import { DEFAULT_OUTPUT_TOKENS, setUp } from "./support.ts";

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
      "a stream pays its estimate if reasoning may come first",
      { stream: true, reasoning_effort: "high" },
      undefined,
      DEFAULT_OUTPUT_TOKENS,
    ],
    ["another call pays its estimate", {}, undefined, DEFAULT_OUTPUT_TOKENS],
    ["another call pays its input, by the option", {}, "input", 0],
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
  const failToFetch = (cause: object) =>
    assert.rejects(call(() => assert.fail(new TypeError("fetch failed", { cause }))));

  for (const code of ["UND_ERR_CONNECT_TIMEOUT", "CERT_HAS_EXPIRED", "DEPTH_ZERO_SELF_SIGNED_CERT"])
    await failToFetch({ code });
  await failToFetch({ code: "EHOSTUNREACH", syscall: "connect" });
  await call(() => Response.redirect("http://other.test", 307));
  // This error only quotes the request, although it has the words by which a model's output is recognised.
  const message = 'Invalid role: "error parsing tool call", "failed_generation":';
  await call(() => Response.json({ error: { message } }, { status: 400 }));
  assert.equal((await inUse()).output, 0);

  // A failure while reading may come after the model has worked.
  await failToFetch({ code: "EHOSTUNREACH", syscall: "read" });
  assert.equal((await inUse()).output, DEFAULT_OUTPUT_TOKENS);
});
