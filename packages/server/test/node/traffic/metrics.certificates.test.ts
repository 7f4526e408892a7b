// The service reports when each of its certificates expires, so that an alert can warn in time.

import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { test } from "vitest";
import { systemTimers } from "../../../../control/src/base/timers.ts";
import { watchCertificates } from "../../../src/access/certificates.ts";
import { MetricRegistry } from "../../../src/telemetry/metric-registry.ts";
import { createLogLines } from "../../service-support.ts";
import { readSeries } from "../../telemetry/read-series.ts";

const CERTIFICATE = new URL("../../../../../test/fixtures/tls/certificate.pem", import.meta.url);

test("the expiry of a certificate is a metric", async () => {
  const tls = { cert: fileURLToPath(CERTIFICATE) };
  const ports = { metrics: new MetricRegistry(), timers: systemTimers, logger: createLogLines() };

  watchCertificates(
    { tls: { clientCertificate: "required" }, peers: { tls } },
    undefined,
    ports as never,
  ).stop();

  const series = readSeries(await ports.metrics.write(systemTimers));
  const end = series.get('rate_limiter_certificate_expiry_timestamp_seconds{port="peers"}')!;
  assert.equal(new Date(1_000 * end).toISOString(), "2126-10-28T04:44:52.000Z");
});
