// limitFetch wraps fetch for calls to an API with a rate limit. Each call waits for the policy, and holds a permit
// until its body has ended. If the API denies a call, or its headers show that its quota is used up, the wrapper pauses
// all processes by blocking the key. By default it retries a denial twice, and pauses for an hour at most. The tests
// use a real HTTP server as the API, and either the library or a client of the service as the limiter.

import assert from "node:assert/strict";
import { createServer, type OutgoingHttpHeaders, type ServerResponse } from "node:http";
import { Stream } from "node:stream";
import { text } from "node:stream/consumers";
import OpenAI from "openai";
import { concurrency, createLimiter, type Limiter, tokenBucket } from "tidegate";
import { type LimitFetchOptions, limitFetch } from "tidegate/fetch";
import { eventually } from "tidegate-test-support/eventually";
import { describe, type TestContext, test, vi } from "vitest";
import { connect, serve } from "../../../packages/client/test/support.ts";
import { CLIENTS, listen } from "../ai/clients.ts";

/** Twice what limitFetch reads ahead. Once its buffer is full, `readTimeout` runs. */
const OVERFLOWING_BYTES = 2 ** 21;
const PERMITS = 3;
const limits = [
  concurrency({ name: "open", limit: PERMITS, ttl: "10m" }),
  tokenBucket({ name: "calls", capacity: 20, refill: "1/1d" }),
];
const policies = { api: { limits } };
const KEY = { policy: "api", key: "us" };

const QUOTA_RESET_MS = 600_000;

/** The headers by which the API reports its remaining quota. */
const quotaHeaders = (remaining: number, { resetSeconds = QUOTA_RESET_MS / 1_000 } = {}) => ({
  "X-RateLimit-Remaining": remaining,
  "X-RateLimit-Reset": resetSeconds,
});

/** Each returns a function that connects one more process. */
const LIMITERS: Record<string, (t: TestContext) => Promise<() => Limiter | Promise<Limiter>>> = {
  async library(t) {
    const limiter = createLimiter({ policies });
    t.onTestFinished(() => limiter.close());
    // limitFetch keeps its state for each limiter object. A new object on the same counts acts as another process.
    return () => Object.create(limiter);
  },
  async client(t) {
    const { url } = await serve(t, {
      policies,
      access: { callers: {}, anonymous: { permissions: ["check", "hold", "block"] } },
    });
    return () => connect(t, { url });
  },
};

/** Starts an API and a limited fetch for it. The API leaves each call open until the test calls `answerAll`. */
async function setUp(t: TestContext, kind: string, options: Partial<LimitFetchOptions> = {}) {
  const calls: { body: string; response: ServerResponse }[] = [];
  let answer: { status: number; headers: OutgoingHttpHeaders } | undefined;
  const server = createServer(async (request, response) => {
    calls.push({ body: await text(request), response });
    if (answer) response.writeHead(answer.status, answer.headers).end("{}");
  });
  const url = `${await listen(t, server)}/`;

  const connectProcess = await LIMITERS[kind]!(t);
  const limiter = await connectProcess();
  const otherLimiter = await connectProcess();

  const pauses: unknown[] = [];
  const { block } = limiter;
  const blocks = vi.spyOn(limiter, "block").mockImplementation((key, duration) => {
    pauses.push(Number.parseInt(duration, 10));
    return block(key, duration);
  });

  const reports: string[] = [];
  const fetch = limitFetch({
    limiter,
    ...KEY,
    onError: (error) => reports.push(String(error)),
    onWarning: ({ code }) => reports.push(code),
    ...options,
  });

  return {
    url,
    calls,
    /** The duration of each block, in milliseconds. */
    pauses,
    blocks,
    /** Errors, and the codes of warnings. */
    reports,
    limiter,
    /** The limiter of another process. */
    otherLimiter,
    fetch,
    answerAll(status: number, headers = {}) {
      answer = { status, headers };
    },
    /** Waits until a call has reached the API, and returns its open response. */
    untilReceived: (index: number) => eventually(() => calls[index]!.response),
    /** Waits until exactly so many permits are held. */
    untilPermitsHeld: (permits: number) =>
      eventually(async () => {
        const [open] = (await otherLimiter.peek(KEY)).limits;
        assert.equal(PERMITS - open!.remaining, permits);
      }),
  };
}

