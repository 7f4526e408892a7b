// Each real client, with its adapter and through examples/ai-gateway, for each way in which a call can end.

import assert from "node:assert/strict";
import Anthropic from "@anthropic-ai/sdk";
import { APICallError } from "ai";
import OpenAI from "openai";
import { createLimiter, type Limiter, manualClock } from "tidegate";
import { eventually } from "tidegate-test-support/eventually";
import { describe, it, type TestContext } from "vitest";
import { createGateway } from "../../../examples/ai-gateway/gateway.ts";
import { createModelServer, INPUT } from "../../../examples/ai-gateway/model-server.ts";
import { policies } from "../../../examples/ai-gateway/policies.ts";
import { STAND_IN_PRICES, standInSettings } from "../../../examples/ai-gateway/settings.ts";
import { CLIENTS, type Client, type Connect, listen, MAX_TOKENS } from "./clients.ts";

const USER = { policy: "user", key: "ada" };
const ORG = { policy: "org", key: "acme" };
const PROVIDER = { policy: "provider", key: "main" };
const WORDS = 12;
const TEXT = "sea ".repeat(WORDS);
/** 20 tokens of input at 1, 10 from the cache at 0.1, and 12 of output at 5. */
const TRUE_COST = { tokens: INPUT.input + WORDS, money: 81 };

/** Returns the text of a stream, up to its end or its failure. `leave` gives up after the first word. */
async function read(client: Client, prompt: string, leave?: "break" | "abort"): Promise<string> {
  const abort = new AbortController();
  let text = "";
  try {
    for await (const word of client.stream(prompt, abort.signal)) {
      text += word ?? "";
      if (word && leave === "break") break;
      if (word && leave === "abort") abort.abort();
    }
  } catch {
    // Whether a broken stream throws or ends quietly is the client's choice.
  }
  return text;
}

interface Ending {
  readonly run: (client: Client, isAiSdk: boolean) => Promise<unknown>;
  readonly charged: "the usage" | "the estimate" | "nothing";
  /** What is charged with the AI SDK, if that differs. */
  readonly withAiSdk?: "the usage";
}

/** Returns a run that streams the answer to `prompt`, and expects its text to match `pattern`. */
const reads =
  (prompt: string, pattern: RegExp, leave?: "break" | "abort") => async (client: Client) =>
    assert.match(await read(client, prompt, leave), pattern);

const ENDINGS: Record<string, Ending> = {
  "no stream": {
    run: async (client) => assert.equal(await client.ask("Hello"), TEXT),
    charged: "the usage",
  },
  "a whole stream": { run: reads("Hello", /^(sea ){12}$/), charged: "the usage" },
  "the body ends early": { run: reads("#cut", /^(sea ){6}$/), charged: "the estimate" },
  "the connection breaks": { run: reads("#break", /^(sea ){0,6}$/), charged: "the estimate" },
  "an error event": { run: reads("#error", /^(sea ){6}$/), charged: "the estimate" },
  "the signal aborts": { run: reads("#stall", /^sea /, "abort"), charged: "the estimate" },
  // The AI SDK stays connected, and the provider sends the whole answer.
  "the loop breaks": {
    run: (client, isAiSdk) => reads(isAiSdk ? "#pace=1" : "#stall", /^sea $/, "break")(client),
    charged: "the estimate",
    withAiSdk: "the usage",
  },
  "an error status": { run: reads("#down", /^$/), charged: "nothing" },
};

