// examples/ai-gateway is a proxy in front of model servers, which charges each user for the tokens of their calls. Here
// it stands between real client libraries and the real llama.cpp or Ollama. What it charges must equal what the server
// itself has counted. The tiny model calls no tools, so tool-caller.ts stands in for a model that does.

import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { copyFileSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { promisify } from "node:util";
import OpenAI from "openai";
import { createLimiter, fixedWindow, type Limiter } from "tidegate";
import { eventually } from "tidegate-test-support/eventually";
import { followPage } from "tidegate-test-support/follow-page";
import { startRedis } from "tidegate-test-support/redis-server";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { afterAll, type TestContext, test } from "vitest";
import { parse } from "yaml";
import { createGateway } from "../../../examples/ai-gateway/gateway.ts";
import { policies } from "../../../examples/ai-gateway/policies.ts";
import { readSettings, standInSettings } from "../../../examples/ai-gateway/settings.ts";
import { listen } from "../../behaviour/ai/clients.ts";
import { ROOT } from "../../tidy/repository-files.ts";
import { MODEL, startLlamaCpp, startOllama } from "./model-servers.ts";
import { createToolCaller, TURN } from "./tool-caller.ts";

const PYTHONPATH = process.env.TIDEGATE_TEST_MODEL_CLIENTS;
const MAX_OUTPUT = 40;
const PRICE = { input: 1, output: 1 };
const MODELS = { [MODEL]: PRICE, "gpt-5.6-luna": PRICE, "claude-sonnet-5": PRICE };
const TOOL_CALLERS = { caller: PRICE, "gpt-5.6-sol": PRICE, "claude-opus-5": PRICE };
/** The metrics leave out embeddings. "Hello" has a token for each byte, and two before them. */
const EMBEDDED: Tokens = { input: 7, output: 0 };
const USER = { policy: "user", key: "ada" };
const llama = await startLlamaCpp();
afterAll(llama.stop);

interface Tokens {
  /** Without the tokens from the cache. */
  readonly input: number;
  readonly output: number;
}

/** Starts the gateway in front of a real server and of the stand-in that calls tools. */
async function startGateway(context: TestContext, origin: string) {
  // These limits only count: they are never reached, and their window of a century does not end during a test.
  const limits = ["uncachedInput", "output"].map((unit) =>
    fixedWindow({ name: unit, unit, limit: 1_000_000, window: "36500d" }),
  );
  const limiter: Limiter = createLimiter<string>({ policies: { ...policies, user: { limits } } });
  context.onTestFinished(() => limiter.close());
  const settings = readSettings({
    ...standInSettings(origin),
    upstreams: [
      { name: "real", url: `${origin}/v1`, models: MODELS },
      {
        name: "tools",
        url: `${await listen(context, createToolCaller())}/v1`,
        models: TOOL_CALLERS,
      },
    ],
    maxOutputTokens: MAX_OUTPUT,
  });

  const statuses: number[] = [];
  const gateway = createGateway(limiter, settings).on("request", (_, response) =>
    response.on("close", () => statuses.push(response.statusCode)),
  );
  const charged = async (): Promise<Tokens> => {
    const [input, output] = (await limiter.usage(USER)).limits;
    return { input: input!.used, output: output!.used };
  };
  return { url: await listen(context, gateway), statuses, charged };
}

/** Returns llama.cpp's own count since its start. */
async function countedByLlama(): Promise<Tokens> {
  const [input, output] = await Promise.all([
    llama.metric("prompt_tokens_total"),
    llama.metric("tokens_predicted_total"),
  ]);
  return { input, output };
}

const minus = (now: Tokens, before: Tokens): Tokens => ({
  input: now.input - before.input,
  output: now.output - before.output,
});

/** Returns the tokens that a call really used. llama.cpp counts neither embeddings nor the stand-in's turns. */
function tokensOfCall(name: string, counted: Tokens): Tokens {
  if (name.includes("two turns")) return { input: 2 * TURN.input, output: 2 * TURN.output };
  return name.includes("embeddings") ? EMBEDDED : counted;
}

/** Returns the variables that lead the libraries to the gateway, as the user ada. */
function environmentFor(url: string) {
  return {
    PATH: process.env.PATH,
    PYTHONPATH,
    OPENAI_BASE_URL: `${url}/v1`,
    OPENAI_API_KEY: "key-of-ada",
    ANTHROPIC_BASE_URL: url,
    ANTHROPIC_API_KEY: "key-of-ada",
    OPENAI_AGENTS_DISABLE_TRACING: "1",
  };
}

/** Runs a program that reports each call, and compares the charge of each with the count of llama.cpp. */
async function assertChargesMatchCount(context: TestContext, program: string, file: string) {
  const { url, statuses, charged } = await startGateway(context, llama.url);
  const env = environmentFor(url);
  let before = { charged: await charged(), counted: await countedByLlama() };
  const child = spawn(program, [file], { env, stdio: ["pipe", "pipe", "inherit"] });
  context.onTestFinished(() => {
    child.kill("SIGKILL");
  });
  const exited = once(child, "exit");

  for await (const line of createInterface(child.stdout)) {
    const { name, error } = JSON.parse(line);
    // The tiny model follows a schema only if the server forces it to, so a library may reject its answer.
    if (!name.endsWith("structured")) assert.equal(error, undefined, name);
    await eventually(async () => {
      const now = { charged: await charged(), counted: await countedByLlama() };
      const truth = tokensOfCall(name, minus(now.counted, before.counted));
      const hasTwoTurns = name.includes("two turns");

      assert.deepEqual(
        { name, statuses, charge: minus(now.charged, before.charged) },
        { name, statuses: hasTwoTurns ? [200, 200] : [200], charge: truth },
        error,
      );
      assert.ok(truth.output <= MAX_OUTPUT);
      context.annotate(`${name}: ${truth.input} + ${truth.output} tokens`);
      before = now;
    });

    // The program waits for a line before its next call.
    statuses.length = 0;
    child.stdin.write("\n");
  }

  const [code, signal] = await exited;
  assert.deepEqual({ code, signal }, { code: 0, signal: null });
}

test("each call of five libraries of Python passes, and pays the count of llama.cpp", (context) =>
  assertChargesMatchCount(context, "python3", join(import.meta.dirname, "gateway-calls.py")));

test("so does each call of the Agents SDK for JavaScript", async (context) => {
  const folder = temporaryFolder("gateway");
  const packages = ["@openai/agents@0.20.0", "zod@4.7.4"];
  await promisify(execFile)("npm", ["install", "--prefix", folder, "--no-audit", ...packages]);
  copyFileSync(join(import.meta.dirname, "gateway-calls.mjs"), join(folder, "calls.mjs"));

  await assertChargesMatchCount(context, process.execPath, join(folder, "calls.mjs"));
});

test("llama.cpp's answer is paid for inside an error, and a supplied start of it is no output", async (context) => {
  const { url, charged } = await startGateway(context, llama.url);
  const { completions } = new OpenAI({ baseURL: `${url}/v1`, apiKey: "key-of-ada", maxRetries: 0 })
    .chat;
  const question = { role: "user" as const, content: "Hello" };
  const startOfAnswer = { role: "assistant" as const, content: "a b c d e f g h" };

  await completions.create({ model: MODEL, messages: [question, startOfAnswer], max_tokens: 2 });
  assert.equal((await charged()).output, 2);

  // The bias forces a token that is no text in UTF-8. The server makes a whole answer, and then reports an error.
  const unreadable = { model: MODEL, messages: [question], logit_bias: { 258: 100 } };
  await assert.rejects(completions.create(unreadable), /500 Failed to parse/);
  assert.ok((await charged()).output >= 2 + MAX_OUTPUT);
});

test("Ollama keeps to a maximum under either name, and to that of the gateway", async (context) => {
  const ollama = await startOllama();
  context.onTestFinished(ollama.stop);
  const { url, charged } = await startGateway(context, ollama.url);
  const { completions } = new OpenAI({ baseURL: `${url}/v1`, apiKey: "key-of-ada" }).chat;
  const messages = [{ role: "user" as const, content: "Hello" }];

  for (const { fields, max } of [
    { fields: { max_completion_tokens: 6 }, max: 6 },
    { fields: { max_tokens: 8 }, max: 8 },
    { fields: {}, max: MAX_OUTPUT },
  ] as const) {
    const before = await charged();
    const stream = await completions.create({ model: MODEL, messages, stream: true, ...fields });
    let text = "";
    for await (const chunk of stream) text += chunk.choices[0]!.delta.content;

    assert.equal(text.trim().split(" ").length, max);
    await eventually(async () => assert.equal(minus(await charged(), before).output, max));
  }
});

test("the page leads a user of Python to a 429", (context) =>
  followPage("docs/recipes/llm-gateway.md", async (terminal, block) => {
    const redis = await startRedis();
    context.onTestFinished(() => redis.stop());
    Object.assign(terminal.ports, { 6379: redis.port, 8080: Number(new URL(llama.url).port) });
    symlinkSync(join(ROOT, "examples"), join(terminal.directory, "examples"));
    await terminal.write("gateway.yaml", block("name: local"));
    await terminal.write("ask.py", block("import openai"));
    await terminal.run(block("openssl"));
    await terminal.start(block("server.ts"), "3000");

    const asked = await terminal.run(
      `export PYTHONPATH='${PYTHONPATH}'\n${block("python3 ask.py")}`,
    );

    assert.equal(asked, block("429 rate"));
    assert.notDeepEqual(await redis.client.keys("ai-gateway:*acme*"), []);

    // The page's settings for hosted providers are valid too.
    Object.assign(process.env, { OPENAI_UPSTREAM_KEY: "a", ANTHROPIC_UPSTREAM_KEY: "b" });
    readSettings({ ...standInSettings(llama.url), ...parse(block("name: openai")) });
  }));
