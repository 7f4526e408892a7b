// The clients of a load test against real services, and against listeners that are none.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, type Socket } from "node:net";
import { type TestContext, test } from "node:test";
import { eventually } from "../../../../../test/support/eventually.ts";
import { systemTimers, type Timers } from "../../../src/base/timers.ts";
import { createGrpcClient } from "../../../src/cli/load/grpc-client.ts";
import { createHttpClient } from "../../../src/cli/load/http-client.ts";
import type { LoadClient } from "../../../src/cli/load/load-client.ts";
import { createManualTimers, startTestService } from "../../service-support.ts";

const PROTOCOLS = {
  grpc: (port: number, timers: Timers) => createGrpcClient(`grpc://127.0.0.1:${port}`, timers),
  http: (port: number, timers: Timers) => createHttpClient(`http://127.0.0.1:${port}`, timers),
} as const;

function open(
  t: TestContext,
  protocol: keyof typeof PROTOCOLS,
  port: number,
  timers = systemTimers,
): LoadClient {
  const client = PROTOCOLS[protocol](port, timers);
  t.after(() => client.close());
  return client;
}

async function listen(t: TestContext, answer: (socket: Socket) => void): Promise<number> {
  const server = createServer((socket) => {
    t.after(() => socket.destroy());
    socket.on("error", () => undefined);
    answer(socket);
  });
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  t.after(() => server.close());
  return (server.address() as { port: number }).port;
}

for (const protocol of ["grpc", "http"] as const) {
  test(`${protocol}: policy, key and cost arrive, and the decision comes back`, async (t) => {
    const { service, grpc } = await startTestService(t);
    const client = open(t, protocol, service.addresses[protocol].port);
    const key = "a key that is not ASCII: 鍵";
    assert.equal(await client.check({ policy: "api", key, cost: 98 }), true);
    assert.equal(await client.check({ policy: "api", key }), true);
    assert.equal(await client.check({ policy: "api", key, cost: 2 }), false);
    const status = await grpc.call("GetStatus", { policy: "api", key });
    assert.equal(status.remaining, 1);
  });

  test(`${protocol}: a refusal rejects with the words of the service`, async (t) => {
    const { service } = await startTestService(t);
    const client = open(t, protocol, service.addresses[protocol].port);
    await assert.rejects(client.check({ policy: "nope", key: "a" }), /unknown policy "nope"/);
    await assert.rejects(client.check({ key: "a" }), /policy/);
  });

  test(`${protocol}: connects again when the service is back`, async (t) => {
    const { service } = await startTestService(t);
    const { port } = service.addresses[protocol];
    const client = open(t, protocol, port);
    const request = { policy: "api", key: "a" };
    assert.equal(await client.check(request), true);
    await service.drain();
    await assert.rejects(client.check(request));
    await startTestService(t, { ports: { http: 0, grpc: 0, admin: 0, [protocol]: port } });
    assert.equal(await eventually(() => client.check(request)), true);
  });

  test(`${protocol}: gives up a request that is not answered`, async (t) => {
    let received = 0;
    const port = await listen(t, (socket) => {
      socket.on("data", () => {
        received += 1;
      });
    });
    const timers = createManualTimers();
    const call = open(t, protocol, port, timers).check({ policy: "api", key: "a" });
    const rejected = assert.rejects(call, /^Error: no answer within 10 s$/);
    await eventually(() => assert.ok(received > 0));
    timers.advance(10_000);
    await rejected;
  });

  test(`${protocol}: a connection that ends without an answer rejects`, async (t) => {
    const port = await listen(t, (socket) => socket.end());
    await assert.rejects(open(t, protocol, port).check({ policy: "api", key: "a" }));
  });
}
