// Checks for ten concurrent requests under a real tracer, and prints what their traces contain.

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
const spanTraceIds = [];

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
const client = new (require("ioredis"))(redisUrl);
const requestTraceIds = [];
/** For each callback and each await: whether it ran in the trace of its own request. */
const contextsKept = [];
const telemetry = { onDecision: ({ key }) => contextsKept.push(key === traceId()), onWarning() {} };

// As in a framework that loads its routes lazily.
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

const own = await inRequest(() => client.get("own").then(traceId));
console.log(
  JSON.stringify({
    tracesRedis: spanTraceIds.filter((id) => id === own).length > 1,
    sharedSpans:
      spanTraceIds.filter((id) => requestTraceIds.includes(id)).length - requestTraceIds.length,
    lostContexts: contextsKept.filter((isKept) => !isKept).length,
  }),
);
process.exit();
