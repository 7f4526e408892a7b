// With `local`, only the node that granted a permit has it.

import assert from "node:assert/strict";
import { createServer, request } from "node:http";
import { concurrency } from "tidegate";
import { test } from "vitest";
import { listen } from "../../tidegate/test/middleware/adapter.ts";
import { connect, serve } from "./support.ts";

const policies = {
  load: { limits: [concurrency({ limit: 8, ttl: "10m" })] },
};
const job = { policy: "load", key: "backend" };

test("extends and settles at the endpoint that granted the permit", async (t) => {
  const first = await serve(t, { policies });
  const second = await serve(t, { policies });
  let isFirstOverloaded = false;
  const proxy = await listen(
    createServer((req, res) => {
      if (isFirstOverloaded) {
        res.writeHead(503).end('{"type":"urn:problem-type:tidegate:overloaded"}');
        return;
      }
      const { method, headers } = req;
      req.pipe(request(first.url + req.url, { method, headers }, (answer) => answer.pipe(res)));
    }),
  );
  t.onTestFinished(proxy.close);
  const client = connect(t, { url: [proxy.url, second.url] });
  await client.ping();

  // The second endpoint grants the permit.
  isFirstOverloaded = true;
  const held = await client.reserve(job);
  isFirstOverloaded = false;

  assert.equal((await client.peek(job)).remaining, 8, "the first endpoint answers again");
  assert.equal(await client.extend(held), true);
  assert.equal((await client.settle(held)).settled, true);
  assert.equal((await connect(t, { url: second.url }).peek(job)).remaining, 8);
});

test("an extension and a release go before the checks that queue", async (t) => {
  const { url } = await serve(t, { policies });
  const sent: string[] = [];
  const client = connect(t, {
    url,
    fetch(to, init) {
      for (const { method } of JSON.parse(String(init.body)).calls) sent.push(method);
      return fetch(to, init);
    },
  });
  const held = await client.reserve(job);
  const peek = (key: number) => client.peek({ ...job, key: `${key}` });

  // More calls than the client has in flight at once, so that most of them queue.
  const earlier = Array.from({ length: 2_500 }, (_, key) => peek(key));
  const changes = [client.extend(held), client.settle(held)];
  await new Promise(setImmediate);
  await Promise.all([...earlier, ...changes, peek(-1)]);

  assert.equal(sent.at(-1), "peek");
});
