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

async function answering(t: TestContext, status: number, body: string): Promise<number> {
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

const answers: readonly (readonly [status: number, body: object, code: number, line: RegExp])[] = [
  [200, { ready: true, store: "reachable" }, 0, /^ready$/],
  [
    200,
    { ready: true, store: "reachable", reason: "no" },
    0,
    /but a node of the store does .*: no$/,
  ],
  [200, { ready: true, store: "unavailable", reason: "no" }, 0, /the store does not answer: no$/],
  [503, { ready: false, draining: true }, 1, /^not ready: the service is stopping$/],
  [503, { ready: false, store: "unknown" }, 1, /^not ready: the service is starting$/],
  [503, { ready: false, gossip: { joined: false } }, 1, /^not ready: .* has not joined its peers/],
  [
    404,
    { error: "no such page" },
    1,
    /^not ready: http:\S+ returned 404, but the response is not from Tidegate/,
  ],
  [200, [], 1, /^not ready: http:\S+ returned 200, but the response is not from Tidegate/],
];

for (const [status, body, code, line] of answers) {
  test(`prints one line for ${status} ${JSON.stringify(body)}`, async (t) => {
    const port = await answering(t, status, JSON.stringify(body));
    const outcome = await runHere(["ready", "--url", `http://127.0.0.1:${port}`]);
    assert.match(outcome.stdout.replace(/\n$/, ""), line);
    assert.deepEqual([outcome.code, outcome.stderr], [code, ""]);
  });
}

test("asks the port of tidegate.yaml, even if the file is wrong elsewhere", async (t) => {
  const port = await answering(t, 200, '{"ready":true}');
  const directory = directoryWith(`host: 0.0.0.0\nports: { http: ${port} }\npolicies: 5\n`);
  assert.equal((await runHere(["ready"], {}, directory)).stdout, "ready\n");
});

test("environment variables win over tidegate.yaml", async (t) => {
  const port = await answering(t, 200, '{"ready":true}');
  const directory = directoryWith(`ports: { http: ${await freePort()} }\n${POLICIES}\n`);
  const environment = { TIDEGATE_HTTP_PORT: String(port) };
  assert.equal((await runHere(["ready"], environment, directory)).stdout, "ready\n");
});
