// The standard health service of gRPC. Check returns the status of a service once, and Watch streams each change. The
// empty name stands for the whole server.

import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import {
  Client,
  credentials,
  loadPackageDefinition,
  type ServiceClientConstructor,
  status,
} from "@grpc/grpc-js";
import { loadSync } from "@grpc/proto-loader";
import { type TestContext, test } from "vitest";
import {
  createManualStore,
  createManualTimers,
  startTestService,
  until,
} from "../../service-support.ts";

const PROTO = new URL("../../../proto/grpc/health/v1/health.proto", import.meta.url);
const definition = loadSync(fileURLToPath(PROTO), { enums: String, defaults: true });

interface HealthClient {
  check(service: string): Promise<string>;
  /** Statuses as they come, and at the end the code that the stream ended with. */
  watch(service: string): (string | number)[];
}

function connect(context: TestContext, port: number): HealthClient {
  // biome-ignore lint/suspicious/noExplicitAny: grpc-js types loaded packages by hand
  const loaded = loadPackageDefinition(definition) as any;
  const Health: ServiceClientConstructor = loaded.grpc.health.v1.Health;
  const client = new Health(`127.0.0.1:${port}`, credentials.createInsecure());
  context.onTestFinished(() => client.close());

  return {
    check(service) {
      return new Promise((resolve, reject) => {
        client.check!({ service }, (error: Error | null, answer: { status: string }) => {
          if (error === null) resolve(answer.status);
          else reject(error);
        });
      });
    },
    watch(service) {
      const updates: (string | number)[] = [];
      const stream = client.watch!({ service });
      stream.on("data", (answer: { status: string }) => updates.push(answer.status));
      stream.on("error", (error: { code: number }) => updates.push(error.code));
      return updates;
    },
  };
}

/** Calls a method with bytes that are no message. Resolves to the code of its error. */
function sendGarbage(client: Client, method: string): Promise<number | undefined> {
  const path = `/grpc.health.v1.Health/${method}`;
  const garbage = Buffer.from([0xff, 0xff, 0xff]);
  const passThrough = (bytes: Buffer) => bytes;

  return new Promise((resolve) => {
    if (method === "Watch") {
      const stream = client.makeServerStreamRequest(path, passThrough, passThrough, garbage);
      stream.on("data", () => undefined);
      stream.on("error", (error) => resolve((error as { code?: number }).code));
    } else {
      client.makeUnaryRequest(path, passThrough, passThrough, garbage, (error) =>
        resolve(error?.code),
      );
    }
  });
}

test("health knows the server and the rate limiter, and no other name", async (context) => {
  const { service } = await startTestService(context);
  const health = connect(context, service.addresses.grpc.port);

  assert.equal(await health.check(""), "SERVING");
  assert.equal(await health.check("tidegate.v1.RateLimiter"), "SERVING");
  await assert.rejects(health.check("tidegate.v1.Nope"), { code: status.NOT_FOUND });
});

test("health is SERVING during a store outage, but not during start and stop", async (context) => {
  const store = createManualStore();
  const timers = createManualTimers();
  // Each ping of the store hangs until the test fails it. The service is starting until its first ping ends.
  let failPing: (error: Error) => void = () => undefined;
  store.pingAnswer = () => {
    return new Promise((_, reject) => {
      failPing = reject;
    });
  };
  const { service } = await startTestService(context, {}, { store, timers });
  const health = connect(context, service.addresses.grpc.port);

  const updates = health.watch("tidegate.v1.RateLimiter");
  await until(() => updates.length === 1);
  assert.equal(await health.check(""), "NOT_SERVING");

  failPing(new Error("down"));
  await until(() => updates.length === 2);

  // The next ping fails too.
  timers.advance(1_000);
  failPing(new Error("still down"));
  assert.equal(await health.check(""), "SERVING");

  const drained = service.drain();
  // The watch gets its last status, and then ends with an error.
  await until(() => updates.length === 4);
  await drained;
  assert.deepEqual(updates, ["NOT_SERVING", "SERVING", "NOT_SERVING", status.UNAVAILABLE]);
});

test("an unreadable message is a client error and is not logged", async (context) => {
  const { service, log } = await startTestService(context);
  const client = new Client(
    `127.0.0.1:${service.addresses.grpc.port}`,
    credentials.createInsecure(),
  );
  context.onTestFinished(() => client.close());
  const linesBefore = log.lines.length;

  for (const method of ["Check", "List", "Watch"]) {
    assert.equal(await sendGarbage(client, method), status.INVALID_ARGUMENT, method);
  }

  assert.equal(log.lines.length, linesBefore);
});
