// The store on PostgreSQL with a password function that fails. The server is a stub that only asks for the password.

import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { createLimiter, fixedWindow } from "tidegate";
import { postgresStore } from "tidegate/postgres";
import { eventually } from "tidegate-test-support/eventually";
import { test } from "vitest";

/** PostgreSQL's message AuthenticationCleartextPassword. */
const ASK_FOR_PASSWORD = Buffer.from([82, 0, 0, 0, 8, 0, 0, 0, 3]);

test("a password that cannot be fetched is an outage, although fetch throws a TypeError", async (t) => {
  const server = createServer((socket) => {
    socket.on("error", () => {}).once("data", () => socket.write(ASK_FOR_PASSWORD));
    // The limiter may still connect while it closes, so this socket must not need a hook of the test.
    socket.unref();
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.onTestFinished(() => {
    server.close();
  });

  const { address: host, port } = server.address() as AddressInfo;
  const password = () => Promise.reject(new TypeError("fetch failed"));
  const limiter = createLimiter({
    store: postgresStore({ config: { host, port, user: "ada", password } }),
    policies: { api: { limits: [fixedWindow({ limit: 5, window: "1m" })] } },
    telemetry: { onWarning() {} },
  });
  t.onTestFinished(() => limiter.close());

  assert.equal((await limiter.check({ policy: "api", key: "ada" })).source, "fallback");
  await eventually(() =>
    assert.rejects(limiter.ping(), { code: "STORE_UNAVAILABLE", message: /fetch failed/ }),
  );
});
