// Serves the calls of a limiter, in Node, Bun and workerd. The test puts the code that creates `store` before it.

import { concurrency, createLimiter, slidingLog, tokenBucket } from "tidegate";

// Timers last 30 times as long, so that a busy machine causes no timeout; except while a test wants that.
let factor = 30;
const { setTimeout } = globalThis;
globalThis.setTimeout = (work, ms = 0) => setTimeout(work, ms < 100 ? ms : factor * ms);

// The clocks slow down with them: the store reads the time before it repeats a call.
const realNow = performance.now.bind(performance);
const startDate = Date.now() - realNow();
let [realMs, slowMs] = [realNow(), realNow()];
performance.now = () => {
  const passedMs = realNow() - realMs;
  realMs += passedMs;
  slowMs += passedMs / factor;
  return slowMs;
};
Date.now = () => Math.floor(startDate + performance.now());

const bucket = { limits: [tokenBucket({ capacity: 10, refill: "1/d" })], timeout: "1s" };
const warnings = [];
const limiter = createLimiter({
  store,
  policies: {
    bucket,
    log: { ...bucket, limits: [slidingLog({ limit: 10, window: "1d" })] },
    jobs: { ...bucket, limits: [concurrency({ limit: 2, ttl: "1h" })] },
    local: { ...bucket, onStoreFailure: "local" },
  },
  telemetry: {
    onWarning: ({ message }) => warnings.push(message),
    onCircuitChange: ({ reason }) => warnings.push(reason),
  },
});

const calls = {
  ...limiter,
  warnings: () => warnings.splice(0),
  stretchTimers(times) {
    factor = times;
  },
  addHybrid: () => limiter.setPolicy("hybrid", { ...bucket, coordination: "hybrid" }),
  redisStore,
  /** Responds while checks are in flight, as if the caller had left. */
  abandon(count) {
    for (let key = 0; key < count; key += 1) limiter.check({ policy: "bucket", key: `${key}` });
    limiter.ping().catch(() => {});
  },
};

async function fetch(request) {
  try {
    const [name, ...args] = JSON.parse(new URL(request.url).searchParams.get("call"));
    return Response.json({ result: await calls[name](...args) });
  } catch (error) {
    return Response.json({ error: error.message });
  }
}

if (navigator.userAgent.startsWith("Node.js")) {
  const { createServer } = process.getBuiltinModule("http");
  createServer(async ({ url }, response) => {
    response.end(await (await fetch({ url: `http://127.0.0.1${url}` })).text());
  }).listen(process.argv[2], "127.0.0.1");
}

// biome-ignore lint/style/noDefaultExport: Bun and workerd call the default export.
export default { hostname: "127.0.0.1", fetch };
