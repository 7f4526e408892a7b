// Runs examples/ai-gateway in front of its stand-in model. The gateway reserves the estimated cost of a call
// from the budgets, forwards the call to an upstream, and then charges the usage that the model reports. All requests
// come from Ada, of the organisation "acme". test/behaviour/ai tests the ways in which a call can end, and
// test/outside/models uses real servers and the libraries of Python.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { type IncomingHttpHeaders, request } from "node:http";
import { text } from "node:stream/consumers";
import { type Clock, createLimiter, type Limiter, manualClock } from "tidegate";
import { redisStore } from "tidegate/redis";
import { eventually } from "tidegate-test-support/eventually";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { type TestContext, test, vi } from "vitest";
import { createGateway } from "../../../examples/ai-gateway/gateway.ts";
import { hideUsage } from "../../../examples/ai-gateway/hide-usage.ts";
import { createModelServer, INPUT } from "../../../examples/ai-gateway/model-server.ts";
import { policies } from "../../../examples/ai-gateway/policies.ts";
import { readSettings, standInSettings } from "../../../examples/ai-gateway/settings.ts";
import { listen } from "../../behaviour/ai/clients.ts";

const CHAT = "chat/completions";
const ORG = { policy: "org", key: "acme" };
/** The price of an answer of the stand-in model: 20 new input tokens at 1, 10 cached at 0.1, and 12 of output at 5. */
const PRICE_OF_CALL = 81;

// The example's own limits.
const ORG_MICRODOLLARS = 50_000_000;
const MAX_BODY_BYTES = 8_000_000;
const MAX_CONTENT_DEPTH = 3;
const MAX_OPEN_REQUESTS = 16;
const DEFAULT_OUTPUT_TOKENS = 4_096;
const MAX_OUTPUT_TOKENS = 16_000;

/** No upstream may get either of these from the caller. */
const headers = { authorization: "Bearer key-of-ada", "anthropic-beta": "costly" };
const post = (url: string, path: string, fields: object) =>
  fetch(`${url}/v1/${path}`, {
    method: "POST",
    headers,
    body: JSON.stringify({ model: "small", ...fields }),
  });

/** Starts a gateway and its model. `received` has the requests that the gateway has forwarded. */
async function start(context: TestContext, upstream: object = {}, clock?: Clock) {
  const limiter: Limiter = createLimiter<string>({ policies, clock });
  context.onTestFinished(() => limiter.close());

  const received: { headers: IncomingHttpHeaders; body: object }[] = [];
  const model = createModelServer();
  const settings = standInSettings(await listen(context, model));

  const realFetch = fetch;
  vi.spyOn(globalThis, "fetch").mockImplementation((url, init = {}) => {
    if (String(url).startsWith(settings.upstreams[0]!.url))
      received.push({
        headers: Object.fromEntries(init.headers as Headers),
        body: JSON.parse(`${init.body}`),
      });
    return realFetch(url, init);
  });

  const upstreams = [{ ...settings.upstreams[0], ...upstream }];
  const gateway = createGateway(limiter, readSettings({ ...settings, upstreams }));
  return { url: await listen(context, gateway), limiter, gateway, model, received };
}

const nested = (depth: number): object[] =>
  depth === 0 ? [] : [{ role: "user", content: nested(depth - 1) }];

/** Fields of a call to /v1/responses, and the status of its answer. */
const STATUS_BY_FIELDS = [
  // Fields that add no unknown cost.
  { status: 200, fields: { tools: [{ type: "function" }] } },
  { status: 200, fields: { include: [], background: false, previous_response_id: null } },

  // A maximum of output under the name of another API, or with a wrong value.
  { status: 400, fields: { max_output_tokens: undefined, max_tokens: 5 } },
  { status: 400, fields: { max_output_tokens: -1 } },
  { status: 400, fields: { max_output_tokens: "5" } },

  // Work or input whose cost the request does not show.
  { status: 400, fields: { background: true } },
  { status: 400, fields: { n: 4 } },
  { status: 400, fields: { service_tier: "priority" } },
  { status: 400, fields: { previous_response_id: "resp_1" } },
  { status: 400, fields: { tools: [{ type: "web_search" }] } },
  { status: 400, fields: { input: [{ id: "msg_1" }] } },
  {
    status: 400,
    fields: { input: [{ role: "user", content: [{ type: "input_file", file_id: "f" }] }] },
  },
  { status: 400, fields: { input: [{ type: "additional_tools", role: "developer", tools: [] }] } },
  { status: 400, fields: { input: [{ role: "user", content: [{ type: "input_audio" }] }] } },

  // Input that is odd, too deep, has too many JSON values, or too many bytes.
  { status: 400, fields: { input: [{ type: { toString: 1 } }] } },
  { status: 200, fields: { input: nested(MAX_CONTENT_DEPTH) } },
  { status: 400, fields: { input: nested(MAX_CONTENT_DEPTH + 1) } },
  { status: 413, fields: { input: Array(250_000).fill({}) } },
  { status: 413, fields: { input: "x".repeat(MAX_BODY_BYTES) } },

  // No model, and a name that every object inherits.
  { status: 400, fields: { model: undefined } },
  { status: 404, fields: { model: "constructor" } },
];

