// The life of a service: its start, its readiness, and its drain. A drain is the orderly stop: /readyz fails at once,
// the ports close after `drain.delay`, and calls in flight get `drain.timeout` to finish. To keep a call in flight, a
// test uses a manual store, where each call waits in `store.waiting` until the test allows it.

import assert from "node:assert/strict";
import { Agent } from "node:http";
import { connect, createServer } from "node:net";
import { status } from "@grpc/grpc-js";
import { TidegateError, tokenBucket } from "tidegate";
import { test } from "vitest";
import { startService } from "../src/index.ts";
import {
  createHttpClient,
  createLogLines,
  createManualStore,
  createManualTimers,
  PATIENT_POLICIES,
  startTestService,
  TEST_CONFIGURATION,
  until,
} from "./service-support.ts";

const messages = (log: ReturnType<typeof createLogLines>) =>
  log.lines.map(({ message }) => message);

const PING_EVERY_MS = 1_000;
const PING_TIMEOUT_MS = 1_000;

/** Sends the head of a request at once and its body on command, so that it stays in flight. */
function slowRequest(port: number, body: object) {
  const text = JSON.stringify(body);
  let answer = "";
  const socket = connect(port, "127.0.0.1");
  const connected = new Promise<void>((resolve) => {
    socket.on("connect", () => {
      socket.write(
        "POST /v1/check HTTP/1.1\r\nHost: a\r\nContent-Type: application/json\r\n" +
          `Content-Length: ${text.length}\r\nExpect: 100-continue\r\n\r\n`,
      );
    });
    // The server has read the head when it asks for the body.
    socket.once("data", () => resolve());
  });
  connected.then(() => {
    socket.on("data", (chunk) => {
      answer += chunk;
    });
  });
  const closed = new Promise<string>((resolve, reject) => {
    socket.on("error", reject);
    socket.on("close", () => resolve(answer));
  });
  return {
    connected,
    finish: () => socket.write(text),
    leave: () => socket.destroy(),
    answer: closed,
  };
}

test("start and stop write one log line each, requests none", async (context) => {
  const { service, http, log } = await startTestService(context);
  assert.equal(await service.ready(), true);

  for (let times = 0; times < 5; times += 1) {
    await http("POST", "/v1/check", { policy: "login", key: "a" });
    await http("POST", "/v1/check", { policy: "nope", key: "a" });
  }
  await service.drain();

  assert.deepEqual(messages(log), ["the store is available", "started", "draining", "stopped"]);
  assert.deepEqual(log.lines[1]!.fields, {
    addresses: service.addresses,
    policies: ["api", "login"],
  });
});

/** State of the store's circuit as reported at the start, before any change. */
const CIRCUITS = [{ node: "", state: "closed", since: "2027-01-31T12:00:00.000Z" }];

test("the service starts and is ready without its store, and reports the outage", async (context) => {
  const store = createManualStore();
  const timers = createManualTimers();
  store.pingAnswer = async () => {
    throw new TidegateError("STORE_UNAVAILABLE", "refused");
  };
  const { service, http, log } = await startTestService(context, {}, { store, timers });

  assert.equal(await service.ready(), true);
  assert.equal(await service.storeAnswers(), false);
  const down = await http("GET", "/readyz");
  assert.equal(down.status, 200);
  const body = { ready: true, draining: false, circuits: CIRCUITS };
  assert.deepEqual(down.json, { ...body, store: "unavailable", reason: "refused" });
  assert.equal((await http("GET", "/healthz")).status, 200);

  store.pingAnswer = undefined;
  timers.advance(PING_EVERY_MS);
  await until(() => messages(log).includes("the store is available"));
  const back = await http("GET", "/readyz");
  assert.equal(back.status, 200);
  assert.deepEqual(back.json, { ...body, store: "reachable" });

  for (let second = 0; second < 5; second += 1) {
    timers.advance(PING_EVERY_MS);
    assert.equal(await service.storeAnswers(), true);
  }
  assert.deepEqual(messages(log), [
    "the store is unavailable",
    "started",
    "the store is available",
  ]);
});

