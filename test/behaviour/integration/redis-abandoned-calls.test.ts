// A call is abandoned when it times out without an answer. Its bytes may still wait in the kernel, which would deliver
// them after an outage, even from a closed connection. Only a TCP reset discards them. Dropping packets needs
// privileges, so these tests only observe how the connection ends, at a relay in front of a real Redis.

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { type AddressInfo, connect, createServer } from "node:net";
import { eventually } from "tidegate-test-support/eventually";
import { freePort } from "tidegate-test-support/free-port";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { describe, type TestContext, test } from "vitest";
import { connectRedis } from "../../../packages/tidegate/src/internal/redis.ts";

const CERTIFICATE = `${import.meta.dirname}/../../fixtures/tls/certificate.pem`;
const KEY = `${import.meta.dirname}/../../fixtures/tls/key.pem`;
const CALL_TIMEOUT_MS = 1_000;
/** Waits without a time limit for an item of a list that stays empty. */
const NEVER_ANSWERED = ["BLPOP", "empty", "0"];

describe("an abandoned call resets its connection", { tags: "long", skip: withoutRedis }, () => {
  for (const scheme of ["redis", "rediss"] as const) {
    test(`${scheme}://, and a new connection follows`, async (t) => {
      const { send, errorsAtRelay } = await connectThroughRelay(t, scheme);
      await eventually(() => send(["PING"]));

      await assert.rejects(send(NEVER_ANSWERED), /no answer within/);

      await eventually(() => assert.ok(errorsAtRelay.has("ECONNRESET")));
      await eventually(() => send(["PING"]));
    });
  }

  test("also if the call had to wait for that connection", async (t) => {
    // On a busy machine, the call may expire before it is written. The test then begins anew.
    const errorsAtRelay = await eventually(async () => {
      const { send, errorsAtRelay } = await connectThroughRelay(t, "redis");
      await assert.rejects(send(NEVER_ANSWERED), /no answer within/);
      return errorsAtRelay;
    });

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
  const connection = connectRedis(`${scheme}://localhost:${port}`, { tls });
  t.onTestFinished(() => connection.close?.());

  // The key, here empty, matters only in a Cluster.
  return {
    send: (command: string[]) => connection.send("", command, CALL_TIMEOUT_MS),
    errorsAtRelay,
  };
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
