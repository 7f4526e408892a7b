// limitFetch in the SDKs of docs/api-headers.md, around other implementations of fetch, and against a real nginx.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import { createLimiter, tokenBucket } from "tidegate";
import { type LimitFetchOptions, limitFetch } from "tidegate/fetch";
import { describe, type TestContext, test } from "vitest";
import { installForSuite } from "../versions/install.ts";
import { TLS_FILES } from "./addresses.ts";
import { startProxies } from "./proxies.ts";

type Post = (sdk: ReturnType<NodeJS.Require>, url: string, send: typeof fetch) => Promise<unknown>;

const WORD = "greetings";
const POST = { method: "POST", body: WORD };
const KEY = { policy: "api", key: "us" };

/** Each posts the word once, without retries of its own if it has such an option. */
const SDKS: Record<string, Post> = {
  "stripe@23.4.0": (Stripe, url, fetch) =>
    new Stripe("key", {
      host: "127.0.0.1",
      port: new URL(url).port,
      protocol: "http",
      httpClient: Stripe.createFetchHttpClient(fetch),
    }).customers.create({ name: WORD }),
  "@notionhq/client@5.26.0": ({ Client }, baseUrl, fetch) =>
    new Client({ baseUrl, fetch, retry: false }).search({ query: WORD }),
  "@slack/web-api@8.8.0": ({ WebClient }, slackApiUrl, fetch) =>
    new WebClient("key", { slackApiUrl, fetch, rejectRateLimitedCalls: true }).chat.postMessage({
      channel: "c",
      text: WORD,
    }),
  "@discordjs/rest@2.6.3": ({ REST }, api, makeRequest) =>
    new REST({ api, makeRequest, rejectOnRateLimit: () => true })
      .setToken("key")
      .post("/channels/1/messages", { body: { content: WORD } }),
  "ky@2.2.0": (ky, url, fetch) => ky.default(url, { ...POST, fetch, timeout: false }).json(),
  "axios@1.23.0": (axios, url, fetch) =>
    axios.post(url, WORD, { adapter: "fetch", env: { fetch } }),
  "ofetch@1.5.1": ({ createFetch }, url, fetch) => createFetch({ fetch })(url, POST),
  "gaxios@8.4.0": ({ request }, url, fetchImplementation) =>
    request({ url, ...POST, fetchImplementation }),
  "@google/genai@3.12.0": ({ GoogleGenAI }, baseUrl, fetch) =>
    new GoogleGenAI({ apiKey: "key", httpOptions: { baseUrl, fetch } }).models.generateContent({
      model: "m",
      contents: WORD,
    }),
  "@anthropic-ai/sdk@1.25.0": ({ Anthropic }, baseURL, fetch) =>
    new Anthropic({ apiKey: "key", baseURL, fetch, maxRetries: 0 }).messages.create({
      model: WORD,
      max_tokens: 1,
      messages: [],
    }),
  "@shopify/admin-api-client@2.0.0": async ({ createAdminApiClient }, url, fetch) => {
    const { errors } = await createAdminApiClient({
      storeDomain: "shop.example.com",
      apiVersion: "unstable",
      accessToken: "key",
      customFetchApi: (_: string, init: RequestInit) => fetch(url, init),
    }).request(`{ ${WORD} }`);
    if (errors) throw new Error(errors.message);
  },
  "replicate@1.4.0": (Replicate, baseUrl, fetch) =>
    new Replicate({ auth: "key", baseUrl, fetch }).predictions.create({ version: WORD, input: {} }),
  "graphql-request@7.4.0": ({ GraphQLClient }, url, fetch) =>
    new GraphQLClient(url, { fetch }).request(`{ ${WORD} }`),
};
const FETCHES = ["undici@8.14.1", "node-fetch@3.3.2", "cross-fetch@4.1.0"];
const FORM_DATA = "form-data@4.0.4";

interface ApiOptions extends Partial<LimitFetchOptions> {
  /** How many calls the API answers with 429 before it accepts one. */
  readonly denials: number;
}

/** Starts an API, and a limited `send` for it. `calls` has the status of each call that brought the word. */
async function startApi(t: TestContext, { denials, ...options }: ApiOptions) {
  const calls: number[] = [];
  const server = createServer(async (request, response) => {
    const status = calls.length < denials ? 429 : 200;
    if ((await text(request)).includes(WORD)) calls.push(status);
    response.writeHead(status, { "Content-Type": "application/json" }).end('{"ok":true,"data":{}}');
  }).listen(0, "127.0.0.1");
  await once(server, "listening");

  const limits = [tokenBucket({ capacity: 10, refill: "10/s" })];
  const limiter = createLimiter<string>({ policies: { api: { limits } } });
  t.onTestFinished(() => server.close().closeAllConnections());
  t.onTestFinished(() => limiter.close());

  const { port } = server.address() as AddressInfo;
  const send = limitFetch({ limiter, ...KEY, ...options });
  return { calls, limiter, port, send, url: `http://127.0.0.1:${port}` };
}

describe("limitFetch with real clients", { tags: "release" }, () => {
  const require = installForSuite(...Object.keys(SDKS), ...FETCHES, FORM_DATA);
  const load = (name: string) => require(name.replace(/@[\d.]+$/, ""));

  for (const [name, post] of Object.entries(SDKS)) {
    test(`${name}: a denied POST is repeated with its body, and carried out once`, async (t) => {
      const { calls, send, url } = await startApi(t, { denials: 1 });

      await post(load(name), url, send);

      assert.deepEqual(calls, [429, 200]);
    });

    test(`${name}: a POST that would wait beyond maxWait fails, and is not sent`, async (t) => {
      const { calls, limiter, send, url } = await startApi(t, { denials: 0, maxWait: "1s" });
      await limiter.block(KEY, "1h");

      await assert.rejects(post(load(name), url, send));

      assert.deepEqual(calls, []);
    });
  }

  for (const name of FETCHES) {
    test(`${name} can send the requests`, async (t) => {
      const fetch = load(name).fetch ?? load(name).default;
      const { calls, send, url } = await startApi(t, { denials: 1, fetch });

      const response = await send(url, POST);

      assert.match(await response.text(), /"ok"/);
      assert.deepEqual(calls, [429, 200]);
    });
  }

  test("a denied form of form-data is not sent again, and the caller gets the 429", async (t) => {
    // In Node, cross-fetch is node-fetch 2.
    const { calls, send, url } = await startApi(t, {
      denials: 1,
      fetch: load("cross-fetch").fetch,
    });
    const form = new (load(FORM_DATA))();
    form.append("text", WORD);

    const response = await send(url, { method: "POST", body: form });

    assert.equal(response.status, 429);
    assert.deepEqual(calls, [429]);
  });

  test("with deniedStatus, all calls get through the limit_req of nginx", async (t) => {
    const { calls, send, port } = await startApi(t, { denials: 0, deniedStatus: 503, retries: 5 });
    const proxies = await startProxies(port, TLS_FILES);
    t.onTestFinished(proxies.stop);

    await Promise.all([1, 2, 3].map(() => send(`${proxies.urls.nginx}/limited/`, POST)));

    assert.deepEqual(calls, [200, 200, 200]);
  });
});
