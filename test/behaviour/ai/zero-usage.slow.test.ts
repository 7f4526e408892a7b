// Ollama's answer when it stops a model that repeats itself: complete JSON, a usage of zeros, and no finish reason.

import assert from "node:assert/strict";
import { createServer } from "node:http";
import { test } from "vitest";
import { setUp, usage } from "../../../packages/tidegate/test/outgoing/ai/support.ts";
import { CLIENTS, listen, model } from "./clients.ts";

const choices = [
  { index: 0, message: { role: "assistant", content: "sea sea sea" }, finish_reason: null },
];

for (const name of ["OpenAI, chat", "AI SDK, chat"] as const)
  test(`it is charged by its text with the margin, not by the estimate: ${name}`, async (t) => {
    const server = createServer((_request, response) => {
      response
        .setHeader("content-type", "application/json")
        .end(JSON.stringify({ ...usage(0, 0), choices }));
    });
    const { budget, inUse } = setUp(t, { prices: { [model]: { input: 1, output: 1 } } });
    const url = await listen(t, server);

    await CLIENTS[name](url, budget).ask("Hello");

    assert.equal((await inUse()).output, 11);
  });