test("the service is starting until the first ping ends, and /readyz does not wait", async (context) => {
  const store = createManualStore();
  const timers = createManualTimers();
  store.pingAnswer = () => new Promise(() => undefined);
  const { http, service } = await startTestService(context, {}, { store, timers });

  const starting = await http("GET", "/readyz");
  assert.equal(starting.status, 503);
  const body = { draining: false, circuits: CIRCUITS };
  const reason = "no answer within the timeout of 1000 ms";
  assert.deepEqual(starting.json, { ...body, ready: false, store: "unknown" });

  const ready = service.ready();
  timers.advance(PING_TIMEOUT_MS + 1);
  assert.equal(await ready, true);
  const hanging = await http("GET", "/readyz");
  assert.equal(hanging.status, 200);
  assert.deepEqual(hanging.json, { ...body, ready: true, store: "unavailable", reason });
});

test("a drain finishes the calls in flight and accepts no new ones", async (context) => {
  const store = createManualStore();
  const { service, http, grpc, log } = await startTestService(
    context,
    { policies: PATIENT_POLICIES },
    { store },
  );
  const admin = createHttpClient(service.addresses.admin.port);
  const agent = new Agent({ keepAlive: true });
  context.onTestFinished(() => agent.destroy());
  const request = { policy: "api", key: "over http" };
  const overHttp = http("POST", "/v1/check", request, { agent });
  const overGrpc = grpc.call("CheckLimit", { policy: "api", key: "over grpc" });
  await until(() => store.waiting.length === 2);

  // While the two calls wait, only the admin port still answers.
  let drained = false;
  const drain = service.drain().then(() => {
    drained = true;
  });
  assert.equal(await service.ready(), false);
  const readiness = await admin("GET", "/readyz");
  assert.equal(readiness.status, 503);
  assert.partialDeepStrictEqual(readiness.json, {
    ready: false,
    store: "reachable",
    draining: true,
  });
  await assert.rejects(http("GET", "/healthz"), { code: "ECONNREFUSED" });
  await assert.rejects(grpc.call("CheckLimit", request), { code: status.UNAVAILABLE });
  assert.equal(store.waiting.length, 2, "no new call reached the store");
  assert.equal(drained, false);

  // Once they are answered, the drain ends.
  for (const { allow } of store.waiting) allow();
  const answer = await overHttp;
  assert.equal(answer.status, 200);
  assert.equal((answer.json as { key: string }).key, "over http");
  assert.equal(answer.headers.connection, "close");
  assert.equal((await overGrpc).key, "over grpc");

  await drain;
  assert.equal(store.released, 1, "the limiter has let go of the store");
  await assert.rejects(admin("GET", "/healthz"), { code: "ECONNREFUSED" });
  assert.deepEqual(messages(log).slice(-2), ["draining", "stopped"]);
  assert.deepEqual(log.lines.at(-1)!.fields, { clean: true });
});

test("during a drain, a request on an open connection is answered, then the connection closes", async (context) => {
  const store = createManualStore();
  const { service, http } = await startTestService(
    context,
    { policies: PATIENT_POLICIES },
    { store },
  );
  const request = { policy: "api", key: "a" };
  const inFlight = http("POST", "/v1/check", request);
  await until(() => store.waiting.length === 1);
  const slow = slowRequest(service.addresses.http.port, request);
  await slow.connected;

  const drain = service.drain();
  slow.finish();
  await until(() => store.waiting.length === 2);
  for (const { allow } of store.waiting) allow();

  const answer = await slow.answer;
  assert.match(answer, /^HTTP\/1.1 200 /);
  assert.match(answer, /connection: close/i);
  assert.equal((await inFlight).status, 200);
  await drain;
});

test("during drain.delay, the service is not ready but still accepts calls", async (context) => {
  const timers = createManualTimers();
  const settings = { drain: { delay: 5_000, timeout: 10_000 } };
  const { service, http, grpc } = await startTestService(context, settings, { timers });
  await service.ready();

  const drain = service.drain();
  timers.advance(4_999);
  assert.equal((await http("GET", "/readyz")).status, 503);
  assert.equal((await http("POST", "/v1/check", { policy: "api", key: "a" })).status, 200);
  await grpc.call("CheckLimit", { policy: "api", key: "a" });
  grpc.close();

  timers.advance(1);
  await drain;
  await assert.rejects(http("GET", "/healthz"), { code: "ECONNREFUSED" });
});

