// A permit is one of the slots of a concurrency limit. If each node counts in its own memory, only the node that
// granted a permit knows it, so the client must extend and release it there. These calls also overtake waiting checks.

import assert from "node:assert/strict";
import { createServer, request } from "node:http";
import { concurrency } from "tidegate";
import { type TestContext, test } from "vitest";
import { listen } from "../../tidegate/test/middleware/adapter.ts";
import { connect, serve } from "./support.ts";

const PERMITS = 8;
const policies = {
  load: { limits: [concurrency({ limit: PERMITS, ttl: "10m" })] },
};
const job = { policy: "load", key: "backend" };

/** Passes requests on to `target`, or turns them away as an overloaded service does. */
async function startProxy(t: TestContext, target: string, isOverloaded: () => boolean) {
  const proxy = await listen(
    createServer((req, res) => {
      if (isOverloaded()) {
        res.writeHead(503).end('{"type":"urn:problem-type:tidegate:overloaded"}');
        return;
      }
      const { method, headers } = req;
      req.pipe(request(target + req.url, { method, headers }, (answer) => answer.pipe(res)));
    }),
  );
  t.onTestFinished(proxy.close);
  return proxy;
}

test("extends and settles at the endpoint that granted the permit", async (t) => {
  const preferred = await serve(t, { policies });
  const standby = await serve(t, { policies });
  let isPreferredOverloaded = false;
  const proxy = await startProxy(t, preferred.url, () => isPreferredOverloaded);
  const client = connect(t, { url: [proxy.url, standby.url] });
  await client.ping();

  // The standby grants the permit.
  isPreferredOverloaded = true;
  const permit = await client.reserve(job);
  isPreferredOverloaded = false;

  assert.equal((await client.peek(job)).remaining, PERMITS, "the preferred endpoint answers again");
  assert.equal(await client.extend(permit), true);
  assert.equal((await client.settle(permit)).settled, true);
  assert.equal((await connect(t, { url: standby.url }).peek(job)).remaining, PERMITS);
});

test("an extension and a release go before the checks that queue", async (t) => {
  const { url } = await serve(t, { policies });
  const sentMethods: string[] = [];
  const client = connect(t, {
    url,
    fetch(to, init) {
      for (const { method } of JSON.parse(String(init.body)).calls) sentMethods.push(method);
      return fetch(to, init);
    },
  });
  const permit = await client.reserve(job);
  const peek = (key: number) => client.peek({ ...job, key: `${key}` });

  // More calls than the client has in flight at once, so that most of them queue.
  const earlierPeeks = Array.from({ length: 2_500 }, (_, key) => peek(key));
  const permitCalls = [client.extend(permit), client.settle(permit)];
  // Let the client send its first batches.
  await new Promise(setImmediate);
  await Promise.all([...earlierPeeks, ...permitCalls, peek(-1)]);

  // The extension and the release were called after 2,500 peeks, but did not leave last.
  assert.equal(sentMethods.at(-1), "peek");
});
