// Serves a limiter over HTTP, in Node, Bun and workerd. GET /?call=["check", ...] calls a method, and answers with its
// `result` or `error`. This is half a program: the test puts code before it that imports `redisStore` and creates
// `store`.

import { concurrency, createLimiter, slidingLog, tokenBucket } from "tidegate";

// Timers of 100 ms or more last 30 times as long, so that a busy machine causes no timeout. A test that wants
// timeouts calls `stretchTimers(1)`.
let stretch = 30;
const { setTimeout } = globalThis;
globalThis.setTimeout = (work, ms = 0) => setTimeout(work, ms < 100 ? ms : stretch * ms);

// The clocks slow down with them: the store reads the time before it repeats a call.
const realNow = performance.now.bind(performance);
const startDate = Date.now() - realNow();
let realMs = realNow();
let slowMs = realNow();
performance.now = () => {
  const passedMs = realNow() - realMs;
  realMs += passedMs;
  slowMs += passedMs / stretch;
  return slowMs;
};
Date.now = () => Math.floor(startDate + performance.now());

const bucketPolicy = {
  limits: [tokenBucket({ capacity: 10, refill: "1/d" })],
  timeout: "1s",
  onStoreFailure: "allow",
};
const warnings = [];
const limiter = createLimiter({
  store,
  policies: {
    bucket: bucketPolicy,
    log: { ...bucketPolicy, limits: [slidingLog({ limit: 10, window: "1d" })] },
    jobs: { ...bucketPolicy, limits: [concurrency({ limit: 2, ttl: "1h" })] },
    local: { ...bucketPolicy, onStoreFailure: "local" },
  },
  telemetry: {
    onWarning: ({ message }) => warnings.push(message),
    onCircuitChange: ({ reason }) => warnings.push(reason),
  },
});

/** What a test can call: the limiter's methods, and a few more. */
const calls = {
  ...limiter,
  /** Returns the warnings since the last call. */
  warnings: () => warnings.splice(0),
  stretchTimers(times) {
    stretch = times;
  },
  addHybrid: () => limiter.setPolicy("hybrid", { ...bucketPolicy, coordination: "hybrid" }),
  redisStore,
  /** Checks many keys at once, and returns the different sources of the decisions. */
  async burst(count) {
    const check = (_, key) => limiter.check({ policy: "bucket", key: `${key}` });
    const decisions = await Promise.all(Array.from({ length: count }, check));
    return [...new Set(decisions.map(({ source }) => source))];
  },
  /** Responds while checks are in flight, as if the caller had left. */
  abandon(count) {
    for (let key = 0; key < count; key += 1) limiter.check({ policy: "bucket", key: `${key}` });
    limiter.ping().catch(() => {});
  },
};

async function handle(request) {
  try {
    const [name, ...args] = JSON.parse(new URL(request.url).searchParams.get("call"));
    return Response.json({ result: await calls[name](...args) });
  } catch (error) {
    return Response.json({ error: error.message });
  }
}

// Node needs a server of its own. The port is its first argument.
if (navigator.userAgent.startsWith("Node.js")) {
  const { createServer } = process.getBuiltinModule("http");
  createServer(async ({ url }, response) => {
    response.end(await (await handle({ url: `http://127.0.0.1${url}` })).text());
  }).listen(process.argv[2], "127.0.0.1");
}

// biome-ignore lint/style/noDefaultExport: Bun and workerd call the default export.
export default { hostname: "127.0.0.1", fetch: handle };
