// `tidegate ready`, with a real service and with fake servers.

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

function directoryWith(file: string): string {
  const directory = temporaryFolder("ready");
  writeFileSync(join(directory, "tidegate.yaml"), file);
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
  const directory = directoryWith(`host: 0.0.0.0\nports: { http: ${port} }\npolicies: 5\n`);

  assert.equal((await runHere(["ready"], {}, directory)).stdout, "ready\n");
});

test("environment variables win over tidegate.yaml", async (t) => {
  const port = await startFakeServer(t, 200, '{"ready":true}');
  const directory = directoryWith(`ports: { http: ${await freePort()} }\n${POLICIES}\n`);
  const environment = { TIDEGATE_HTTP_PORT: String(port) };

  assert.equal((await runHere(["ready"], environment, directory)).stdout, "ready\n");
});
