// tidegate/ai charges a budget for the tokens of each call to a model. These tests compare that charge with the tokens
// that the real llama.cpp and Ollama made, for each client library and each way in which a call can end. Most tests add
// a row to a table, and the last one requires that docs/reference/model-servers.md has exactly these rows.
// TIDEGATE_WRITE_TABLES=1 writes them there.

import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { text } from "node:stream/consumers";
import OpenAI from "openai";
import { calendarWindow, concurrency, createLimiter, manualClock, tokenBucket } from "tidegate";
import { type BudgetOptions, limitModelFetch } from "tidegate/ai";
import { eventually } from "tidegate-test-support/eventually";
import { afterAll, beforeAll, describe, it, type TestContext } from "vitest";
import { type Client, type Connect, listen, model } from "../../behaviour/ai/clients.ts";
import { FOR_BOTH, FOR_OLLAMA, require } from "./clients.ts";
import {
  type LlamaCpp,
  MODEL,
  type ModelServer,
  startLlamaCpp,
  startOllama,
} from "./model-servers.ts";

const PAGE = new URL("../../../docs/reference/model-servers.md", import.meta.url);
const USER = { policy: "user", key: "ada" };
const PROMPT = "Hi";
const messages = [{ role: "user" as const, content: PROMPT }];

let llama: LlamaCpp;
let ollama: ModelServer;
beforeAll(async () => {
  [llama, ollama] = await Promise.all([startLlamaCpp(), startOllama({ context: 32 })]);
  // Ollama needs the model under the name that the clients ask for.
  await post(`${ollama.url}/api/copy`, { source: MODEL, destination: model });
});
afterAll(() => [llama, ollama].map((server) => server?.stop()));

const post = (url: string, body: object) =>
  fetch(url, { method: "POST", body: JSON.stringify(body) });
/** The tiny model answers " la li la li", with one token for each word. */
const wordsIn = (answer: string | null | undefined) => answer?.match(/l[ai]/g)?.length ?? 0;

/** Asks a server without a budget. */
async function usageOf({ url }: ModelServer, fields: object): Promise<OpenAI.CompletionUsage> {
  const response = await post(`${url}/v1/chat/completions`, { model, messages, ...fields });
  return ((await response.json()) as OpenAI.ChatCompletion).usage!;
}

/** Reads an answer to its end, if it is a stream. */
async function drain(answer: object): Promise<void> {
  if (Symbol.asyncIterator in answer) for await (const _ of answer as AsyncIterable<unknown>);
}

/** Creates a limiter with ample budgets. `charged` waits until no call holds a permit, and returns the tokens used. */
function setUp(t: TestContext, options: Partial<BudgetOptions> = {}) {
  const limits = [
    calendarWindow({ name: "input", unit: "input", limit: 1_000_000, per: "month" }),
    calendarWindow({ name: "output", unit: "output", limit: 1_000_000, per: "month" }),
    concurrency({ name: "calls", limit: 20, ttl: "1m" }),
  ];
  const minute = [tokenBucket({ unit: "tokens", capacity: 20_000, refill: "20000/m" })];
  const policies = { user: { limits }, minute: { limits: minute } };
  const limiter = createLimiter<string>({ policies, clock: manualClock() });
  t.onTestFinished(() => limiter.close());

  const warnings: string[] = [];
  const onWarning = ({ code }: { code: string }) => {
    warnings.push(code.replace("TIDEGATE_", ""));
  };
  const budget = { limiter, budgets: USER, onWarning, onError: assert.ifError, ...options };

  const charged = () =>
    eventually(async () => {
      const [input, output, calls] = (await limiter.usage(USER)).limits;
      assert.equal(calls!.remaining, calls!.limit);
      return { input: input!.used, output: output!.used };
    });
  const openAi = ({ url }: ModelServer) =>
    new OpenAI({
      apiKey: "none",
      baseURL: `${url}/v1`,
      maxRetries: 0,
      fetch: limitModelFetch(budget),
    });

  return { limiter, budget, warnings, charged, openAi };
}

/** Passes on the first 12 lines of a server's answer. Then it breaks the connection, or stays silent. */
function startRelay(
  t: TestContext,
  upstream: string,
  { breaks }: { breaks: boolean },
): Promise<string> {
  const relay = createServer(async (request, response) => {
    const answer = await post(upstream + request.url, JSON.parse(await text(request)));
    const firstLines = /^(?:.+\n+){12}/.exec(await answer.text())![0];
    response
      .writeHead(200, { "content-type": answer.headers.get("content-type")! })
      .write(firstLines, () => {
        if (breaks) response.socket?.end();
      });
  });
  return listen(t, relay);
}

