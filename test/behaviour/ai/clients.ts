// The real SDKs of OpenAI, Anthropic and Vercel behind one interface, so that a test can run with each. Given a budget,
// a client gets its adapter from tidegate/ai. This file also lets the compiler check that the SDKs accept those
// adapters.

import { once } from "node:events";
import type { Server } from "node:http";
import type { AddressInfo } from "node:net";
import { createAnthropic } from "@ai-sdk/anthropic";
import { createOpenAI } from "@ai-sdk/openai";
import Anthropic from "@anthropic-ai/sdk";
import { generateText, streamText, wrapLanguageModel } from "ai";
import OpenAI from "openai";
import {
  type BudgetOptions,
  limitAnthropic,
  limitLanguageModel,
  limitModelFetch,
} from "tidegate/ai";
import type { Scope } from "tidegate-test-support/suite-scope";

/** The longest answer that each request allows. */
export const MAX_TOKENS = 100;
const apiKey = "key-of-ada";
export const model = "small";

// The AI SDK would print its warnings to the console.
Object.assign(globalThis, { AI_SDK_LOG_WARNINGS: false });

export interface Client {
  /** Returns the text of the whole answer. */
  ask(prompt: string): Promise<string | null | undefined>;
  /** Yields the pieces of the text. An event without text may yield nothing, or an empty value. */
  stream(prompt: string, signal: AbortSignal): AsyncIterable<string | null | undefined>;
}

/** Without a budget, the client is a plain one, as in front of a gateway. */
export type Connect = (url: string, budget?: BudgetOptions, maxRetries?: number) => Client;

const createOpenAiClient = (url: string, budget: BudgetOptions | undefined, maxRetries = 0) =>
  new OpenAI({
    apiKey,
    baseURL: `${url}/v1`,
    maxRetries,
    logLevel: "off",
    fetch: budget && limitModelFetch(budget),
  });

/** Connects to OpenAI's chat API. `fields` go into every request, and `streamFields` only into those for a stream. */
export const chatWith =
  (fields: object, streamFields: object): Connect =>
  (url, budget, maxRetries) => {
    const { completions } = createOpenAiClient(url, budget, maxRetries).chat;
    const requestOf = (content: string) => ({
      model,
      ...fields,
      messages: [{ role: "user" as const, content }],
    });
    return {
      ask: async (prompt) =>
        (await completions.create(requestOf(prompt))).choices[0]?.message.content,
      async *stream(prompt, signal) {
        const request = { ...requestOf(prompt), stream: true as const, ...streamFields };
        const chunks = await completions.create(request, { signal });
        for await (const chunk of chunks) yield chunk.choices[0]?.delta.content;
      },
    };
  };

const connectToResponses: Connect = (url, budget, maxRetries) => {
  const client = createOpenAiClient(url, budget, maxRetries);
  const requestOf = (input: string) => ({ model, max_output_tokens: MAX_TOKENS, input });
  return {
    ask: async (prompt) => (await client.responses.create(requestOf(prompt))).output_text,
    async *stream(prompt, signal) {
      const events = await client.responses.create(
        { ...requestOf(prompt), stream: true },
        { signal },
      );
      for await (const event of events) {
        if (event.type === "response.output_text.delta") yield event.delta;
      }
    },
  };
};

const connectToAnthropic: Connect = (baseURL, budget, maxRetries = 0) => {
  const client = new Anthropic({
    apiKey,
    baseURL,
    maxRetries,
    middleware: budget ? [limitAnthropic(budget)] : [],
  });
  const requestOf = (content: string) => ({
    model,
    max_tokens: MAX_TOKENS,
    messages: [{ role: "user" as const, content }],
  });
  return {
    async ask(prompt) {
      const [block] = (await client.messages.create(requestOf(prompt))).content;
      return block?.type === "text" ? block.text : undefined;
    },
    async *stream(prompt, signal) {
      const events = await client.messages.create(
        { ...requestOf(prompt), stream: true },
        { signal },
      );
      for await (const event of events) {
        if (event.type === "content_block_delta" && event.delta.type === "text_delta") {
          yield event.delta.text;
        }
      }
    },
  };
};

type Model = Parameters<typeof wrapLanguageModel>[0]["model"];

/** Connects through Vercel's AI SDK. `fields` go into the settings of every call. */
export function aiSdk(
  modelOf: (settings: { apiKey: string; baseURL: string }) => Model,
  fields = {},
): Connect {
  return (url, budget, maxRetries = 0) => {
    const plain = modelOf({ apiKey, baseURL: `${url}/v1` });
    const wrapped = wrapLanguageModel({
      model: plain,
      middleware: budget ? limitLanguageModel(budget) : [],
    });
    const settings = { model: wrapped, maxOutputTokens: MAX_TOKENS, maxRetries, ...fields };
    return {
      ask: async (prompt) => (await generateText({ ...settings, prompt })).text,
      stream: (prompt, abortSignal) =>
        streamText({ ...settings, prompt, abortSignal, onError() {} }).textStream,
    };
  };
}

export const CLIENTS = {
  "OpenAI, chat": chatWith(
    { max_completion_tokens: MAX_TOKENS },
    { stream_options: { include_usage: true } },
  ),
  "OpenAI, responses": connectToResponses,
  Anthropic: connectToAnthropic,
  "AI SDK, chat": aiSdk((settings) => createOpenAI(settings).chat(model)),
  "AI SDK, responses": aiSdk((settings) => createOpenAI(settings).responses(model)),
  "AI SDK, Anthropic": aiSdk((settings) => createAnthropic(settings)(model)),
};

/** Starts a server on a free port until the test ends, and returns its URL. */
export async function listen(t: Scope, server: Server): Promise<string> {
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.onTestFinished(() => void server.close().closeAllConnections());
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}
