// `tidegate check` if its URL does not lead to a working Tidegate: nothing listens there, another service answers, or
// the URL itself is wrong. The command must then say what to do, and exit with 2, since 1 means a denial. A fake server
// with one fixed response stands in for the other side.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { freePort } from "tidegate-test-support/free-port";
import { type TestContext, test } from "vitest";
import { runHere } from "../support.ts";

const checkAt = (url: string) => runHere(["check", "api", "a", "--url", url]);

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

test("without a running service, check prints how to start one", async () => {
  const unusedPort = await freePort();

  const outcome = await checkAt(`http://127.0.0.1:${unusedPort}`);

  assert.deepEqual(outcome, {
    code: 2,
    stdout: "",
    stderr:
      `tidegate: nothing answers at http://127.0.0.1:${unusedPort}.\n` +
      "Start the service with `tidegate serve`. " +
      "If it runs elsewhere, or with --port or --config, pass its URL with --url.\n",
  });
});

test("with https:// for a port without TLS, check names the failed handshake", async (t) => {
  const { port } = new URL(await startFakeServer(t, 200, ""));

  const outcome = await checkAt(`https://127.0.0.1:${port}`);

  assert.equal(outcome.code, 2);
  assert.match(
    outcome.stderr,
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

    const { code, stdout, stderr } = await checkAt(url);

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

  const { code, stderr } = await checkAt(url);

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

  const { code, stdout } = await checkAt(url);

  assert.equal(code, 0);
  assert.equal(stdout, "allowed, 999 of 1,000 remaining, full again in 59 s (api, minute)\n");
});

test("an address with a password is rejected without printing the password", async () => {
  for (const user of ["user:hunter2@", ":hunter2@", "hunter2@"]) {
    const outcome = await checkAt(`http://${user}127.0.0.1:1`);

    assert.deepEqual(outcome, {
      code: 2,
      stdout: "",
      stderr:
        "tidegate: --url must be a URL without user or password, such as http://127.0.0.1:8080, " +
        'got "http://***@127.0.0.1:1"\n',
    });
  }
});