for (const kind of Object.keys(LIMITERS)) {
  describe(`permits of limitFetch: ${kind}`, { concurrent: true }, () => {
    for (const ending of ["read", "cancelled", "aborted", "cut", "never read"])
      test(`a permit is held until the body is ${ending}`, async (t) => {
        const { fetch, url, untilReceived, untilPermitsHeld } = await setUp(t, kind, {
          readTimeout: "1ms",
        });
        const abort = new AbortController();
        const pending = fetch(new Request(url), { signal: abort.signal });
        const served = await untilReceived(0);
        served.write("a");
        const response = await pending;
        await untilPermitsHeld(1);

        if (ending === "read") served.end("b");
        if (ending === "cancelled") await response.body!.cancel();
        if (ending === "aborted") abort.abort();
        if (ending === "cut") served.destroy();
        if (ending === "never read") served.write(Buffer.alloc(OVERFLOWING_BYTES));
        await untilPermitsHeld(0);

        if (ending === "read") {
          assert.equal(response.clone().url, url);
          assert.equal(await response.text(), "ab");
        } else {
          await assert.rejects(response.text());
        }
      });

    test("a failed call rejects, and a response without a body needs no reader", async (t) => {
      const { fetch, url, untilReceived, untilPermitsHeld, answerAll } = await setUp(t, kind);

      const failed = assert.rejects(fetch(url), /fetch failed/);
      (await untilReceived(0)).destroy();
      await failed;

      answerAll(204);
      assert.equal((await fetch(url)).body, null);
      await untilPermitsHeld(0);
    });

    test("headers never allow more than the policy, whose key and cost may depend on the request", async (t) => {
      const { fetch, url, calls, answerAll } = await setUp(t, kind, {
        key: (request) => request.headers.get("account")!,
        cost: async (request) => Number(await request.text()),
        maxWait: "1m",
      });
      answerAll(200, quotaHeaders(5_000));

      const statuses = [];
      for (const account of [...Array<string>(7).fill("a"), "b"]) {
        const response = await fetch(url, { method: "POST", body: "3", headers: { account } });
        statuses.push(response.status);
      }

      // The 20 units of an account last for six calls. The seventh is not sent.
      assert.deepEqual(statuses.slice(5), [200, 429, 200]);
      assert.equal(calls.length, 7);
    });
  });

  describe(`pauses of limitFetch: ${kind}`, { concurrent: true }, () => {
    test("all processes pause once the calls in flight use up the quota, whatever a late response says", async (t) => {
      const {
        fetch,
        url,
        untilReceived,
        otherLimiter,
        pauses,
        answerAll,
        untilPermitsHeld,
        calls,
      } = await setUp(t, kind);
      const elsewhere = limitFetch({ limiter: otherLimiter, ...KEY, maxWait: "1m" });
      const late = elsewhere(url);
      const served = await untilReceived(0);

      // One call is still in flight, so a quota of 2 leaves room and a quota of 1 does not.
      answerAll(200, quotaHeaders(2));
      await fetch(url);
      await untilPermitsHeld(1);
      assert.deepEqual(pauses, []);

      answerAll(200, quotaHeaders(1));
      await fetch(url);
      assert.deepEqual(pauses, [QUOTA_RESET_MS]);

      served.writeHead(200, quotaHeaders(50)).end();
      await late;
      const openAi = new OpenAI({ apiKey: "key", baseURL: url, fetch: elsewhere });
      await assert.rejects(openAi.models.list(), /429 Tidegate did not send the request/);
      assert.equal(calls.length, 3);
    });

    test("a late response of the window before does not pause the new one", async (t) => {
      const { fetch, url, untilReceived, pauses, answerAll } = await setUp(t, kind);
      const late = fetch(url);
      const served = await untilReceived(0);
      // The late response will name a reset one second after its call. Let that pass.
      const resetAt = Date.now() + 1_000;
      await eventually(() => assert.ok(Date.now() > resetAt));

      answerAll(200, quotaHeaders(50));
      await fetch(url);
      served.writeHead(200, quotaHeaders(0, { resetSeconds: 1 })).end();
      await late;

      assert.deepEqual(pauses, []);
    });

    test("a pause beyond the maximum is cut and reported, and the call is not retried", async (t) => {
      const { fetch, url, pauses, reports, answerAll } = await setUp(t, kind);
      answerAll(429, { "Retry-After": 900_000 });

      const response = await fetch(url);

      assert.equal(response.headers.get("retry-after"), "900000");
      assert.deepEqual(pauses, [3_600_000]);
      assert.deepEqual(reports, ["TIDEGATE_MAX_PAUSE"]);
    });

    test("if block fails, this process still pauses, also with calls that already wait", async (t) => {
      const { fetch, url, blocks, reports, answerAll, calls, limiter } = await setUp(t, kind, {
        maxWait: "1m",
      });
      blocks.mockImplementation(() => Promise.reject(new Error("down")));
      answerAll(200, quotaHeaders(0));

      const responses = await Promise.all([1, 2, 3, 4].map(() => fetch(url)));

      assert.equal(responses[3]!.status, 429);
      assert.ok(calls.length <= PERMITS);
      assert.match(reports[0]!, /Only this process pauses/);
      const bucket = (await limiter.usage(KEY)).limits.find(({ name }) => name === "calls")!;
      assert.equal(
        bucket.remaining,
        bucket.limit - calls.length,
        "a call that was not sent costs nothing",
      );
    });

    test("close() ends the calls that wait in a pause of this process", async (t) => {
      const { fetch, url, blocks, answerAll, limiter } = await setUp(t, kind);
      blocks.mockImplementation(() => Promise.reject(new Error("down")));
      answerAll(200, quotaHeaders(0));
      await fetch(url);

      const rejects = () =>
        assert.rejects(fetch(url, { signal: t.signal }), { code: "LIMITER_CLOSED" });
      const waiting = rejects();
      await new Promise(setImmediate);

      await limiter.close();
      await Promise.all([waiting, rejects()]);
    });

    test("readQuota reads other headers, and its errors fail no call", async (t) => {
      const readQuota = (headers: Headers) => JSON.parse(headers.get("quota")!);
      const { fetch, url, pauses, reports, answerAll } = await setUp(t, kind, { readQuota });

      // Two quotas cannot be read and are reported. The third asks for a pause.
      for (const quota of ["{", "{}", '{ "remaining": 0, "resetAfterMs": 7 }']) {
        answerAll(200, { quota });
        assert.equal((await fetch(url)).status, 200);
      }

      assert.deepEqual(pauses, [7]);
      assert.equal(reports.length, 2);
    });
  });
}

