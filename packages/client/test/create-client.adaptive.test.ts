// Adaptive limits at the service: priorities, outcomes, permissions, metrics, and the node that granted a permit.

import assert from "node:assert/strict";
import { createServer, request } from "node:http";
import { test } from "node:test";
import { adaptive } from "tidegate";
import { ALL_PERMISSIONS } from "../../server/test/frontend-support.ts";
import { listen } from "../../tidegate/test/middleware/adapter.ts";
import { connect, serve } from "./support.ts";

const policies = {
  load: { limits: [adaptive({ target: "1m" })], onStoreFailure: "local" as const },
};
const normal = { policy: "load", key: "backend" };
const high = { ...normal, priority: "high" } as const;

test("sends the priority, the outcome and the latency, and the metrics show the limits", async (t) => {
  const { url, service } = await serve(t, { policies, ...ALL_PERMISSIONS });
  const client = connect(t, { url });
  await client.schedule(high, () => new Response(null, { status: 503 }));
  await client.settle(await client.reserve(normal), 1, { latencyMs: 120_000 });
  assert.equal((await client.peek(high)).limit, 6);
  const text = await (
    await fetch(`http://127.0.0.1:${service.addresses.admin.port}/metrics`)
  ).text();
  assert.match(text, /^rate_limiter_adaptive_limit\{policy="load",priority="normal"\} 7.875$/m);
  assert.match(text, /^rate_limiter_adaptive_limit\{policy="load",priority="high"\} 6$/m);
});

test("extends and settles at the endpoint that granted the permit", async (t) => {
  const [first, second] = [await serve(t, { policies }), await serve(t, { policies })];
  let rejects = false;
  const proxy = await listen(
    createServer((req, res) => {
      if (rejects)
        return void res.writeHead(503).end('{"type":"urn:problem-type:tidegate:overloaded"}');
      const { method, headers } = req;
      req.pipe(request(first.url + req.url, { method, headers }, (answer) => answer.pipe(res)));
    }),
  );
  t.after(proxy.close);
  const client = connect(t, { url: [proxy.url, second.url] });
  await client.ping();
  rejects = true;
  const held = await client.reserve(normal);
  rejects = false;
  assert.equal((await client.peek(normal)).remaining, 8, "the first endpoint answers again");
  assert.equal(await client.extend(held), true);
  assert.equal((await client.settle(held, 1, { outcome: "overload" })).settled, true);
  assert.equal((await connect(t, { url: second.url }).peek(normal)).limit, 6);
});

test("without the service, the fallback adapts and says so", async (t) => {
  const client = connect(t, { url: "http://127.0.0.1:1", initialPolicies: policies });
  await client.schedule(normal, () => new Response(null, { status: 503 }));
  const { limit, source } = await client.peek(normal);
  assert.deepEqual([limit, source], [6, "fallback"]);
});
