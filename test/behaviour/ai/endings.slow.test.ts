// However a model call ends, it must be settled once, and release its permit. It is charged the usage that the provider
// reports; or its estimate, if the answer broke off before that report; or nothing, if the provider refused it.
//
// Each real client runs twice: with its adapter, and as a plain client through examples/ai-gateway. The provider is
// that example's stand-in. It answers with twelve words, and a prompt such as "#cut" makes it fail halfway.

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
const POLL_MS = 2;
const WORDS = 12;
const TEXT = "sea ".repeat(WORDS);
/** The wait that the stand-in states in its 429. */
const BUSY_MS = 30_000;
/** In microdollars: 20 tokens of input at 1, 10 from the cache at 0.1, and 12 of output at 5. */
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
  /** Makes the call, and asserts what the client receives. */
  readonly call: (client: Client) => Promise<unknown>;
  readonly charged: "the usage" | "the estimate" | "nothing";
}

/** Returns a call that streams the answer to `prompt`, and expects its text to match `pattern`. */
const expectStream =
  (prompt: string, pattern: RegExp, leave?: "break" | "abort") => async (client: Client) =>
    assert.match(await read(client, prompt, leave), pattern);

const ENDINGS: Record<string, Ending> = {
  "no stream": {
    call: async (client) => assert.equal(await client.ask("Hello"), TEXT),
    charged: "the usage",
  },
  "a whole stream": { call: expectStream("Hello", /^(sea ){12}$/), charged: "the usage" },
  "the body ends early": { call: expectStream("#cut", /^(sea ){6}$/), charged: "the estimate" },
  "the connection breaks": {
    call: expectStream("#break", /^(sea ){0,6}$/),
    charged: "the estimate",
  },
  "an error event": { call: expectStream("#error", /^(sea ){6}$/), charged: "the estimate" },
  "the signal aborts": { call: expectStream("#stall", /^sea /, "abort"), charged: "the estimate" },
  "the loop breaks": { call: expectStream("#stall", /^sea $/, "break"), charged: "the estimate" },
  "an error status": { call: expectStream("#down", /^$/), charged: "nothing" },
};

interface Route {
  readonly connect: Connect;
  readonly isGateway: boolean;
}

/** Starts the model server, and the gateway if asked. The limiter records its settlements and its tries. */
async function setUp(t: TestContext, { connect, isGateway }: Route) {
  const clock = manualClock();
  const realLimiter: Limiter = createLimiter<string>({ policies, clock });
  t.onTestFinished(() => realLimiter.close());

  const settledIds: string[] = [];
  // `tries` are those at the limiter, and `requests` those that reach the provider.
  const activity = { tries: 0, requests: 0, onDenied: () => {} };
  const limiter: Limiter = {
    ...realLimiter,
    settle: (held, used, options) =>
      realLimiter.settle(held, used, options).finally(() => settledIds.push(held.id)),
    async schedule(requests, work, options) {
      activity.tries += 1;
      const result = await realLimiter.schedule(requests, work, options);
      if (!result.allowed) activity.onDenied();
      return result;
    },
  };

  const modelUrl = await listen(
    t,
    createModelServer().on("request", () => (activity.requests += 1)),
  );
  const url = isGateway
    ? await listen(t, createGateway(limiter, standInSettings(modelUrl)))
    : modelUrl;

  const budget = {
    limiter,
    budgets: [USER, ORG],
    provider: PROVIDER,
    prices: STAND_IN_PRICES,
    onWarning() {},
    onError: assert.ifError,
  };
  const inUse = async () => {
    const peeks = await Promise.all(
      [USER, ORG].map((request) => realLimiter.peek({ ...request, cost: 0 })),
    );
    const limits = peeks.flatMap((peeked) => peeked.limits);
    return Object.fromEntries(
      limits.map(({ name, limit, remaining }) => [name, limit - remaining]),
    );
  };
  const client = ({ maxRetries = 0 } = {}) =>
    connect(url, isGateway ? undefined : budget, maxRetries);

  return { limiter, clock, settledIds, activity, inUse, client };
}

function statusOf(error: unknown): number | undefined {
  if (APICallError.isInstance(error)) return error.statusCode;
  return error instanceof OpenAI.RateLimitError || error instanceof Anthropic.RateLimitError
    ? 429
    : undefined;
}

function assertCharge(
  charged: Ending["charged"],
  actual: Record<"tokens" | "money", number | undefined>,
): void {
  if (charged === "the usage") {
    assert.deepEqual(actual, TRUE_COST);
  } else if (charged === "nothing") {
    assert.deepEqual(actual, { tokens: 0, money: 0 });
  } else {
    // The estimate is the short prompt plus the longest answer, whose tokens cost 5 each.
    const { tokens, money } = actual;
    assert.ok(tokens! > MAX_TOKENS && tokens! < 2 * MAX_TOKENS, `${tokens} tokens`);
    assert.ok(money! > 5 * MAX_TOKENS, `a cost of ${money}`);
  }
}

for (const [name, connect] of Object.entries(CLIENTS)) {
  for (const isGateway of [false, true]) {
    describe(`${name}, ${isGateway ? "through the gateway" : "with its adapter"}`, () => {
      const route = { connect, isGateway };
      const isAiSdk = name.startsWith("AI SDK");

      for (const [ending, { call, charged }] of Object.entries(ENDINGS)) {
        it(`${ending}: charges ${charged} once, and releases the permit`, async (t) => {
          const { client, settledIds, inUse } = await setUp(t, route);

          await call(client());
          await eventually(() => assert.equal(settledIds.length, 1), undefined, POLL_MS);

          const { calls, streams, tokens, money } = await inUse();
          assert.deepEqual({ calls, streams }, { calls: 1, streams: 0 });
          assertCharge(charged, { tokens, money });
        });
      }

      it("retries a denial after its wait", async (t) => {
        const { client, limiter, clock, activity } = await setUp(t, route);
        await limiter.block(USER, "5ms");
        activity.onDenied = () => clock.advanceMs(5);

        const text = await client({ maxRetries: 2 }).ask("Hello");

        assert.equal(text, TEXT);
        assert.partialDeepStrictEqual(activity, { tries: 2, requests: 1 });
      });

      it("reports a denial as a 429 with its reason, and does not retry for a long wait", async (t) => {
        const { client, limiter, activity } = await setUp(t, route);
        await limiter.block(ORG, "2m");

        // The AI SDK ignores x-should-retry.
        const asked = client({ maxRetries: isAiSdk && isGateway ? 0 : 2 }).ask("Hello");
        const error = await asked.catch((thrown) => thrown);

        assert.equal(statusOf(error), 429);
        assert.match(error.message, /Try again in 2 minutes/);
        assert.partialDeepStrictEqual(activity, { tries: 1, requests: 0 });
      });

      it("pauses the provider's key after its 429, and no other", async (t) => {
        const { client, limiter, inUse, settledIds } = await setUp(t, route);
        await assert.rejects(client().ask("#busy"), (error) => statusOf(error) === 429);

        const peeks = await Promise.all(
          [PROVIDER, USER, ORG].map((request) => limiter.peek(request)),
        );
        assert.deepEqual(
          peeks.map(({ retryAfterMs }) => retryAfterMs),
          [BUSY_MS, 0, 0],
        );
        assert.equal((await inUse()).tokens, 0);
        assert.equal(settledIds.length, 1);
      });
    });
  }
}
