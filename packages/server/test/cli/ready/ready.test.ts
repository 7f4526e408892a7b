// `tidegate ready` is a health check: it asks /readyz of a service, prints one line, and exits with 0 if the service is
// ready, or else with 1. Without --url, it finds the port as the service does. One test starts a real service. The
// others ask a fake server with a prepared response.

import assert from "node:assert/strict";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { freePort } from "tidegate-test-support/free-port";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { startTidegate } from "tidegate-test-support/tidegate-process";
import { type TestContext, test } from "vitest";
import { runHere } from "../support.ts";

const POLICIES =
  "policies: { api: { limits: [{ algorithm: fixed-window, limit: 9, window: 1m }] } }";

/** Starts a server that gives each probe the same response, and returns its port. */
async function startFakeServer(t: TestContext, status: number, body: string): Promise<number> {
  const server = createServer((request, response) => {
    assert.equal(request.url, "/readyz");
    response.writeHead(status, { connection: "close" }).end(body);
  });
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  t.onTestFinished(() => {
    server.close();
  });
  return (server.address() as { port: number }).port;
}

function directoryWithConfig(yaml: string): string {
  const directory = temporaryFolder("ready");
  writeFileSync(join(directory, "tidegate.yaml"), yaml);
  return directory;
}

test("a running service is ready, and a stopped one is not", { tags: "long" }, async () => {
  const { httpPort, drain } = await startTidegate(POLICIES);
  const environment = { TIDEGATE_HTTP_PORT: String(httpPort) };

  const running = await runHere(["ready"], environment);
  await drain();
  const stopped = await runHere(["ready"], environment);

  assert.deepEqual(running, { code: 0, stdout: "ready\n", stderr: "" });
  const reason = `not ready: nothing answers at http://127.0.0.1:${httpPort}\n`;
  assert.deepEqual(stopped, { code: 1, stdout: reason, stderr: "" });
});

const RESPONSES = [
  // Ready, even if the store has trouble. The line then ends with the `reason` of the body.
  { status: 200, body: { ready: true, store: "reachable" }, code: 0, line: /^ready$/ },
  {
    status: 200,
    body: { ready: true, store: "reachable", reason: "no" },
    code: 0,
    line: /but a node of the store does .*: no$/,
  },
  {
    status: 200,
    body: { ready: true, store: "unavailable", reason: "no" },
    code: 0,
    line: /the store does not answer: no$/,
  },

  // Not ready.
  {
    status: 503,
    body: { ready: false, draining: true },
    code: 1,
    line: /^not ready: the service is stopping$/,
  },
  {
    status: 503,
    body: { ready: false, store: "unknown" },
    code: 1,
    line: /^not ready: the service is starting$/,
  },
  {
    status: 503,
    body: { ready: false, gossip: { joined: false } },
    code: 1,
    line: /^not ready: .* has not joined its peers/,
  },

  // Another program listens on the port.
  {
    status: 404,
    body: { error: "no such page" },
    code: 1,
    line: /^not ready: http:\S+ returned 404, but the response is not from Tidegate/,
  },
  {
    status: 200,
    body: [],
    code: 1,
    line: /^not ready: http:\S+ returned 200, but the response is not from Tidegate/,
  },
];

for (const { status, body, code, line } of RESPONSES) {
  test(`prints one line for ${status} ${JSON.stringify(body)}`, async (t) => {
    const port = await startFakeServer(t, status, JSON.stringify(body));

    const outcome = await runHere(["ready", "--url", `http://127.0.0.1:${port}`]);

    assert.match(outcome.stdout.replace(/\n$/, ""), line);
    assert.equal(outcome.code, code);
    assert.equal(outcome.stderr, "");
  });
}

test("asks the port of tidegate.yaml, even if the file is wrong elsewhere", async (t) => {
  const port = await startFakeServer(t, 200, '{"ready":true}');
  const directory = directoryWithConfig(`host: 0.0.0.0\nports: { http: ${port} }\npolicies: 5\n`);

  assert.equal((await runHere(["ready"], {}, directory)).stdout, "ready\n");
});

test("environment variables win over tidegate.yaml", async (t) => {
  const port = await startFakeServer(t, 200, '{"ready":true}');
  // Nothing listens on the port of the file.
  const directory = directoryWithConfig(`ports: { http: ${await freePort()} }\n${POLICIES}\n`);
  const environment = { TIDEGATE_HTTP_PORT: String(port) };

  assert.equal((await runHere(["ready"], environment, directory)).stdout, "ready\n");
});