test("the gateway forwards no request whose cost it cannot bound", async (context) => {
  const { url } = await start(context);

  for (const { fields, status } of STATUS_BY_FIELDS) {
    const response = await post(url, "responses", { max_output_tokens: 5, ...fields });
    assert.equal(response.status, status, `${Object.keys(fields)}: ${await response.text()}`);
  }
});

test("each call gets a maximum that the budget can hold, under the names of its upstream", async (context) => {
  const underBothNames = (max: number) => ({ max_completion_tokens: max, max_tokens: max });
  const cases: { path: string; fields: object; sent: object; maximumFields?: string[] }[] = [
    { path: CHAT, fields: {}, sent: underBothNames(DEFAULT_OUTPUT_TOKENS) },
    { path: CHAT, fields: { max_completion_tokens: 5 }, sent: underBothNames(5) },
    { path: CHAT, fields: { max_tokens: 7 }, sent: underBothNames(7) },
    {
      path: CHAT,
      fields: { max_tokens: 7 },
      sent: { max_completion_tokens: 7 },
      maximumFields: ["max_completion_tokens"],
    },
    {
      path: "responses",
      fields: { max_output_tokens: 128_000 },
      sent: { max_output_tokens: MAX_OUTPUT_TOKENS },
    },
    { path: "messages", fields: { max_tokens: 5 }, sent: { max_tokens: 5 } },
    { path: "embeddings", fields: {}, sent: {} },
  ];

  for (const { path, fields, sent, maximumFields } of cases) {
    const { url, received } = await start(context, { maximumFields });
    await (await post(url, path, fields)).text();

    assert.deepEqual(received[0]!.body, { model: "small", ...sent });
    vi.restoreAllMocks();
  }
});

test("a stream is charged by its usage, which only a caller who asked for it sees", async (context) => {
  for (const include_usage of [undefined, false, true]) {
    const { url, limiter } = await start(context);

    const response = await post(url, CHAT, { stream: true, stream_options: { include_usage } });
    const events = await response.text();

    assert.equal(/"usage"|"choices":\[\]/.test(events), include_usage === true);
    // The model's whole answer is "sea " twelve times.
    assert.match(events, /(?:"sea ".*){12}\[DONE\]\n\n$/s);
    await eventually(async () =>
      assert.equal(
        (await limiter.peek({ ...ORG, cost: 0 })).remaining,
        ORG_MICRODOLLARS - PRICE_OF_CALL,
      ),
    );
    vi.restoreAllMocks();
  }
});

test("the usage is hidden also beside text, and if a line arrives in pieces", async () => {
  const event = (chunk: object) => `data: ${JSON.stringify(chunk)}\n\n`;
  const choices = [{ delta: { content: "Grüße" } }];
  const bytes = Buffer.from(
    event({ choices, usage: INPUT }) + event({ choices: [], usage: INPUT }),
  );
  const body = ReadableStream.from([...bytes].map((byte) => Uint8Array.of(byte)));
  assert.equal(await text(hideUsage(body)), `${event({ choices })}\n\n`);
});

test("the upstream gets its own key, and the caller never sees a rejection of it", async (context) => {
  process.env.UPSTREAM_KEY = "secret";
  const { url, received, model } = await start(context, { keyVariable: "UPSTREAM_KEY" });
  for (const path of [CHAT, "messages"]) await (await post(url, path, {})).text();

  const json = { "content-type": "application/json", connection: "close" };
  assert.deepEqual(
    received.map((forwarded) => forwarded.headers),
    [
      { ...json, authorization: "Bearer secret" },
      { ...json, "x-api-key": "secret", "anthropic-version": "2023-06-01" },
    ],
  );

  // From now on, the upstream rejects the key, and repeats it in its answer.
  model
    .removeAllListeners("request")
    .on("request", (_, response) => response.writeHead(401).end("secret"));
  const log = vi.spyOn(console, "error").mockImplementation(() => {});
  const rejected = await post(url, CHAT, {});

  assert.equal(rejected.status, 502);
  assert.doesNotMatch(await rejected.text(), /secret/);
  assert.match(log.mock.calls[0]![0], /main rejects the key/);
});

