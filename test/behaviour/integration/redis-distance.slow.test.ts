// A Redis that is far away: a real one, behind a proxy that delays all data. Opening a connection takes several round
// trips, and more with TLS and a password. The store must still connect, send few calls at its start, and warn if a
// round trip is longer than the timeout of a policy.
// Needs its own process: it replaces the timers, which a limiter of an earlier file may still use.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { createLimiter, tokenBucket, type Warning } from "tidegate";
import { redisStore } from "tidegate/redis";
import { eventually } from "tidegate-test-support/eventually";
import { startFaultProxy } from "tidegate-test-support/fault-proxy";
import { freePort } from "tidegate-test-support/free-port";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import { describe, type TestContext, test, vi } from "vitest";
import { systemTimer } from "../../../packages/tidegate/src/runtime/system.ts";

const request = { policy: "api", key: "ann" };
const limits = [tokenBucket({ capacity: 100, refill: "10/s" })];

async function startServer(t: TestContext, args: string[] = []) {
  const server = await startRedis({ args });
  t.onTestFinished(server.stop);
  return server;
}

const pemPath = (name: string) => `${import.meta.dirname}/../../fixtures/tls/nodes/${name}.pem`;

/** Starts a Redis with the password "secret", and returns its TLS port. */
async function startWithTlsAndPassword(t: TestContext): Promise<number> {
  const port = await freePort();
  const files = ["--tls-cert-file", pemPath("certificate"), "--tls-key-file", pemPath("key")];
  const server = await startServer(t, [
    "--tls-port",
    `${port}`,
    "--tls-auth-clients",
    "no",
    ...files,
  ]);
  await server.client.config("SET", "requirepass", "secret");
  return port;
}

/** Starts a proxy that delays the data for a port, and returns its address. */
async function startDelayProxy(
  t: TestContext,
  target: number,
  { roundTripMs }: { roundTripMs: number },
): Promise<string> {
  const proxy = await startFaultProxy({ target });
  t.onTestFinished(() => proxy.stop());
  await proxy.turn({ kind: "delay", ms: roundTripMs / 2 });
  return `127.0.0.1:${proxy.port}`;
}

/** Stretches the proxy's delays and the limiter's timeouts alike, so that the delays of a busy machine matter less. */
function slowDownTimers(): void {
  const { after } = systemTimer;
  const slowly: typeof after = (delayMs, ...rest) => after(4 * delayMs, ...rest);
  vi.spyOn(systemTimer, "after").mockImplementation(slowly);
}

function openLimiter(
  t: TestContext,
  options: Parameters<typeof redisStore>[0],
  { timeout = "1s" } = {},
) {
  const warnings: Warning[] = [];
  const limiter = createLimiter({
    store: redisStore(options),
    policies: { api: { limits, timeout } },
    telemetry: { onWarning: (warning) => void warnings.push(warning) },
  });
  t.onTestFinished(() => limiter.close());
  return { limiter, warnings };
}

describe("a distant Redis", { skip: withoutRedis }, () => {
  test("decides the first check, with TLS and a password", { tags: "release" }, async (t) => {
    slowDownTimers();
    const port = await startWithTlsAndPassword(t);
    const url = `rediss://:secret@${await startDelayProxy(t, port, { roundTripMs: 220 })}`;
    const { limiter, warnings } = openLimiter(t, {
      url,
      tls: { ca: readFileSync(pemPath("ca"), "utf8") },
    });

    const { source } = await limiter.check(request);

    assert.equal(source, "store");
    assert.deepEqual(warnings, []);
  });

  test("is reached if its first answer takes as long as through a tunnel at 270 ms", {
    tags: "release",
  }, async (t) => {
    const { port } = await startServer(t);
    const address = await startDelayProxy(t, port, { roundTripMs: 2 * 270 });
    const { limiter } = openLimiter(t, { url: `redis://${address}` });

    await eventually(async () => assert.equal((await limiter.check(request)).source, "store"));
  });

  test("is named as the cause in the first warning", async (t) => {
    t.onTestFinished(extendTimeouts());
    const { port } = await startServer(t);
    const address = await startDelayProxy(t, port, { roundTripMs: 250 });
    // Even extended, this timeout is far shorter than a round trip.
    const { limiter, warnings } = openLimiter(t, { url: `redis://${address}` }, { timeout: "2ms" });

    await eventually(() => {
      void limiter.check(request);
      assert.notDeepEqual(warnings, []);
    });

    assert.match(warnings[0]!.message, /answered after \d+ ms.* far away/);
  });

  test("gets few scripts at a start", async (t) => {
    const { url, client } = await startServer(t);
    t.onTestFinished(extendTimeouts());
    // After a pause of the process, the store would test its connection with further scripts.
    vi.useFakeTimers({ toFake: ["Date"], now: Date.now() });
    const { limiter } = openLimiter(t, { url });

    for (const _ of [1, 2]) await limiter.check(request);

    const scriptCalls = countScriptCalls(await client.info("commandstats"));
    assert.equal(
      scriptCalls,
      2 + 5,
      "the two checks, and the five calls with which the store starts",
    );
  });

  test("is reported if it has the role of KeyDB's active replicas", async (t) => {
    const { client } = await startServer(t);
    const { limiter, warnings } = openLimiter(t, {
      // Poses as KeyDB, by changing the role in the reply to INFO.
      async send(name, args) {
        const reply = await client.call(name, ...args);
        return typeof reply === "string"
          ? reply.replace("role:master", "role:active-replica")
          : reply;
      },
    });

    await limiter.check(request);
    await eventually(() => assert.equal(warnings[0]?.code, "TIDEGATE_REDIS_ACTIVE_ACTIVE"));
  });
});

/** Adds up the calls of EVAL and its variants, from lines such as "cmdstat_evalsha:calls=3". */
function countScriptCalls(stats: string): number {
  const counts = [...stats.matchAll(/_eval\w*:calls=(\d+)/g)].map(([, count]) => Number(count));
  return counts.reduce((sum, count) => sum + count, 0);
}
