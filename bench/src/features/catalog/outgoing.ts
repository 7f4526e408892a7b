// The features that limit outgoing calls. The API is a mock in the same process, and the plain check calls it too.

import type { Limit } from "tidegate";
import { isAllowed } from "../../verify.ts";
import { type Call, type Input, PLAIN, rateOf } from "../case.ts";
import { hasPassed } from "../interfaces/http.ts";
import { type LimiterVia, MEMORY, REDIS } from "../interfaces/limiters.ts";
import type { Feature } from "./call-case.ts";

type Fetch = (url: string, init: RequestInit) => Promise<Response>;

/** No request leaves the process. */
const URL = "http://127.0.0.1/v1/chat/completions";
const WORD = "word ";

/** The body of a request, and the pieces of its response. */
interface Exchange {
  readonly body: string;
  readonly type: string;
  readonly pieces: readonly string[];
}

const withMock = (via: LimiterVia): LimiterVia => ({ ...via, name: `outgoing, ${via.name}` });
const [IN_MEMORY, ON_REDIS] = [withMock(MEMORY), withMock(REDIS)];
const sized = (noun: string, size: number): Input => ({ size, noun, keys: 1 });

function usageOf(input: number, output: number) {
  return { prompt_tokens: input, completion_tokens: output, total_tokens: input + output };
}

function completion(characters: number): Exchange {
  const words = characters / WORD.length;
  const messages = [{ role: "user", content: WORD.repeat(words) }];
  const choices = [{ index: 0, message: { role: "assistant", content: "Hello" } }];
  return {
    body: JSON.stringify({ model: "mock", max_tokens: 1, messages }),
    type: "application/json",
    pieces: [JSON.stringify({ choices, usage: usageOf(words, 1) })],
  };
}

function streamedCompletion(chunks: number): Exchange {
  const event = (data: object) => `data: ${JSON.stringify(data)}\n\n`;
  const word = event({ choices: [{ index: 0, delta: { content: WORD } }] });
  const messages = [{ role: "user", content: WORD }];
  const end = [event({ choices: [], usage: usageOf(1, chunks) }), "data: [DONE]\n\n"];
  return {
    body: JSON.stringify({ model: "mock", max_tokens: chunks, messages, stream: true }),
    type: "text/event-stream",
    pieces: [...Array.from({ length: chunks }, () => word), ...end],
  };
}

/** Returns a call that sends the exchange through `wrap` to the mock, and reads the whole response. */
function calling({ body, type, pieces }: Exchange, wrap: (mock: typeof fetch) => Fetch): Call {
  const chunks = pieces.map((piece) => new TextEncoder().encode(piece));
  const send = wrap(async () => {
    const stream = new ReadableStream({
      start(controller) {
        for (const chunk of chunks) controller.enqueue(chunk);
        controller.close();
      },
    });
    return new Response(stream, { headers: { "content-type": type } });
  });

  return async () => {
    const headers = { "content-type": "application/json" };
    const response = await send(URL, { method: "POST", headers, body });
    await response.text();
    return hasPassed(response.status, 200);
  };
}

/** The mock's time depends on the input, so each kind of exchange has a plain check of its own. */
function afterCheck(exchangeOf: (size: number) => Exchange): Feature {
  return {
    name: PLAIN,
    on: [],
    open: ({ limiter, request, input }) =>
      calling(exchangeOf(input.size), (mock) => async (url, init) => {
        const allowed = isAllowed(await limiter.check(request(0)));
        return allowed ? mock(url, init) : new Response(null, { status: 429 });
      }),
  };
}

function modelFetch(exchangeOf: (size: number) => Exchange): Omit<Feature, "name" | "on"> {
  return {
    policy: (limit) => ({ limits: [{ ...rateOf(limit), unit: "tokens" } as Limit] }),
    async open({ limiter, request, input }) {
      const { limitModelFetch } = await import("tidegate/ai");
      const budgets = [request(0)];
      return calling(exchangeOf(input.size), (fetch) =>
        limitModelFetch({ limiter, budgets, fetch }),
      );
    },
    plain: afterCheck(exchangeOf),
  };
}

const PROMPTS = [sized("characters", 100), sized("characters", 100_000)];
const STREAMS = [sized("chunks", 10), sized("chunks", 1_000)];

export const OUTGOING: readonly Feature[] = [
  {
    name: "`limitFetch`",
    on: [
      [[IN_MEMORY], PROMPTS],
      [[ON_REDIS], PROMPTS.slice(0, 1)],
    ],
    async open({ limiter, policy, keys, input }) {
      const { limitFetch } = await import("tidegate/fetch");
      const options = { limiter, policy, key: keys[0]!, maxWait: "5s" } as const;
      return calling(completion(input.size), (fetch) => limitFetch({ ...options, fetch }));
    },
    plain: afterCheck(completion),
  },
  {
    name: "`tidegate/ai`",
    on: [
      [[IN_MEMORY], PROMPTS],
      [[ON_REDIS], PROMPTS.slice(0, 1)],
    ],
    ...modelFetch(completion),
  },
  {
    name: "`tidegate/ai`, streamed",
    on: [[[IN_MEMORY], STREAMS]],
    ...modelFetch(streamedCompletion),
  },
];