test("an idle connection does not delay a drain", async (context) => {
  const { service, http, log } = await startTestService(context);
  const agent = new Agent({ keepAlive: true });
  context.onTestFinished(() => agent.destroy());
  await http("GET", "/healthz", undefined, { agent });

  await service.drain();

  assert.deepEqual(log.lines.at(-1)!.fields, { clean: true });
});

test("busy connections see no reset when the service stops", async (context) => {
  const { service, http, log } = await startTestService(context);
  const agent = new Agent({ keepAlive: true, maxSockets: 10 });
  context.onTestFinished(() => agent.destroy());
  const request = { policy: "api", key: "a", cost: 0 };
  const statuses = new Set<number>();
  let answered = 0;
  /** Sends checks until one fails, and returns the code of its error. */
  const checkUntilError = async () => {
    try {
      for (;;) {
        const { status } = await http("POST", "/v1/check", request, { agent });
        statuses.add(status);
        answered += 1;
      }
    } catch (error) {
      return (error as { code?: string }).code;
    }
  };

  const errorCodes = Array.from({ length: 10 }, checkUntilError);
  await until(() => answered > 100);
  await service.drain();

  assert.deepEqual([...new Set(await Promise.all(errorCodes))], ["ECONNREFUSED"]);
  assert.deepEqual([...statuses], [200]);
  assert.deepEqual(log.lines.at(-1)!.fields, { clean: true });
});

test("a drain cuts off the calls after its timeout", async (context) => {
  const store = createManualStore();
  const overrides = { drain: { timeout: 50 }, policies: PATIENT_POLICIES };
  const { service, http, grpc, log } = await startTestService(context, overrides, { store });
  const request = { policy: "api", key: "a" };
  const calls = [http("POST", "/v1/check", request), grpc.call("CheckLimit", request)];
  const outcomes = Promise.allSettled(calls);
  await until(() => store.waiting.length === 2);

  const drain = service.drain();
  assert.deepEqual(
    (await outcomes).map((outcome) => outcome.status),
    ["rejected", "rejected"],
  );

  // The limiter still waits for its calls before it closes the store.
  for (const { allow } of store.waiting) allow();
  await drain;
  assert.deepEqual(messages(log).slice(-3), [
    "draining",
    "calls in flight were cut off, because they did not finish within drain.timeout",
    "stopped",
  ]);
  assert.deepEqual(log.lines.at(-1)!.fields, { clean: false });
  assert.equal(store.released, 1, "the limiter has let go of the store");
});

test("the error names a port in use, and the other ports are closed again", async (context) => {
  const otherProgram = createServer();
  await new Promise<void>((resolve) => otherProgram.listen(0, "127.0.0.1", resolve));
  context.onTestFinished(() => {
    otherProgram.close();
  });
  const { port } = otherProgram.address() as { port: number };

  for (const field of ["http", "grpc", "admin"] as const) {
    const store = createManualStore();
    const ports = { ...TEST_CONFIGURATION.ports, [field]: port };
    const configuration = { ...TEST_CONFIGURATION, ports };
    await assert.rejects(startService(configuration, { store, logger: createLogLines() }), {
      name: "TidegateError",
      code: "INVALID_OPTION",
      field: `ports.${field}`,
      message: RegExp(`^cannot listen on port ${port} of 127.0.0.1 for \\w+: another program`),
    });
    assert.equal(store.released, 1, field);
  }
});

test("the service rejects policies that the limiter rejects", async () => {
  const configuration = {
    ...TEST_CONFIGURATION,
    // "central" needs a shared store, and this configuration has none.
    coordination: "central" as const,
    policies: { api: { limits: [tokenBucket({ capacity: 1, refill: "1/s" })] } },
    log: { level: "silent" as const },
  };

  await assert.rejects(startService(configuration), {
    code: "INVALID_OPTION",
    field: "coordination",
  });
});

test("a client that disconnects within its body causes no error log", async (context) => {
  const { service, http, log } = await startTestService(context);
  const slow = slowRequest(service.addresses.http.port, { policy: "api", key: "a" });
  await slow.connected;

  slow.leave();
  await slow.answer;

  assert.equal((await http("POST", "/v1/check", { policy: "api", key: "a" })).status, 200);
  await service.drain();
  assert.deepEqual(
    log.lines.filter(({ level }) => level === "error"),
    [],
  );
});