/** Returns the text of a streamed answer. With `aborts`, it aborts the call at the first word. */
async function readStream(client: Client, { aborts = false } = {}): Promise<string> {
  const abort = new AbortController();
  let answer = "";
  for await (const word of client.stream(PROMPT, abort.signal)) {
    answer += word ?? "";
    if (word && aborts) abort.abort();
  }
  return answer;
}

/**
 * Makes four calls: two that end normally, one whose connection breaks, and one that the client aborts. Returns a cell
 * for each, as "input + output made → input + output charged", and adds the warnings of the first two to `warned`.
 */
async function runEndings(
  t: TestContext,
  server: ModelServer,
  connect: Connect,
  warned: Set<string>,
) {
  const input = (await usageOf(server, { max_tokens: 1 })).prompt_tokens;
  const cells: string[] = [];
  let output = 0;
  for (const ending of ["no stream", "stream", "broken", "aborted"]) {
    const { budget, charged, warnings } = setUp(t);
    const isWhole = ending === "no stream" || ending === "stream";
    const client = connect(
      isWhole ? server.url : await startRelay(t, server.url, { breaks: ending === "broken" }),
      budget,
    );
    const countBefore = await llama.metric("tokens_predicted_total");

    if (isWhole) {
      output = wordsIn(ending === "stream" ? await readStream(client) : await client.ask(PROMPT));
    } else {
      // The relay reads the server's whole answer, so `output` stays as it was.
      await readStream(client, { aborts: ending === "aborted" }).catch(() => undefined);
    }

    const charge = await charged();
    if (server === llama) {
      assert.equal((await llama.metric("tokens_predicted_total")) - countBefore, output);
    }
    if (isWhole) {
      assert.equal(charge.output, output, ending);
      if (!warnings.includes("NO_USAGE")) assert.equal(charge.input, input, ending);
      for (const code of warnings) warned.add(code);
    }
    cells.push(`${input} + ${output} → ${charge.input} + ${charge.output}`);
  }
  return cells;
}

/** The rows of the page's tables, by heading. The tests fill them, and the last test compares them with the page. */
const tables: Record<string, string[]> = { "llama.cpp": [], Ollama: [], "Other cases": [] };

function addRow(table: string, cells: string[], warnings: Iterable<string>): void {
  tables[table]!.push(`| ${[...cells, [...warnings].join(", ")].join(" | ")} |`);
}

for (const { table, serverOf, clients } of [
  { table: "llama.cpp", serverOf: () => llama, clients: FOR_BOTH },
  { table: "Ollama", serverOf: () => ollama, clients: { ...FOR_BOTH, ...FOR_OLLAMA } },
])
  describe(table, () => {
    for (const [name, connect] of Object.entries(clients)) {
      it(name, async (t) => {
        const warned = new Set<string>();
        const cells = await runEndings(t, serverOf(), connect, warned);
        addRow(table, [name, ...cells], warned);
      });
    }
  });

type Setup = ReturnType<typeof setUp>;

/** Adds a test and a row. `makeCalls` returns the output tokens that the server made; no fewer may be charged. */
function testOtherCase(
  name: string,
  makeCalls: (setup: Setup) => Promise<number>,
  options = {},
): void {
  it(name, async (t) => {
    const setup = setUp(t, options);
    const made = await makeCalls(setup);
    const { input, output } = await setup.charged();
    assert.ok(output >= made, `${output} of ${made}`);
    addRow("Other cases", [name, `${made}`, `${output}`, `${input}`], setup.warnings);
  });
}

/** Returns the output tokens that llama.cpp counted during the calls. */
async function madeByLlama(makeCalls: () => Promise<unknown>): Promise<number> {
  const countBefore = await llama.metric("tokens_predicted_total");
  await makeCalls();
  return (await llama.metric("tokens_predicted_total")) - countBefore;
}

