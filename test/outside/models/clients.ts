// The client libraries that charges.test.ts measures, by the name of their row in its tables. Each entry is a
// `Connect`: it takes the URL of a server and a budget, and returns a client that can ask and stream through
// `limitModelFetch`. This file adds to the clients of the quick tests those that only a real server can answer.

import { limitModelFetch } from "tidegate/ai";
import { usePackages } from "tidegate-test-support/side-by-side";
import {
  aiSdk,
  CLIENTS,
  type Connect,
  chatWith,
  MAX_TOKENS,
  model,
} from "../../behaviour/ai/clients.ts";

/** Loads these packages, which are no dependencies of the repository. */
export const require = usePackages(
  "ollama@0.6.4",
  "@langchain/core@1.5.7",
  "@langchain/ollama@1.3.1",
  "@langchain/openai@1.9.1",
  "@ai-sdk/openai-compatible@3.0.112",
);

interface LangChainModel {
  invoke(prompt: string): Promise<{ text: string }>;
  stream(prompt: string, options: object): Promise<AsyncIterable<{ text: string }>>;
}

/** Adapts one of LangChain's chat models. `create` gets the `fetch` that charges the budget. */
function langChain(create: (url: string, send: typeof fetch) => LangChainModel): Connect {
  return (url, budget) => {
    const chat = create(url, limitModelFetch(budget!));
    return {
      ask: async (prompt) => (await chat.invoke(prompt)).text,
      async *stream(prompt, signal) {
        for await (const chunk of await chat.stream(prompt, { signal })) yield chunk.text;
      },
    };
  };
}

/** Adapts Ollama's own library. Its two methods differ in the fields of the prompt and of the answer. */
function ollama(method: "chat" | "generate"): Connect {
  return (host, budget) => {
    const client = new (require("ollama").Ollama)({ host, fetch: limitModelFetch(budget!) });
    const send = (prompt: string, stream: boolean) => {
      const input =
        method === "chat" ? { messages: [{ role: "user", content: prompt }] } : { prompt };
      return client[method]({ model, ...input, stream, options: { num_predict: MAX_TOKENS } });
    };
    const textOf = (part: { message?: { content: string }; response?: string }) =>
      part.message?.content ?? part.response;
    return {
      ask: async (prompt) => textOf(await send(prompt, false)),
      async *stream(prompt, signal) {
        signal.addEventListener("abort", () => client.abort());
        for await (const part of await send(prompt, true)) yield textOf(part);
      },
    };
  };
}

/** Clients that both llama.cpp and Ollama can answer. */
export const FOR_BOTH: Record<string, Connect> = {
  ...CLIENTS,
  "OpenAI, chat, `max_tokens`, no `include_usage`": chatWith({ max_tokens: MAX_TOKENS }, {}),
  "AI SDK, openai-compatible": aiSdk((settings) =>
    require("@ai-sdk/openai-compatible").createOpenAICompatible({ name: "own", ...settings })(
      model,
    ),
  ),
  "LangChain, `ChatOpenAI`": langChain((url, fetch) => {
    const configuration = { baseURL: `${url}/v1`, fetch, logLevel: "off" };
    const settings = { model, apiKey: "none", maxTokens: MAX_TOKENS, maxRetries: 0, configuration };
    return new (require("@langchain/openai").ChatOpenAI)(settings);
  }),
};

/** Clients of Ollama's own API. */
export const FOR_OLLAMA: Record<string, Connect> = {
  "`ollama`, chat": ollama("chat"),
  "`ollama`, generate": ollama("generate"),
  "LangChain, `ChatOllama`": langChain((baseUrl, fetch) => {
    const settings = { model, baseUrl, fetch, numPredict: MAX_TOKENS, maxRetries: 0 };
    return new (require("@langchain/ollama").ChatOllama)(settings);
  }),
};