/** Starts the model server, and the gateway if asked. The limiter records its settlements and its tries. */
async function setUp(t: TestContext, connect: Connect, isGateway: boolean) {
  const clock = manualClock();
  const real: Limiter = createLimiter<string>({ policies, clock });
  t.onTestFinished(() => real.close());

  const settled: string[] = [];
  const seen = { tries: 0, requests: 0, onDenied: () => {} };
  const limiter: Limiter = {
    ...real,
    settle: (held, used, options) =>
      real.settle(held, used, options).finally(() => settled.push(held.id)),
    async schedule(requests, work, options) {
      seen.tries += 1;
      const result = await real.schedule(requests, work, options);
      if (!result.allowed) seen.onDenied();
      return result;
    },
  };

  const model = await listen(
    t,
    createModelServer().on("request", () => (seen.requests += 1)),
  );
  const url = isGateway ? await listen(t, createGateway(limiter, standInSettings(model))) : model;

  const budget = {
    limiter,
    budgets: [USER, ORG],
    provider: PROVIDER,
    prices: STAND_IN_PRICES,
    onWarning() {},
    onError: assert.ifError,
  };
  const inUse = async () => {
    const peeks = await Promise.all([USER, ORG].map((one) => real.peek({ ...one, cost: 0 })));
    const limits = peeks.flatMap((peeked) => peeked.limits);
    return Object.fromEntries(
      limits.map(({ name, limit, remaining }) => [name, limit - remaining]),
    );
  };
  const client = (maxRetries = 0) => connect(url, isGateway ? undefined : budget, maxRetries);

  return { limiter, clock, settled, seen, inUse, client };
}

function statusOf(error: unknown): number | undefined {
  if (APICallError.isInstance(error)) return error.statusCode;
  return error instanceof OpenAI.RateLimitError || error instanceof Anthropic.RateLimitError
    ? 429
    : undefined;
}

for (const [name, connect] of Object.entries(CLIENTS))
  for (const isGateway of [false, true])
    describe(`${name}, ${isGateway ? "through the gateway" : "with its adapter"}`, () => {
      const isAiSdk = name.startsWith("AI SDK");
      for (const [ending, row] of Object.entries(ENDINGS)) {
        const charged = (isAiSdk && row.withAiSdk) || row.charged;
        it(`${ending}: charges ${charged} once, and releases the permit`, async (t) => {
          const { client, settled, inUse } = await setUp(t, connect, isGateway);

          await row.run(client(), isAiSdk);
          await eventually(() => assert.equal(settled.length, 1), undefined, 2);

          const { calls, streams, tokens, money } = await inUse();
          assert.deepEqual({ calls, streams }, { calls: 1, streams: 0 });
          if (charged === "the usage") {
            assert.deepEqual({ tokens, money }, TRUE_COST);
          } else if (charged === "nothing") {
            assert.deepEqual({ tokens, money }, { tokens: 0, money: 0 });
          } else {
            // The estimate is the short prompt plus the longest answer, whose tokens cost 5 each.
            assert.ok(tokens! > MAX_TOKENS && tokens! < 2 * MAX_TOKENS, `${tokens} tokens`);
            assert.ok(money! > 5 * MAX_TOKENS, `a cost of ${money}`);
          }
        });
      }

      it("retries a denial after its wait", async (t) => {
        const { client, limiter, clock, seen } = await setUp(t, connect, isGateway);
        await limiter.block(USER, "5ms");
        seen.onDenied = () => clock.advanceMs(5);

        const text = await client(2).ask("Hello");

        assert.equal(text, TEXT);
        assert.partialDeepStrictEqual(seen, { tries: 2, requests: 1 });
      });

      it("reports a denial as a 429 with its reason, and does not retry for a long wait", async (t) => {
        const { client, limiter, seen } = await setUp(t, connect, isGateway);
        await limiter.block(ORG, "2m");

        // The AI SDK ignores x-should-retry.
        const asked = client(isAiSdk && isGateway ? 0 : 2).ask("Hello");
        const error = await asked.catch((thrown) => thrown);

        assert.equal(statusOf(error), 429);
        assert.match(error.message, /Try again in 2 minutes/);
        assert.partialDeepStrictEqual(seen, { tries: 1, requests: 0 });
      });

      it("pauses the provider's key after its 429, and no other", async (t) => {
        const { client, limiter, inUse, settled } = await setUp(t, connect, isGateway);
        await assert.rejects(client().ask("#busy"), (error) => statusOf(error) === 429);

        const peeks = await Promise.all([PROVIDER, USER, ORG].map((one) => limiter.peek(one)));
        assert.deepEqual(
          peeks.map(({ retryAfterMs }) => retryAfterMs),
          [30_000, 0, 0],
        );
        assert.equal((await inUse()).tokens, 0);
        assert.equal(settled.length, 1);
      });
    });