describe("retries of limitFetch", { concurrent: true }, () => {
  test("a denial without a usable time backs off, and ends with the API's response", async (t) => {
    const { fetch, url, calls, pauses, answerAll } = await setUp(t, "library");
    answerAll(429, { "Retry-After": 0 });

    const response = await fetch(url, { method: "POST", body: new Blob(["x"]) });

    assert.equal(response.status, 429);
    assert.equal(await response.text(), "{}");
    // Three attempts, and the backoff doubles from one second.
    assert.equal(calls.map(({ body }) => body).join(""), "xxx");
    assert.deepEqual(pauses, [1_000, 2_000, 4_000]);
  });

  test("a call has its retries, although an equal one has given up", async (t) => {
    const { fetch, url, calls, answerAll } = await setUp(t, "client", { retries: 1 });
    answerAll(429, { "Retry-After-Ms": 5 });

    await fetch(url);
    await fetch(url);

    // Each of the two calls is sent twice.
    assert.equal(calls.length, 4);
  });

  for (const { method, expected } of [
    { method: "POST", expected: "POST GET" },
    { method: "GET", expected: "GET GET GET" },
  ])
    test(`a ${method} with a denial after its redirect sends ${expected}`, async (t) => {
      const { fetch, url, calls, pauses, untilReceived, answerAll } = await setUp(t, "library", {
        retries: 1,
      });

      const pending = fetch(url, { method });
      (await untilReceived(0)).writeHead(303, { Location: "/result" }).end();
      answerAll(429, { "Retry-After-Ms": 5 });

      assert.equal((await pending).status, 429);
      assert.equal(pauses[0], 5);
      assert.equal(calls.map(({ response }) => response.req.method).join(" "), expected);
    });

  test("a Request is retried with its body and headers", async (t) => {
    const { fetch, url, calls, answerAll } = await setUp(t, "library");
    answerAll(429, { "Retry-After-Ms": 5 });

    await fetch(new Request(url, { method: "POST", body: "x", headers: { account: "a" } }));

    const requests = calls.map(({ body, response }) => ({ body, ...response.req.headers }));
    assert.deepEqual(requests, Array(3).fill({ ...requests[0], body: "x", account: "a" }));
  });

  test("a retry keeps the method and headers of options that are a Request too", async (t) => {
    const { fetch, url, calls, answerAll } = await setUp(t, "library", { retries: 1 });
    answerAll(429, { "Retry-After-Ms": 5 });
    const options = new Request(url, { method: "PUT", headers: { account: "a" } });

    await fetch(new Request(url, { method: "POST", body: "x" }), options);

    const requests = calls.map(({ body, response: { req } }) => ({
      method: req.method,
      account: req.headers.account,
      body,
    }));
    assert.deepEqual(requests, Array(2).fill({ method: "PUT", account: "a", body: "x" }));
  });

  test("with deniedStatus, nginx's bare 503 is a denial", async (t) => {
    const { fetch, url, pauses, answerAll } = await setUp(t, "library", {
      deniedStatus: 503,
      retries: 1,
    });
    answerAll(503);

    const response = await fetch(url);

    assert.equal(response.status, 503);
    assert.deepEqual(pauses, [1_000, 2_000]);
  });

  for (const exempt of [{ shadow: true }, { overrides: [{ key: "us", unlimited: true }] }] as const)
    test(`a key that no block holds back is not retried early: ${JSON.stringify(exempt)}`, async (t) => {
      const { fetch, url, calls, answerAll, limiter } = await setUp(t, "library");
      limiter.setPolicy("api", { limits, ...exempt });
      answerAll(429, { "Retry-After": 600 });

      const response = await fetch(url);

      assert.equal(response.status, 429);
      assert.equal(calls.length, 1);
    });

  const stream = () => ({
    method: "POST",
    body: new Blob(["x"]).stream(),
    duplex: "half" as const,
  });
  const legacyStream = new Stream() as unknown as string;
  const cases = [
    {
      name: "GitHub's 403",
      status: 403,
      headers: quotaHeaders(0, { resetSeconds: 1 }),
      attempts: 2,
    },
    { name: "a 403 for a missing permission", status: 403, headers: quotaHeaders(50), attempts: 1 },
    { name: "a 503, which may have run", status: 503, headers: { "Retry-After": 1 }, attempts: 1 },
    { name: "a wait beyond maxWait", status: 429, headers: { "Retry-After": 600 }, attempts: 1 },
    { name: "a stream", status: 429, headers: {}, attempts: 1, init: stream() },
    {
      name: "an old stream of Node, as in form-data",
      status: 429,
      headers: {},
      attempts: 1,
      init: { method: "POST", body: legacyStream },
    },
  ];
  for (const { name, status, headers, attempts, init } of cases)
    test(`${name}: ${attempts === 1 ? "no" : "a"} retry`, async (t) => {
      const { fetch, url, calls, answerAll } = await setUp(t, "library", {
        retries: 1,
        maxWait: "5m",
      });
      answerAll(status, headers);

      const response = await fetch(url, init);

      assert.equal(response.status, status);
      assert.equal(await response.text(), "{}");
      assert.equal(calls.length, attempts);
    });
});

