// An application under a real tracer, OpenTelemetry or Sentry. Tidegate sends the checks of concurrent requests
// together, so its commands must not appear in the trace of any one request, and each request must continue in its own
// trace. This program makes checks with each kind of store and client, and prints counts of both faults as JSON.

import { createRequire } from "node:module";
import { setTimeout as sleep } from "node:timers/promises";

const {
  folder,
  tracer: tracerName,
  redisUrl,
  postgresUrl,
  serviceUrl,
} = JSON.parse(process.argv[2]);
const require = createRequire(`${folder}/package.json`);
/** The trace of each span that has started. */
const spanTraceIds = [];

// Each tracer gives `inRequest`, which runs work in a new trace, and `traceId`, which returns the current one.
function startOpenTelemetry() {
  const api = require("@opentelemetry/api");
  const { NodeSDK } = require("@opentelemetry/sdk-node");
  const { getNodeAutoInstrumentations } = require("@opentelemetry/auto-instrumentations-node");
  const onStart = (span) => spanTraceIds.push(span.spanContext().traceId);
  const spanProcessors = [{ onStart, onEnd() {} }];
  new NodeSDK({
    spanProcessors,
    autoDetectResources: false,
    instrumentations: getNodeAutoInstrumentations(),
  }).start();
  return {
    inRequest: (work) =>
      api.trace.getTracer("test").startActiveSpan("request", { root: true }, work),
    traceId: () => api.trace.getActiveSpan()?.spanContext().traceId,
  };
}

function startSentry() {
  const Sentry = require("@sentry/node");
  const transport = () => ({ send: async () => ({}), flush: async () => true });
  const client = Sentry.init({ dsn: "http://key@127.0.0.1:1/1", tracesSampleRate: 1, transport });
  client.on("spanStart", (span) => spanTraceIds.push(span.spanContext().traceId));
  return {
    inRequest: (work) => Sentry.startNewTrace(() => Sentry.startSpan({ name: "request" }, work)),
    traceId: () => Sentry.getActiveSpan()?.spanContext().traceId,
  };
}

const { inRequest, traceId } = tracerName === "Sentry" ? startSentry() : startOpenTelemetry();
// OpenTelemetry patches a module only when something requires it.
require("node:http");
const Redis = require("ioredis");
const client = new Redis(redisUrl);

const requestTraceIds = [];
/** For each callback and each await: whether it ran in the trace of its own request. */
const contextsKept = [];
const telemetry = { onDecision: ({ key }) => contextsKept.push(key === traceId()), onWarning() {} };

// The limiters are created inside a request, as in a framework that loads its routes lazily.
const limiters = await inRequest(async () => {
  requestTraceIds.push(traceId());
  const { createLimiter, tokenBucket } = await import("tidegate");
  const { redisStore } = await import("tidegate/redis");
  const { postgresStore } = await import("tidegate/postgres");
  const { createClient } = await import("tidegate-client");
  const policies = {
    api: { limits: [tokenBucket({ capacity: 100, refill: "10/s" })], timeout: "1s" },
  };
  return [
    { store: redisStore({ client }) },
    { store: redisStore({ client }), coordination: "hybrid" },
    { store: redisStore({ url: redisUrl }) },
    { store: redisStore({ send: (name, args) => client.call(name, ...args) }) },
    { store: postgresStore({ url: postgresUrl }) },
  ]
    .map((options) => createLimiter({ ...options, policies, telemetry }))
    .concat(
      createClient({ url: serviceUrl, telemetry }),
      createClient({ url: serviceUrl, telemetry, fetch }),
    );
});

/** Handles a request. Its key is its trace id, so that a callback can tell whether it runs in the right trace. */
async function handle(limiter) {
  const request = { policy: "api", key: traceId() };
  requestTraceIds.push(request.key);
  for (let count = 0; count < 6; count += 1) await limiter.check(request);
  await limiter.schedule(request, () => contextsKept.push(request.key === traceId()));
  contextsKept.push(request.key === traceId());
}

// First with a healthy Redis, then with one that is full.
for (const maxMemory of [0, 1]) {
  await client.config("SET", "maxmemory", maxMemory);
  for (const limiter of limiters) {
    await Promise.all(Array.from({ length: 10 }, () => inRequest(() => handle(limiter))));
  }
}
// Meanwhile, the circuits probe the full Redis.
await sleep(1_500);
await client.config("SET", "maxmemory", 0);

// A control: the tracer must see a command of the application itself, as a span beside that of the request.
const controlTraceId = await inRequest(() => client.get("own").then(traceId));
const tracesRedis = spanTraceIds.filter((id) => id === controlTraceId).length > 1;

// Each request has one span of its own. Any further one comes from Tidegate.
const spansInRequests = spanTraceIds.filter((id) => requestTraceIds.includes(id)).length;
const sharedSpans = spansInRequests - requestTraceIds.length;
const lostContexts = contextsKept.filter((isKept) => !isKept).length;

console.log(JSON.stringify({ tracesRedis, sharedSpans, lostContexts }));
process.exit();