describe("other cases", () => {
  for (const { name, serverOf } of [
    { name: "llama.cpp", serverOf: () => llama },
    { name: "Ollama", serverOf: () => ollama },
  ])
    testOtherCase(
      `${name}: 20 short streams without a maximum or \`include_usage\`, under 20,000 tokens a minute`,
      async ({ openAi }) => {
        const body = { model, messages, stop: [" li"] };
        const usage = await usageOf(serverOf(), body);
        for (let turn = 0; turn < 20; turn += 1) {
          await drain(await openAi(serverOf()).chat.completions.create({ ...body, stream: true }));
        }
        return 20 * usage.completion_tokens;
      },
      { budgets: [USER, { ...USER, policy: "minute" }] },
    );

  for (const stream of [false, true]) {
    const form = stream ? "a stream" : "no stream";
    testOtherCase(`llama.cpp: \`n: 4\`, ${form}`, ({ openAi }) =>
      madeByLlama(() =>
        openAi(llama)
          .chat.completions.create({ model, messages, max_tokens: 100, n: 4, stream })
          .then(drain),
      ),
    );
    testOtherCase(`llama.cpp: a list of four prompts, ${form}`, ({ openAi }) =>
      madeByLlama(() =>
        openAi(llama)
          .completions.create({
            model,
            prompt: ["a", "bb", "ccc", "dddd"],
            max_tokens: 100,
            stream,
          })
          .then(drain),
      ),
    );
  }

  testOtherCase(
    "Ollama: twelve calls at once with `max_completion_tokens: 10`",
    async ({ openAi }) => {
      const ask = () =>
        openAi(ollama).chat.completions.create({ model, messages, max_completion_tokens: 10 });
      const answers = await Promise.all(Array.from({ length: 12 }, ask));
      return answers.reduce((sum, { usage }) => sum + usage!.completion_tokens, 0);
    },
  );

  it("embeddings are charged as each server reports them", async (t) => {
    const { openAi, budget, charged, warnings } = setUp(t);
    const body = { model, input: ["Hi", "there"] };
    const ollamaClient = new (require("ollama").Ollama)({
      host: ollama.url,
      fetch: limitModelFetch(budget),
    });

    let input = (await ollamaClient.embed(body)).prompt_eval_count;
    for (const server of [llama, ollama]) {
      input += (await openAi(server).embeddings.create(body)).usage.prompt_tokens;
    }

    assert.deepEqual(await charged(), { input, output: 0 });
    assert.deepEqual(warnings, []);
  });

  it("clients of Ollama's own API are denied, with the reason, if nothing is left", async (t) => {
    const { limiter, budget } = setUp(t);
    await limiter.check({ ...USER, cost: { output: 1_000_000 } });

    for (const connect of Object.values(FOR_OLLAMA)) {
      await assert.rejects(connect(ollama.url, budget).ask(PROMPT), {
        status_code: 429,
        message: /Try again in/,
      });
    }
  });

  it("an aborted stream pays no less than llama.cpp made", async (t) => {
    const { openAi, charged } = setUp(t);
    const countBefore = await llama.metric("n_decode_total");
    const body = { model, messages, max_tokens: 8_000, stream: true } as const;

    for await (const chunk of await openAi(llama).chat.completions.create(body)) {
      if (chunk.choices[0]?.delta.content) break;
    }
    await eventually(async () => assert.equal(await llama.metric("requests_processing"), 0));

    const { output } = await charged();
    const made = (await llama.metric("n_decode_total")) - countBefore;
    assert.ok(output >= made, `${output} of ${made}`);
  });

  for (const { name, stream, options } of [
    { name: "streams", stream: true, options: {} },
    { name: "calls without a stream", stream: false, options: {} },
    {
      name: 'such calls with `unansweredCost: "input"`',
      stream: false,
      options: { unansweredCost: "input" },
    },
  ] as const)
    testOtherCase(
      `llama.cpp: three ${name} time out before any byte`,
      async ({ openAi }) => {
        // A stopped server is busy for certain, however fast this machine is.
        const busy = await startLlamaCpp({ slots: 1 });
        process.kill(busy.pid, "SIGSTOP");
        const asked = openAi(busy).chat.completions.create(
          { model, messages, stream },
          { timeout: 50, maxRetries: 2 },
        );
        await assert.rejects(asked, OpenAI.APIConnectionTimeoutError).finally(busy.stop);
        return 0;
      },
      options,
    );
});

it("the page has these results", () => {
  const page = readFileSync(PAGE, "utf8");
  // Captures all from a heading to the head of its table, and the heading's name. The rows after that are replaced.
  const table = /^(## (.+)\n[^|]*.+\n\|-.+\n)(?:\|.+\n)*/gm;
  const filled = page.replace(table, (_, head, name) => `${head}${tables[name]!.join("\n")}\n`);

  if (process.env.TIDEGATE_WRITE_TABLES) writeFileSync(PAGE, filled);
  else assert.equal(page, filled);
});
