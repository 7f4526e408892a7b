// Tracing: if a call has the header `traceparent` of a sampled trace, the service sends a span for it to an OTLP
// collector. Each test has a fake collector. The policy "api" has 100 units, so a cost of 101 is denied. "hunter2"
// stands for what a caller sends and no span may show.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import { eventually } from "tidegate-test-support/eventually";
import { type TestContext, test } from "vitest";
import type { Configuration } from "../../src/configuration.ts";
import { accepted, load, rejected } from "../config/support.ts";
import { createManualStore, createManualTimers, startTestService } from "../service-support.ts";

const TRACE = "0af7651916cd43dd8448eb211c80319c";
const PARENT = "b7ad6b7169203331";
/** The last field of `traceparent` is 01 if the trace is sampled, and 00 if not. */
const headers = { traceparent: `00-${TRACE}-${PARENT}-01`, tracestate: "shop=1" };
const CHECK = { policy: "api", key: "hunter2" };

// The numbers of OTLP.
const SPAN_KIND_SERVER = 2;
const STATUS_CODE_ERROR = 2;

interface Span {
  readonly attributes: readonly { readonly key: string; readonly value: object }[];
}

/** Starts a service, and a collector that records the bodies that it receives. */
async function start(context: TestContext, settings: Partial<Configuration> = {}, ports = {}) {
  const collector = { status: 200, bodies: [] as string[] };
  const server = createServer(async (request, response) => {
    collector.bodies.push(await text(request));
    response.writeHead(collector.status, { connection: "close" }).end("{}");
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const tracingUrl = `http://127.0.0.1:${(server.address() as AddressInfo).port}/v1/traces`;

  const timers = createManualTimers();
  const started = await startTestService(
    context,
    { tracing: { url: tracingUrl }, ...settings },
    { timers, ...ports },
  );
  context.onTestFinished(() => {
    server.close();
  });

  /** Stops the service, and returns its spans with their attributes as fields. */
  const drainAndReadSpans = async () => {
    started.grpc.close();
    await started.service.drain();
    return collector.bodies
      .flatMap((body): Span[] => JSON.parse(body).resourceSpans[0].scopeSpans[0].spans)
      .map((span) => {
        // OTLP wraps each value in an object that names its type, such as { stringValue: "api" }.
        const pairs = span.attributes.map(({ key, value }) => [key, Object.values(value)[0]]);
        return { ...span, ...Object.fromEntries(pairs) };
      });
  };
  return { ...started, collector, drainAndReadSpans };
}

test("each call is a child of the caller's span, with the decision and without the key", async (context) => {
  const { http, grpc, drainAndReadSpans, collector } = await start(context);

  await http("GET", "/v1/status?policy=api&key=hunter2", undefined, { headers });
  await grpc.call("CheckLimit", { ...CHECK, id: "hunter2", cost: 101 }, headers);
  await grpc.call("CheckLimits", { requests: [CHECK, { ...CHECK, cost: 101 }] }, headers);
  await http("POST", "/v1/check", { ...CHECK, policy: "hunter2" }, { headers });
  await assert.rejects(grpc.call("CheckLimit", { ...CHECK, policy: "hunter2" }, headers));

  const child = {
    traceId: TRACE,
    parentSpanId: PARENT,
    traceState: "shop=1",
    kind: SPAN_KIND_SERVER,
  };
  assert.partialDeepStrictEqual(await drainAndReadSpans(), [
    { ...child, name: "GET /v1/status", "tidegate.policy": "api", "tidegate.source": "local" },
    { ...child, name: "tidegate.v1.RateLimiter/CheckLimit", "tidegate.allowed": false },
    { ...child, "tidegate.batch.size": 2, "tidegate.batch.denied": 1 },
    { ...child, "http.response.status_code": 404 },
    { ...child, "rpc.response.status_code": "NOT_FOUND" },
  ]);
  assert.doesNotMatch(collector.bodies.join(), /hunter2|error\.type/);
});

test("a fault of the service marks the span as an error", async (context) => {
  const { http, grpc, drainAndReadSpans } = await start(
    context,
    {},
    { store: createManualStore() },
  );

  // The manual store throws on every call but a check or a peek.
  await http("POST", "/v1/refund", CHECK, { headers });
  await assert.rejects(grpc.call("Refund", CHECK, headers));

  assert.deepEqual(
    (await drainAndReadSpans()).map(({ status }) => status.code),
    [STATUS_CODE_ERROR, STATUS_CODE_ERROR],
  );
});

test("there is no span without a valid, sampled trace of an accepted caller", async (context) => {
  const { http, grpc, drainAndReadSpans } = await start(context, {
    access: {
      anonymous: { permissions: ["check"] },
      // Without a caller, any token would be ignored.
      callers: { shop: { tokenHash: [`sha256:${"0".repeat(64)}`], permissions: ["check"] } },
    },
  });

  for (const untraced of [
    {},
    { traceparent: "wrong" },
    { traceparent: `00-${TRACE}-${PARENT}-00` },
  ]) {
    assert.equal((await http("POST", "/v1/check", CHECK, { headers: untraced })).status, 200);
    await grpc.call("CheckLimit", CHECK, untraced);
  }
  await assert.rejects(
    grpc.call("CheckLimit", CHECK, { ...headers, authorization: "Bearer wrong" }),
  );

  assert.deepEqual(await drainAndReadSpans(), []);
});

test("a failing collector is logged once, and checks go on", {
  tags: "long",
}, async (context) => {
  const { grpc, collector, log, drainAndReadSpans } = await start(context);

  for (const [index, status] of [404, 404, 200].entries()) {
    collector.status = status;
    await grpc.call("CheckLimit", CHECK, headers);
    await eventually(async () => assert.equal(collector.bodies.length, index + 1));
  }
  await drainAndReadSpans();

  // One warning for the two failures, and one line for the recovery.
  const lines = log.lines.filter(({ message }) => message.includes("tracing.url"));
  assert.deepEqual(
    lines.map(({ level }) => level),
    ["warn", "info"],
  );
});

test("an address without a path gets that of OTLP, and a wrong one is rejected", async () => {
  const read = (url: string) => load(undefined, { TIDEGATE_TRACING_URL: url });
  assert.equal(accepted(await read("http://c:4318")).tracing?.url, "http://c:4318/v1/traces");
  assert.equal(accepted(await read("https://c/own")).tracing?.url, "https://c/own");
  assert.match(rejected(await read("c:4317"))[0]!, /must be the URL of an OTLP\/HTTP collector/);
});
