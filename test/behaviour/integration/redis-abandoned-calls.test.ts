// A call is abandoned when it times out without an answer. Its bytes may still wait in the kernel, which would deliver
// them after an outage, even from a closed connection. Only a TCP reset discards them. Dropping packets needs
// privileges, so these tests only observe how the connection ends, at a relay in front of a real Redis.
// Needs its own process: it replaces the timers.

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { type AddressInfo, connect, createServer } from "node:net";
import { eventually } from "tidegate-test-support/eventually";
import { freePort } from "tidegate-test-support/free-port";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { describe, type TestContext, test, vi } from "vitest";
import { connectRedis } from "../../../packages/tidegate/src/internal/redis.ts";
import { systemTimer } from "../../../packages/tidegate/src/runtime/system.ts";
import { createManualClock } from "../../../packages/tidegate/test/support/manual-clock.ts";
import { createManualTimer } from "../../../packages/tidegate/test/support/manual-timer.ts";

const CERTIFICATE = `${import.meta.dirname}/../../fixtures/tls/certificate.pem`;
const KEY = `${import.meta.dirname}/../../fixtures/tls/key.pem`;
const CALL_TIMEOUT_MS = 1_000;
/** Waits without a time limit for an item of a list that stays empty. */
const NEVER_ANSWERED = ["BLPOP", "empty", "0"];

describe("an abandoned call resets its connection", { skip: withoutRedis }, () => {
  for (const scheme of ["redis", "rediss"] as const) {
    test(`${scheme}://, and a new connection follows`, async (t) => {
      const { send, timeOutCall, errorsAtRelay } = await connectThroughRelay(t, scheme);
      await send(["PING"]);

      await timeOutCall();

      await eventually(() => assert.ok(errorsAtRelay.has("ECONNRESET")));
      await eventually(() => send(["PING"]));
    });
  }

  test("also if the call had to wait for that connection, after another timeout", async (t) => {
    const { timer, timeOutCall, errorsAtRelay } = await connectThroughRelay(t, "redis");
    await timeOutCall();

    await timer.advanceMs(CALL_TIMEOUT_MS);

    await eventually(() => assert.ok(errorsAtRelay.has("ECONNRESET")));
  });
});

/** Starts a Redis and a relay to it. Returns before the connection through the relay is ready. */
async function connectThroughRelay(t: TestContext, scheme: "redis" | "rediss") {
  const tlsPort = await freePort();
  const tlsFiles = ["--tls-cert-file", CERTIFICATE, "--tls-key-file", KEY];
  const server = await startRedis({
    args: ["--tls-port", String(tlsPort), ...tlsFiles, "--tls-auth-clients", "no"],
  });
  t.onTestFinished(server.stop);

  const usesTls = scheme === "rediss";
  const { port, errorsAtRelay } = await startRelay(t, usesTls ? tlsPort : server.port);
  const tls = usesTls ? { ca: readFileSync(CERTIFICATE, "utf8") } : undefined;
  const timer = createManualTimer(createManualClock());
  vi.spyOn(systemTimer, "after").mockImplementation(timer.after);
  const connection = connectRedis(`${scheme}://localhost:${port}`, { tls });
  t.onTestFinished(() => connection.close?.());

  // The key, here empty, matters only in a Cluster.
  const send = (command: string[]) => connection.send("", command, CALL_TIMEOUT_MS);

  /** Sends a call that Redis never answers. It must reject at its timeout, and not before. */
  async function timeOutCall(): Promise<void> {
    let error: unknown;
    send(NEVER_ANSWERED).catch((cause) => {
      error = cause;
    });
    await eventually(async () => {
      assert.match(await server.client.info("clients"), /blocked_clients:1\b/);
    });

    await timer.advanceMs(CALL_TIMEOUT_MS - 1);
    assert.equal(error, undefined);
    await timer.advanceMs(1);
    assert.match(String(error), /no answer within 1000 ms/);
  }

  return { timer, send, timeOutCall, errorsAtRelay };
}

/** Passes bytes on to a port, and collects the errors of its clients' sockets. */
async function startRelay(t: TestContext, targetPort: number) {
  const errorsAtRelay = new Set<string | undefined>();
  const relay = createServer((client) => {
    const target = connect(targetPort, "127.0.0.1").on("error", () => client.destroy());
    client.on("error", (error: NodeJS.ErrnoException) => errorsAtRelay.add(error.code));
    client.on("close", () => target.destroy());
    client.pipe(target).pipe(client);
  });
  t.onTestFinished(() => {
    relay.close();
  });

  await once(relay.listen(0, "127.0.0.1"), "listening");
  return { port: (relay.address() as AddressInfo).port, errorsAtRelay };
}
