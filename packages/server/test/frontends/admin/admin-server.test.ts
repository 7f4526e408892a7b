// The admin port serves Prometheus metrics at /metrics, and the probes /healthz and /readyz. The tests send requests to
// a real service, and then scrape that port. By default, its policy "login" allows 2 requests for a key, and "api" is a
// token bucket of 100. Neither refills during a test.

import assert from "node:assert/strict";
import { fixedWindow } from "tidegate";
import { InMemory } from "tidegate/internal";
import { test } from "vitest";
import {
  createHttpClient,
  createManualStore,
  startTestService,
  until,
} from "../../service-support.ts";
import { readSeries } from "../../telemetry/read-series.ts";

/** The values after the requests of the first test. */
const EXPECTED_SERIES = {
  // Decisions. A hit is a denial, and the active clients are the keys a, b and c.
  'rate_limiter_request_total{policy="login",allowed="true",source="local"}': 3,
  'rate_limiter_request_total{policy="login",allowed="false",source="local"}': 1,
  'rate_limiter_request_total{policy="api",allowed="true",source="local"}': 2,
  'rate_limiter_request_total{policy="api",allowed="false",source="local"}': 1,
  'rate_limiter_hits_total{policy="login"}': 1,
  'rate_limiter_hits_total{policy="api"}': 1,
  rate_limiter_active_clients: 3,

  // Calls. The five checks over HTTP include that of the unknown policy.
  'rate_limiter_request_duration_seconds_count{transport="http",method="check"}': 5,
  'rate_limiter_request_duration_seconds_count{transport="http",method="check-each"}': 0,
  'rate_limiter_request_duration_seconds_count{transport="http",method="status"}': 1,
  'rate_limiter_request_duration_seconds_count{transport="grpc",method="CheckLimit"}': 1,
  'rate_limiter_request_duration_seconds_count{transport="grpc",method="CheckLimits"}': 1,
  'rate_limiter_request_duration_seconds_count{transport="grpc",method="GetStatus"}': 1,
  'rate_limiter_request_duration_seconds_bucket{transport="grpc",method="CheckLimit",le="+Inf"}': 1,

  // The units left after each decision: 3, 1 and 1 for "api". A bucket counts the values up to `le`.
  'rate_limiter_token_bucket_size_bucket{policy="api",le="0"}': 0,
  'rate_limiter_token_bucket_size_bucket{policy="api",le="1"}': 2,
  'rate_limiter_token_bucket_size_bucket{policy="api",le="2"}': 2,
  'rate_limiter_token_bucket_size_bucket{policy="api",le="5"}': 3,
  'rate_limiter_token_bucket_size_bucket{policy="api",le="+Inf"}': 3,
  'rate_limiter_token_bucket_size_sum{policy="api"}': 5,
  'rate_limiter_token_bucket_size_count{policy="api"}': 3,
  'rate_limiter_token_bucket_size_count{policy="login"}': 4,

  // The store has room for all keys.
  'rate_limiter_memory_evictions_total{policy="api"}': 0,
  'rate_limiter_memory_overflow_total{policy="api"}': 0,
};

test("metrics count every request exactly once", async (context) => {
  const { service, http, grpc } = await startTestService(context);
  const admin = createHttpClient(service.addresses.admin.port);

  // "login" denies the third request of "a".
  for (const key of ["a", "a", "a", "b"]) {
    await http("POST", "/v1/check", { policy: "login", key });
  }

  // "api" has 3 units left, then 1, and denies the last request with 1 left.
  await grpc.call("CheckLimit", { policy: "api", key: "c", cost: 97 });
  await grpc.call("CheckLimits", {
    requests: [
      { policy: "api", key: "c", cost: 2 },
      { policy: "api", key: "c", cost: 2 },
    ],
  });

  // These three are timed, but are no decisions.
  await grpc.call("GetStatus", { policy: "api", key: "d" });
  await http("GET", "/v1/status?policy=api&key=d");
  await http("POST", "/v1/check", { policy: "nope", key: "e" });

  const answer = await admin("GET", "/metrics");
  assert.equal(answer.status, 200);
  assert.equal(answer.headers["content-type"], "text/plain; version=0.0.4; charset=utf-8");
  const series = readSeries(answer.text);
  for (const [name, value] of Object.entries(EXPECTED_SERIES)) {
    assert.equal(series.get(name), value, name);
  }
  assert.ok(series.get("process_cpu_seconds_total")! > 0);

  // Neither keys nor unknown policies become labels, because callers could invent any number of them.
  assert.ok(!answer.text.includes("key="));
  assert.ok(!answer.text.includes("nope"));
});

