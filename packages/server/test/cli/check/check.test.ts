// `tidegate check` against a server that is no Tidegate, and without a server.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { freePort } from "tidegate-test-support/free-port";
import { type TestContext, test } from "vitest";
import { runHere } from "../support.ts";

/** Starts a server that gives every request the same response, and returns its URL. */
async function startFakeServer(t: TestContext, status: number, body: string): Promise<string> {
  const server = createServer((request, response) => {
    request.resume();
    response.writeHead(status, { connection: "close" }).end(body);
  });
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  t.onTestFinished(() => {
    server.close();
  });
  return `http://127.0.0.1:${(server.address() as { port: number }).port}`;
}

test("without a running service, check prints how to start one", async (t) => {
  const url = await startFakeServer(t, 200, "");
  const port = new URL(url).port;
  const free = await freePort();

  const unused = await runHere(["check", "api", "a", "--url", `http://127.0.0.1:${free}`]);

  assert.deepEqual(unused, {
    code: 2,
    stdout: "",
    stderr:
      `tidegate: nothing answers at http://127.0.0.1:${free}.\n` +
      "Start the service with `tidegate serve`. " +
      "If it runs elsewhere, or with --port or --config, pass its URL with --url.\n",
  });

  const tls = await runHere(["check", "api", "a", "--url", `https://127.0.0.1:${port}`]);
  assert.equal(tls.code, 2);
  assert.match(
    tls.stderr,
    /^tidegate: the TLS handshake with https:\S+ failed\.\nIf the service has no TLS/,
  );
});

const FOREIGN_RESPONSES = [
  { status: 200, body: "<html></html>" },
  { status: 200, body: "{}" },
  { status: 200, body: "null" },
  { status: 200, body: '{"allowed":"yes","limit":1,"remaining":1,"resetAfterMs":0}' },
  { status: 404, body: "not found" },
  { status: 500, body: '{"detail":5}' },
];

for (const { status, body } of FOREIGN_RESPONSES) {
  test(`an answer of another service is an error: ${status} ${body}`, async (t) => {
    const url = await startFakeServer(t, status, body);

    const { code, stdout, stderr } = await runHere(["check", "api", "a", "--url", url]);

    assert.deepEqual({ code, stdout }, { code: 2, stdout: "" });
    const expected =
      `${url} returned ${status}, but the response is not from Tidegate. ` +
      "Is this the URL of another service?";
    assert.equal(stderr, `tidegate: ${expected}\n`);
  });
}

test("the detail of a problem document is printed", async (t) => {
  const url = await startFakeServer(
    t,
    503,
    '{"title":"x","status":503,"detail":"The store could not decide; try again."}',
  );

  const { code, stderr } = await runHere(["check", "api", "a", "--url", url]);

  assert.equal(code, 2);
  assert.equal(stderr, "tidegate: The store could not decide; try again.\n");
});

test("the limit is named if the policy has several", async (t) => {
  const decision = {
    allowed: true,
    policy: "api",
    limitName: "minute",
    limit: 1_000,
    remaining: 999,
  };
  const url = await startFakeServer(
    t,
    200,
    JSON.stringify({ ...decision, retryAfterMs: 0, resetAfterMs: 59_000 }),
  );

  const { code, stdout } = await runHere(["check", "api", "a", "--url", url]);

  assert.equal(code, 0);
  assert.equal(stdout, "allowed, 999 of 1,000 remaining, full again in 59 s (api, minute)\n");
});

test("an address with a password is rejected without printing the password", async () => {
  for (const user of ["user:hunter2@", ":hunter2@", "hunter2@"]) {
    const asked = await runHere(["check", "api", "a", "--url", `http://${user}127.0.0.1:1`]);

    assert.deepEqual(asked, {
      code: 2,
      stdout: "",
      stderr:
        "tidegate: --url must be a URL without user or password, such as http://127.0.0.1:8080, " +
        'got "http://***@127.0.0.1:1"\n',
    });
  }
});