test("a user cannot hold any number of uploads open", async (context) => {
  const { url, gateway } = await start(context);
  const uploads = [];
  for (let open = 0; open < MAX_OPEN_REQUESTS; open += 1) {
    uploads.push(request(`${url}/v1/${CHAT}`, { method: "POST", headers }).on("error", () => {}));
    uploads[open]!.write("{");
    await once(gateway, "request");
  }

  assert.equal((await post(url, CHAT, {})).status, 429);

  uploads[0]!.destroy();
  await eventually(async () => assert.equal((await post(url, CHAT, {})).status, 200));
});

test("JSON that is nested too deeply is the caller's fault", async (context) => {
  const { url } = await start(context);
  const body = `{"model":"small","input":${"[".repeat(100_000)}${"]".repeat(100_000)}}`;
  assert.equal((await fetch(`${url}/v1/responses`, { method: "POST", headers, body })).status, 400);
});

test("rejected requests cannot keep the gateway parsing", async (context) => {
  const { url } = await start(context, {}, manualClock());
  // A user may have 500,000 JSON values parsed at once, and each comma counts as one. Two such bodies exceed that.
  const statusOf = async () => (await post(url, CHAT, { unknown: ",".repeat(300_000) })).status;

  assert.equal(await statusOf(), 400);
  assert.equal(await statusOf(), 429);
});

test("wrong settings are named", () => {
  const upstream = {
    name: "a",
    url: "https://host",
    keyVariable: "NOT_SET",
    models: { m: { input: 1 } },
  };
  const callers = [{ user: "ada", org: "acme", keySha256: "key-of-ada" }];
  const read = () => readSettings({ upstreams: [upstream], callers, redis: "" });

  for (const line of [
    /upstreams.0.url: Write it like/,
    /upstreams.0.keyVariable: Set the variable NOT_SET/,
    /upstreams.0.models.m.output: /,
    /callers.0.keySha256: Write the key's SHA-256, as sha256sum prints it\n/,
    /redis: There is no such setting/,
  ])
    assert.throws(read, line);
});

/** Starts the gateway as a process on a Redis of its own, and reads its URL from its first output. */
async function startProcess(context: TestContext) {
  const redis = await startRedis();
  const args = ["--conditions=@tidegate/source", "examples/ai-gateway/server.ts", "0"];
  const child = spawn(process.execPath, args, { env: { REDIS_URL: redis.url } });
  context.onTestFinished(() => redis.stop());
  context.onTestFinished(() => {
    child.kill("SIGKILL");
  });
  const url = /http:\S+\d/.exec(String(await once(child.stdout, "data")))![0];
  return { redis, child, url };
}

test("after SIGTERM, running calls end and are settled in Redis", {
  skip: withoutRedis,
}, async (context) => {
  const { redis, child, url } = await startProcess(context);
  const stream = (input: string) => post(url, "responses", { stream: true, input });
  // These inputs tell the stand-in model to stall, and to answer slowly.
  const [stalled, running] = [await stream("#stall"), await stream("#pace=30")];

  const exited = once(child, "exit");
  child.kill("SIGTERM");
  assert.match(await running.text(), /response.completed/);
  await stalled.body!.cancel();
  const [code, signal] = await exited;
  assert.deepEqual({ code, signal }, { code: 0, signal: null });

  const limiter = createLimiter({
    policies,
    store: redisStore({ url: redis.url, prefix: "ai-gateway" }),
  });
  const { limits } = await limiter.usage({ policy: "org", key: "acme" }).finally(limiter.close);
  assert.equal(limits[0]!.held, 0);
  assert.ok(limits[0]!.used > PRICE_OF_CALL);
});

test("without Redis, the gateway is not healthy and forwards nothing", {
  skip: withoutRedis,
}, async (context) => {
  const { redis, url } = await startProcess(context);
  assert.equal((await fetch(`${url}/healthz`)).status, 200);

  await redis.stop();
  assert.equal((await fetch(`${url}/healthz`)).status, 503);
  assert.equal((await post(url, CHAT, {})).status, 503);
});
