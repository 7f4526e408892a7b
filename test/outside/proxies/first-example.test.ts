// The README's first example from the packed library, behind real proxies with their health checks. Its sign-up allows
// five requests for each address. The first visitor is Chromium. A relay gives each visitor a public address, through
// the PROXY protocol.

import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { chmodSync, writeFileSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { request } from "node:https";
import { type AddressInfo, connect, createServer } from "node:net";
import { join } from "node:path";
import { pipeline } from "node:stream";
import { codeBlocks } from "tidegate-test-support/code-blocks";
import { eventually } from "tidegate-test-support/eventually";
import { freePort } from "tidegate-test-support/free-port";
import { launchChromium } from "tidegate-test-support/launch-chromium";
import { packPackages, userEnvironment } from "tidegate-test-support/packed";
import { startRedis } from "tidegate-test-support/redis-server";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { beforeAll, describe, type TestContext, test } from "vitest";
import { install } from "../versions/install.ts";

const nginx = (lines: string) => ({
  command: "nginx -p $PWD -c proxy.conf -e stderr",
  file: `daemon off; master_process off; pid pid; events {} http { access_log off;
    client_body_temp_path t; proxy_temp_path t; fastcgi_temp_path t; uwsgi_temp_path t; scgi_temp_path t;
    server { listen 127.0.0.1:FRONT ssl proxy_protocol; ssl_certificate tls.pem; ssl_certificate_key tls.pem;
      set_real_ip_from 127.0.0.1; real_ip_header proxy_protocol;
      location / { proxy_pass http://127.0.0.1:BACK; ${lines} } } }`,
});
const haproxy = (line: string) => ({
  command: "haproxy -f proxy.conf",
  file: `defaults\n mode http\n timeout connect 9s\n timeout client 9s\n timeout server 9s
listen web\n bind 127.0.0.1:FRONT ssl crt tls.pem accept-proxy\n ${line}\n option httpchk GET /health
 server application 127.0.0.1:BACK check inter 2s\n`,
});
const CADDY = {
  command: "caddy run --config proxy.conf --adapter caddyfile",
  file: `{\n admin off\n auto_https off\n servers {\n listener_wrappers {\n proxy_protocol {\n allow 127.0.0.1/32\n }
 tls\n }\n }\n}\n:FRONT {\n bind 127.0.0.1\n tls tls.pem tls.pem
 reverse_proxy 127.0.0.1:BACK {\n health_uri /health\n health_interval 2s\n }\n}\n`,
};

const USUAL_NGINX = {
  name: "nginx with X-Forwarded-For",
  ...nginx("proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for;"),
};
const PROXIES = [
  { name: "nginx with proxy_pass alone", ...nginx(""), isSilent: true },
  { name: "nginx with X-Real-IP", ...nginx("proxy_set_header X-Real-IP $remote_addr;") },
  { name: "nginx with Forwarded", ...nginx('proxy_set_header Forwarded "for=$remote_addr";') },
  USUAL_NGINX,
  { name: "HAProxy without options", ...haproxy(""), isSilent: true },
  { name: "HAProxy with forwardfor", ...haproxy("option forwardfor") },
  { name: "Caddy", ...CADDY },
];

const FROM_PAGE = { "sec-fetch-site": "same-origin", origin: "https://shop.example" };
let folder: string;

function start(context: TestContext, command: string, cwd: string) {
  const env = { ...userEnvironment, HOME: cwd };
  const child = spawn("sh", ["-c", `exec ${command}`], { cwd, env });
  const running = { log: "" };
  child.stderr.on("data", (data) => (running.log += data));
  context.onTestFinished(() => void child.kill("SIGKILL"));
  return running;
}

async function startExample(context: TestContext) {
  const redis = await startRedis();
  context.onTestFinished(() => redis.stop());
  const port = await freePort();

  const [first, second] = codeBlocks("README.md").filter(({ code }) =>
    code.includes("limitRequests("),
  );
  const program = `${first!.code}${second!.code.replace(/redis:\/\/[^"]+/, redis.url)}
    app.use((_, response) => response.send("ok")).listen(${port}, "127.0.0.1");`;
  writeFileSync(join(folder, `${port}.mjs`), program);

  const application = start(context, `${process.execPath} ${port}.mjs`, folder);
  await eventually(() => fetch(`http://127.0.0.1:${port}/health`));
  return { application, port };
}

async function startProxy(context: TestContext, { command, file }: typeof CADDY, back: number) {
  const cwd = temporaryFolder("proxy");
  chmodSync(cwd, 0o755);
  const certificate =
    "req -x509 -newkey rsa:2048 -nodes -subj /CN=shop.example -keyout /dev/stdout";
  execFileSync(
    "sh",
    ["-c", `openssl ${certificate} -addext subjectAltName=DNS:shop.example | cat > tls.pem`],
    { cwd, stdio: "ignore" },
  );

  const port = await freePort();
  writeFileSync(
    join(cwd, "proxy.conf"),
    file.replace("FRONT", `${port}`).replace("BACK", `${back}`),
  );
  start(context, command, cwd);
  const front = await startRelay(context, port);
  await eventually(async () => assert.equal(await send(front, "/", 250), 200));
  return front;
}

/** Tells the proxy that a connection from 127.0.0.HOST is from 198.51.100.HOST. */
async function startRelay(context: TestContext, port: number): Promise<number> {
  const relay = createServer((visitor) => {
    const address = visitor.remoteAddress!.replace("127.0.0", "198.51.100");
    const proxy = connect(port, "127.0.0.1");
    proxy.write(`PROXY TCP4 ${address} 192.0.2.1 4711 443\r\n`);
    pipeline(visitor, proxy, visitor, () => {});
  });
  await once(relay.listen(0, "127.0.0.1"), "listening");
  context.onTestFinished(() => void relay.close());
  return (relay.address() as AddressInfo).port;
}

/** Sends a request from the address 127.0.0.HOST, and returns its status. */
async function send(port: number, path: string, host: number, headers = {}): Promise<number> {
  const target = {
    host: "127.0.0.1",
    port,
    path,
    servername: "shop.example",
    rejectUnauthorized: false,
  };
  const sent = request({
    ...target,
    method: "POST",
    localAddress: `127.0.0.${host}`,
    headers,
    agent: false,
  });
  const [response] = (await once(sent.end(), "response")) as [IncomingMessage];
  return response.resume().statusCode!;
}

async function countAllowed(count: number, signUp: (index: number) => Promise<number>) {
  let allowed = 0;
  for (let index = 0; index < count; index += 1) if ((await signUp(index)) === 200) allowed += 1;
  return allowed;
}

describe("the first example", () => {
  beforeAll(() => {
    const tarballs = packPackages(temporaryFolder("packed"), ["tidegate"]);
    ({ folder } = install(...tarballs.values(), "express@5.3.0", "ioredis@6.2.0"));
  });

  for (const proxy of PROXIES) {
    const tags = proxy === USUAL_NGINX ? [] : "release";
    test(`behind ${proxy.name}`, { tags }, (context) => visitBehind(proxy, context));
  }
});

async function visitBehind(proxy: (typeof PROXIES)[number], context: TestContext): Promise<void> {
  const { application, port: back } = await startExample(context);
  const port = await startProxy(context, proxy, back);

  const browser = await launchChromium([
    "--ignore-certificate-errors",
    "--host-resolver-rules=MAP shop.example 127.0.0.1",
  ]);
  context.onTestFinished(() => browser.close());
  const page = await browser.newPage();
  // First a developer's browser, past the proxy, and then a visitor.
  for (const url of [`http://localhost:${back}/`, `https://shop.example:${port}/`]) {
    await page.goto(url);
    await page.evaluate(() => fetch("/signup", { method: "POST" }));
  }

  const forge = (index: number) => {
    const address = `203.0.113.${index}`;
    const forged = {
      "x-forwarded-for": address,
      forwarded: `for=${address}`,
      "x-real-ip": address,
    };
    return send(port, "/signup", 99, { ...FROM_PAGE, ...forged, connection: "x-forwarded-for" });
  };
  const forged = await countAllowed(20, forge);
  const newcomers = await countAllowed(10, (index) => send(port, "/signup", index + 2, FROM_PAGE));

  // Behind a silent proxy, the two browsers have used two of the five requests of the only key.
  const expected = "isSilent" in proxy ? { forged: 3, newcomers: 0 } : { forged: 5, newcomers: 10 };
  assert.deepEqual({ forged, newcomers }, expected);
  const messages = () => application.log.match(/proxy_set_header X-Forwarded-For/g)?.length ?? 0;
  await eventually(() => assert.equal(messages(), "isSilent" in proxy ? 1 : 0));
}
