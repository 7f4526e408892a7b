// Under real tracers, shared and background work appears in no request's trace.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { startPostgres } from "tidegate-test-support/postgres-server";
import { startRedis } from "tidegate-test-support/redis-server";
import { startTidegate } from "tidegate-test-support/tidegate-process";
import { test } from "vitest";
import { install } from "./install.ts";

const TRACERS = {
  OpenTelemetry: "@opentelemetry/auto-instrumentations-node@0.82",
  Sentry: "@sentry/node@11.16",
};

for (const [tracer, name] of Object.entries(TRACERS)) {
  test(`under ${tracer}, requests keep their context, and get no shared span`, {
    tags: "release",
  }, async (t) => {
    const { folder } = install(name, "ioredis@5.8");
    const [redis, postgres, service] = await Promise.all([
      startRedis(),
      startPostgres(),
      startTidegate(
        "policies: { api: { limits: [{ algorithm: fixed-window, limit: 99, window: 1s }] } }",
      ),
    ]);
    t.onTestFinished(async () => {
      await Promise.all([redis.stop(), postgres.stop(), service.stop()]);
    });
    const serviceUrl = `http://127.0.0.1:${service.httpPort}`;

    const { stdout } = await promisify(execFile)(process.execPath, [
      "--conditions=@tidegate/source",
      `${import.meta.dirname}/traced-application.mjs`,
      JSON.stringify({
        folder,
        tracer,
        redisUrl: redis.url,
        postgresUrl: postgres.url,
        serviceUrl,
      }),
    ]);

    assert.deepEqual(JSON.parse(stdout), { tracesRedis: true, sharedSpans: 0, lostContexts: 0 });
  });
}