test("a second scrape does not count anything twice", async (context) => {
  const { service, http } = await startTestService(context);
  const admin = createHttpClient(service.addresses.admin.port);
  const series = 'rate_limiter_request_total{policy="api",allowed="true",source="local"}';

  for (const count of [1, 2]) {
    await http("POST", "/v1/check", { policy: "api", key: "a" });
    assert.equal(readSeries((await admin("GET", "/metrics")).text).get(series), count);
  }
});

test("metrics are sent in the text format, and compressed if the caller accepts that", async (context) => {
  const { service } = await startTestService(context);
  const admin = createHttpClient(service.addresses.admin.port);
  const accept = "application/openmetrics-text;version=1.0.0;q=0.7,text/plain;version=0.0.4;q=0.4";

  const plain = await admin("GET", "/metrics", undefined, { headers: { accept } });
  assert.equal(plain.headers["content-type"], "text/plain; version=0.0.4; charset=utf-8");
  assert.match(plain.text, /^# TYPE rate_limiter_hits_total counter$/m);
  assert.match(plain.text, /^# TYPE rate_limiter_active_clients gauge$/m);
  assert.ok(!plain.text.includes("# EOF"));

  const encodings = [
    { encoding: "gzip", expected: "gzip" },
    { encoding: "deflate, gzip;q=0.5", expected: "gzip" },
    { encoding: "gzip;q=0", expected: undefined },
    { encoding: "br", expected: undefined },
  ] as const;
  for (const { encoding, expected } of encodings) {
    const headers = { "accept-encoding": encoding };
    const answer = await admin("GET", "/metrics", undefined, { headers });
    assert.equal(answer.headers["content-encoding"], expected, encoding);
  }

  // fetch() asks for gzip, and unpacks the body.
  const response = await fetch(`http://127.0.0.1:${service.addresses.admin.port}/metrics`);
  assert.equal(response.headers.get("content-encoding"), "gzip");
  assert.match(await response.text(), /^rate_limiter_build_info\{version="\d/m);
});

test("evictions from the memory store are counted", async (context) => {
  // The store is so small that the third key of each policy finds no room.
  const store = new InMemory({ maxBytes: 300 });
  const policies = {
    roomy: { limits: [fixedWindow({ limit: 10, window: "36500d" })] },
    tight: { limits: [fixedWindow({ limit: 1, window: "36500d" })] },
  };
  const { service, http } = await startTestService(context, { policies }, { store });
  const admin = createHttpClient(service.addresses.admin.port);
  const check = (policy: string, key: string) => http("POST", "/v1/check", { policy, key });

  for (const key of ["a", "b", "c"]) await check("roomy", key);
  // Keys that have been denied are being limited, so none of them makes room for the third.
  for (const key of ["a", "a", "b", "b", "c"]) await check("tight", key);

  const series = readSeries((await admin("GET", "/metrics")).text);
  const countsOf = (metric: string) => ({
    roomy: series.get(`rate_limiter_memory_${metric}_total{policy="roomy"}`),
    tight: series.get(`rate_limiter_memory_${metric}_total{policy="tight"}`),
  });
  assert.deepEqual(countsOf("evictions"), { roomy: 1, tight: 0 });
  assert.deepEqual(countsOf("overflow"), { roomy: 0, tight: 1 });
});

test("the admin port serves metrics and probes only", async (context) => {
  const store = createManualStore();
  const { service, log } = await startTestService(context, {}, { store });
  await until(() => log.lines.some(({ message }) => message === "the store is available"));
  const admin = createHttpClient(service.addresses.admin.port);

  const alive = await admin("GET", "/healthz");
  assert.equal(alive.status, 200);
  assert.deepEqual(alive.json, { alive: true });

  const ready = await admin("GET", "/readyz");
  const { circuits, ...body } = ready.json as { circuits: { node: string; state: string }[] };
  assert.equal(ready.status, 200);
  assert.deepEqual(body, { ready: true, store: "reachable", draining: false });
  assert.deepEqual(
    circuits.map(({ node, state }) => ({ node, state })),
    [{ node: "", state: "closed" }],
  );

  const head = await admin("HEAD", "/metrics");
  assert.equal(head.status, 200);
  assert.equal(head.text, "");
  assert.equal((await admin("GET", "/v1/status")).status, 404);
  const post = await admin("POST", "/metrics", {});
  assert.equal(post.status, 405);
  assert.equal(post.headers.allow, "GET, HEAD");
});
