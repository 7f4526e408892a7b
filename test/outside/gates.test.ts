// Follows docs/gates.md with the real proxies. Files and commands come from the page; only ports and timeouts change.

import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { type TestContext, test } from "node:test";
import { promisify } from "node:util";
import { hashToken } from "../../packages/server/src/access/token.ts";
import { accepted, load } from "../../packages/server/test/config/support.ts";
import { startTestService } from "../../packages/server/test/service-support.ts";
import { parseCodeBlocks } from "../support/code-blocks.ts";
import { eventually } from "../support/eventually.ts";
import { freePort } from "../support/free-port.ts";

const PAGE = readFileSync(new URL("../../docs/gates.md", import.meta.url), "utf8");
const PROXIES = [
  { name: "nginx", ifDown: 200, ifFrozen: 200 },
  { name: "HAProxy", ifDown: 200, ifFrozen: 200 },
  { name: "Caddy", ifDown: 502, ifFrozen: 504 },
  // Its timeout of 30 s cannot be changed, and is too long for a test.
  { name: "Traefik", ifDown: 500 },
];

function blocksOf(heading: string): string[] {
  const section = PAGE.split(/^## /m).find((one) => one.startsWith(`${heading}\n`))!;
  return parseCodeBlocks(section).map(({ code }) => code);
}

const [YAML, FOUR_REQUESTS] = blocksOf("Start a gate") as [string, string];

/** On a busy machine, the gate may take longer than a second. */
const patiently = (file: string) => file.replaceAll(" 1s", " 60s");

async function listen(
  context: TestContext,
  server: ReturnType<typeof createServer>,
): Promise<number> {
  await once(server.listen(0, "127.0.0.1"), "listening");
  context.after(() => server.close().closeAllConnections());
  return (server.address() as AddressInfo).port;
}

/** Starts a proxy in an empty folder, in front of an application that returns each request. Returns its URL. */
async function startProxy(
  context: TestContext,
  name: string,
  gatePort: number,
  edit = patiently,
): Promise<string> {
  const application = createServer(async (request, response) => {
    response.end(JSON.stringify({ headers: request.headers, body: await text(request) }));
  });
  const ports: Record<string, number> = {
    8080: gatePort,
    3000: await listen(context, application),
    8000: await freePort(),
  };
  const blocks = blocksOf(name).map((block) =>
    edit(block).replace(/\b(8080|3000|8000)\b/g, (port) => `${ports[port]}`),
  );
  const command = blocks.pop();
  const cwd = mkdtempSync(join(tmpdir(), "tidegate-gate-"));
  for (const file of blocks) writeFileSync(join(cwd, /^\S+ (\S+)/.exec(file)![1]!), file);
  const env = { PATH: process.env.PATH, HOME: cwd };
  const proxy = spawn("sh", ["-c", `exec ${command!.trim()} >log 2>&1`], {
    cwd,
    env,
    stdio: "ignore",
  });
  const exited = once(proxy, "exit");
  context.after(async () => {
    // nginx must stop its workers. The others would wait for open connections.
    proxy.kill(name === "nginx" ? "SIGTERM" : "SIGKILL");
    await exited;
    rmSync(cwd, { recursive: true });
  });
  const url = `http://127.0.0.1:${ports[8000]}`;
  await eventually(async () => {
    // Traefik answers 404 until it has read its routes.
    if (proxy.exitCode === null) assert.notEqual((await fetch(url)).status, 404);
  });
  assert.equal(proxy.exitCode, null, readFileSync(join(cwd, "log"), "utf8"));
  return url;
}

async function startGate(context: TestContext, yaml: string) {
  const read = async (file: string) => ({
    ...accepted(await load(file)),
    httpPort: 0,
    grpcPort: 0,
    adminPort: 0,
  });
  const { service, http } = await startTestService(context, await read(yaml));
  const reload = async (file: string) => service.reload({ configuration: await read(file) });
  return { service, http, reload, port: service.addresses.http.port };
}

for (const { name, ifDown, ifFrozen } of PROXIES) {
  test(`${name} allows three requests, denies the fourth, and answers ${ifDown} without Tidegate`, async (context) => {
    // The request that finds the proxy ready counts under another policy.
    const gate = await startGate(context, YAML.replaceAll("visitors", "start"));
    const url = await startProxy(context, name, gate.port);
    await gate.reload(YAML);
    const { stdout } = await promisify(execFile)("sh", [
      "-c",
      FOUR_REQUESTS.replace("http://127.0.0.1:8000", url),
    ]);
    assert.equal(stdout, "200\n200\n200\n429\n");

    const denied = await fetch(url, {
      method: "POST",
      body: "text",
      headers: { "X-Forwarded-For": "192.0.2.1" },
    });
    assert.equal(denied.status, 429, "a client cannot choose its address");
    assert.match(denied.headers.get("retry-after")!, /^3\d{3}$/);
    assert.match(denied.headers.get("ratelimit")!, /^"visitors";r=0;t=\d+$/);
    assert.match(await denied.text(), name === "nginx" ? /Too Many Requests/ : /quota-exceeded/);

    await gate.reload(YAML.replace("web:", "other:"));
    assert.equal(
      (await fetch(url)).status,
      name === "nginx" ? 500 : 404,
      "an unknown gate admits nobody",
    );

    await gate.service.drain();
    const alone = await fetch(url, { method: "POST", body: "text" });
    assert.equal(alone.status, ifDown);
    if (alone.ok) assert.match(await alone.text(), /"body":"text"/);
  });

  test(`${name} sends its token and all parts of a key, and passes the request on`, async (context) => {
    const access = `access: { callers: { proxy: { tokenHash: "${hashToken("YOUR_TOKEN")}", rights: [check] } } }`;
    const gate = await startGate(
      context,
      YAML.replace("address", "[address, header:X-Api-Key, method, path]") + access,
    );
    const url = await startProxy(context, name, gate.port, (file) =>
      patiently(file).replace(/(#|--) (?=.*YOUR_TOKEN)/, ""),
    );
    const headers = {
      "X-Api-Key": "ann",
      Authorization: "Bearer of-the-client",
      "X-Forwarded-Uri": "/other",
    };
    const allowed = await fetch(`${url}/orders?page=2`, { method: "POST", body: "text", headers });
    const received = await allowed.text();
    assert.match(received, /Bearer of-the-client.*"body":"text"/);
    assert.doesNotMatch(received, /YOUR_TOKEN/);
    assert.deepEqual(
      [allowed.headers.get("ratelimit"), allowed.headers.get("ratelimit-policy")],
      name === "Traefik" ? [null, null] : ['"visitors";r=2;t=3600', '"visitors";q=3;w=10800'],
    );
    const query = new URLSearchParams({ policy: "visitors", key: "127.0.0.1|ann|POST|/orders" });
    const status = await gate.http("GET", `/v1/status?${query}`, undefined, {
      headers: { authorization: "Bearer YOUR_TOKEN" },
    });
    assert.match(status.text, /"remaining":2/);
  });

  test(`${name} follows onStoreFailure while Redis is down`, async (context) => {
    const yaml = `${YAML}store: redis://127.0.0.1:${await freePort()}`;
    const gate = await startGate(context, yaml);
    const url = await startProxy(context, name, gate.port);
    assert.equal((await fetch(url)).status, 200);
    await gate.reload(yaml.replace("limits:", "onStoreFailure: deny\n    limits:"));
    const denied = await fetch(url);
    assert.deepEqual([denied.status, denied.headers.has("retry-after")], [503, true]);
  });

  if (ifFrozen === undefined) continue;
  test(`${name} asks a frozen gate once, and answers ${ifFrozen}`, async (context) => {
    const paths: string[] = [];
    const frozen = createServer(({ headers }) => paths.push(String(headers["x-forwarded-uri"])));
    const url = await startProxy(context, name, await listen(context, frozen), (file) => file);
    assert.equal((await fetch(`${url}/once`)).status, ifFrozen);
    await eventually(() => assert.equal(paths.filter((path) => path.endsWith("/once")).length, 1));
  });
}
