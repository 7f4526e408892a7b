// `limitFetch` wraps `fetch`: it waits for the limiter before a call, and repeats a call that the API denies with 429.
//
// These tests pass it to the SDKs of docs/api-headers.md, wrap it around other implementations of `fetch`, and run it
// against a real nginx. Each request carries a marker in its body, so the fake API can tell that a repeated request is
// still complete.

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

const MARKER = "greetings";
const POST = { method: "POST", body: MARKER };
const KEY = { policy: "api", key: "us" };

/** By package: posts the marker once through the given `fetch`. The SDK's own retries are off where possible. */
const SDKS: Record<string, Post> = {
  "stripe@23.4.0": (Stripe, url, fetch) =>
    new Stripe("key", {
      host: "127.0.0.1",
      port: new URL(url).port,
      protocol: "http",
      httpClient: Stripe.createFetchHttpClient(fetch),
    }).customers.create({ name: MARKER }),
  "@notionhq/client@5.26.0": ({ Client }, baseUrl, fetch) =>
    new Client({ baseUrl, fetch, retry: false }).search({ query: MARKER }),
  "@slack/web-api@8.10.0": ({ WebClient }, slackApiUrl, fetch) =>
    new WebClient("key", { slackApiUrl, fetch, rejectRateLimitedCalls: true }).chat.postMessage({
      channel: "c",
      text: MARKER,
    }),
  "@discordjs/rest@2.6.3": ({ REST }, api, makeRequest) =>
    new REST({ api, makeRequest, rejectOnRateLimit: () => true })
      .setToken("key")
      .post("/channels/1/messages", { body: { content: MARKER } }),
  "ky@2.3.0": (ky, url, fetch) => ky.default(url, { ...POST, fetch, timeout: false }).json(),
  "axios@1.23.0": (axios, url, fetch) =>
    axios.post(url, MARKER, { adapter: "fetch", env: { fetch } }),
  "ofetch@1.5.1": ({ createFetch }, url, fetch) => createFetch({ fetch })(url, POST),
  "gaxios@8.4.1": ({ request }, url, fetchImplementation) =>
    request({ url, ...POST, fetchImplementation }),
  "@google/genai@3.12.0": ({ GoogleGenAI }, baseUrl, fetch) =>
    new GoogleGenAI({ apiKey: "key", httpOptions: { baseUrl, fetch } }).models.generateContent({
      model: "m",
      contents: MARKER,
    }),
  "@anthropic-ai/sdk@1.25.0": ({ Anthropic }, baseURL, fetch) =>
    new Anthropic({ apiKey: "key", baseURL, fetch, maxRetries: 0 }).messages.create({
      model: MARKER,
      max_tokens: 1,
      messages: [],
    }),
  "@shopify/admin-api-client@2.0.1": async ({ createAdminApiClient }, url, fetch) => {
    const { errors } = await createAdminApiClient({
      storeDomain: "shop.example.com",
      apiVersion: "unstable",
      accessToken: "key",
      customFetchApi: (_: string, init: RequestInit) => fetch(url, init),
    }).request(`{ ${MARKER} }`);
    if (errors) throw new Error(errors.message);
  },
  "replicate@1.4.0": (Replicate, baseUrl, fetch) =>
    new Replicate({ auth: "key", baseUrl, fetch }).predictions.create({
      version: MARKER,
      input: {},
    }),
  "graphql-request@7.4.0": ({ GraphQLClient }, url, fetch) =>
    new GraphQLClient(url, { fetch }).request(`{ ${MARKER} }`),
};
const FETCHES = ["undici@8.14.1", "node-fetch@3.3.2", "cross-fetch@4.1.0"];
const FORM_DATA = "form-data@4.0.7";

interface ApiOptions extends Partial<LimitFetchOptions> {
  /** How many calls the API answers with 429 before it accepts one. */
  readonly denials: number;
}

/** Starts an API, and a limited `send` for it. `statuses` has its answer to each call that brought the marker. */
async function startApi(context: TestContext, { denials, ...options }: ApiOptions) {
  const statuses: number[] = [];
  const server = createServer(async (request, response) => {
    const status = statuses.length < denials ? 429 : 200;
    if ((await text(request)).includes(MARKER)) statuses.push(status);
    response.writeHead(status, { "Content-Type": "application/json" }).end('{"ok":true,"data":{}}');
  }).listen(0, "127.0.0.1");
  await once(server, "listening");

  const limits = [tokenBucket({ capacity: 10, refill: "10/s" })];
  const limiter = createLimiter<string>({ policies: { api: { limits } } });
  context.onTestFinished(() => server.close().closeAllConnections());
  context.onTestFinished(() => limiter.close());

  const { port } = server.address() as AddressInfo;
  const send = limitFetch({ limiter, ...KEY, ...options });
  return { statuses, limiter, port, send, url: `http://127.0.0.1:${port}` };
}

describe("limitFetch with real clients", { tags: "release" }, () => {
  const require = installForSuite(...Object.keys(SDKS), ...FETCHES, FORM_DATA);
  /** Loads a package by its name with a version. */
  const load = (name: string) => require(name.replace(/@[\d.]+$/, ""));

  for (const [name, post] of Object.entries(SDKS)) {
    test(`${name}: a denied POST is repeated with its body, and carried out once`, async (context) => {
      const { statuses, send, url } = await startApi(context, { denials: 1 });

      await post(load(name), url, send);

      assert.deepEqual(statuses, [429, 200]);
    });

    test(`${name}: a POST that would wait beyond maxWait fails, and is not sent`, async (context) => {
      const { statuses, limiter, send, url } = await startApi(context, {
        denials: 0,
        maxWait: "1s",
      });
      await limiter.block(KEY, "1h");

      await assert.rejects(post(load(name), url, send));

      assert.deepEqual(statuses, []);
    });
  }

  for (const name of FETCHES) {
    test(`${name} can send the requests`, async (context) => {
      const fetch = load(name).fetch ?? load(name).default;
      const { statuses, send, url } = await startApi(context, { denials: 1, fetch });

      const response = await send(url, POST);

      assert.match(await response.text(), /"ok"/);
      assert.deepEqual(statuses, [429, 200]);
    });
  }

  test("a denied form of form-data is not sent again, and the caller gets the 429", async (context) => {
    // In Node, cross-fetch is node-fetch 2.
    const { statuses, send, url } = await startApi(context, {
      denials: 1,
      fetch: load("cross-fetch").fetch,
    });
    const form = new (load(FORM_DATA))();
    form.append("text", MARKER);

    const response = await send(url, { method: "POST", body: form });

    assert.equal(response.status, 429);
    assert.deepEqual(statuses, [429]);
  });

  test("with deniedStatus, all calls get through the limit_req of nginx", async (context) => {
    const { statuses, send, port } = await startApi(context, {
      denials: 0,
      deniedStatus: 503,
      retries: 5,
    });
    const proxies = await startProxies(port, TLS_FILES);
    context.onTestFinished(proxies.stop);

    // At this path nginx passes one call a second, and answers the others with 503.
    await Promise.all([1, 2, 3].map(() => send(`${proxies.urls.nginx}/limited/`, POST)));

    assert.deepEqual(statuses, [200, 200, 200]);
  });
});