for (const [name, connectModel] of Object.entries(CLIENTS))
  test(`a provider's headers pause the callers of a model: ${name}`, async (t) => {
    const { limiter, url, pauses, answerAll } = await setUp(t, "library");
    answerAll(200, { "x-ratelimit-remaining-requests": 0, "x-ratelimit-reset-requests": "6m0s" });
    const client = connectModel(url, { limiter, provider: KEY, onWarning() {} });

    for await (const _ of client.stream("Hello", t.signal));

    assert.deepEqual(pauses, [360_000]);
    await assert.rejects(client.ask("Hello"), /blocked/);
  });

test("a caller may change the URL, headers and parameters of a call that waits", async (t) => {
  const { fetch, url, calls, answerAll } = await setUp(t, "library");
  answerAll(200);
  const target = new URL(url);
  const init = { method: "POST", headers: { page: "" }, body: new URLSearchParams() };
  const getPage = (page: string) => {
    target.pathname = page;
    init.headers.page = page;
    init.body.set("page", page);
    return fetch(target, init);
  };

  await Promise.all(["1", "2"].map(getPage));

  const requests = calls.map(
    ({ body, response: { req } }) => `${req.url} ${req.headers.page} ${body}`,
  );
  assert.deepEqual(requests.sort(), ["/1 1 page=1", "/2 2 page=2"]);
});

test("without a policy, limitFetch uses and pauses the defaultPolicy", async () => {
  const limiter = createLimiter({ policies, defaultPolicy: "api" });
  const fetch = async () => new Response(null, { status: 429, headers: { "Retry-After": "600" } });

  await limitFetch({ limiter, key: "us", fetch, retries: 0 })("https://api.example.com");

  assert.equal((await limiter.peek(KEY)).allowed, false);
});

test("without a policy and a defaultPolicy, limitFetch throws", () => {
  assert.throws(
    () => limitFetch({ limiter: createLimiter({ policies }), key: "us" }),
    /no defaultPolicy/,
  );
});

test("a wrong option of limitFetch is rejected by name", () => {
  const limiter = createLimiter({ policies });
  const wrong = {
    key: "",
    policy: "apo",
    retries: -1,
    deniedStatus: 200,
    maxPause: "2d",
    maxWait: "soon",
    readQuota: 1,
    retry: 1,
  };

  for (const [name, value] of Object.entries(wrong))
    assert.throws(() => limitFetch({ limiter, ...KEY, [name]: value } as never), new RegExp(name));
});

test("if nearly all permits are taken, the free one counts as a call in flight", async (t) => {
  const { limiter, fetch, url, pauses, answerAll } = await setUp(t, "library");
  limiter.setPolicy("api", { limits: [concurrency({ limit: 5, ttl: "10m" })] });
  // With this call, 4 of 5 permits are taken. Three others and the free one use up a quota of 4.
  await limiter.reserve({ ...KEY, cost: 3 });
  answerAll(200, quotaHeaders(4));

  await fetch(url);

  assert.deepEqual(pauses, [QUOTA_RESET_MS]);
});
