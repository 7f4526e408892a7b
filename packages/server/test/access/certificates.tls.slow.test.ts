// TLS on all ports of the service: client certificates, renewal, the stop, and the commands. A caller is identified by
// a token or by a name in its certificate. The service watches its PEM files, and loads them again when they change.
//
// The fixtures come from two unrelated authorities. A service starts with the certificate OLD. NEW is that of the
// caller "shop", and also serves as the renewed certificate of the service. All callers share the key of NEW.

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { Agent, type RequestOptions, request } from "node:https";
import { connect } from "node:net";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { fileURLToPath } from "node:url";
import { credentials } from "@grpc/grpc-js";
import { Redis } from "ioredis";
import { httpTransport } from "tidegate/gossip";
import { eventually } from "tidegate-test-support/eventually";
import { freePort } from "tidegate-test-support/free-port";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { type TestContext, test } from "vitest";
import { hashToken } from "../../src/access/token.ts";
import { loadConfiguration } from "../../src/configuration.ts";
import { runHere } from "../cli/support.ts";
import { accepted, POLICIES } from "../config/support.ts";
import {
  createGrpcClient,
  createManualStore,
  PATIENT_POLICIES,
  startTestService,
  until,
} from "../service-support.ts";

const FIXTURES = fileURLToPath(new URL("../../../../test/fixtures/tls/", import.meta.url));
const pem = (name: string) => readFileSync(join(FIXTURES, `${name}.pem`), "utf8");
const OLD = { cert: pem("nodes/certificate"), key: pem("nodes/key"), ca: pem("nodes/ca") };
const NEW = { cert: pem("callers/shop"), key: pem("callers/key"), ca: pem("callers/ca") };
const CHECK = { policy: "api", key: "k" };
const ACCESS = `
access:
  callers:
    ops: { certificate: ops, permissions: [admin] }
    shop: { certificate: "spiffe://example.org/shop", tokenHash: "${hashToken("shop")}", permissions: [check] }`;
/** Returns the YAML for mutual TLS. "cert", "key" and "ca" are the names of the files that `start` writes. */
const mutualTls = (moreOptions = "") =>
  `tls: { cert: cert, key: key, clientCa: ca, ${moreOptions} }`;

/** Starts a service from files. It has the old certificate, and trusts the clients of `ca`. */
async function start(context: TestContext, yaml: string, ca = NEW.ca) {
  const directory = temporaryFolder("tls");
  const writeFiles = (files: Record<string, string>) => {
    for (const [name, content] of Object.entries(files))
      writeFileSync(join(directory, name), content);
  };
  writeFiles({
    ...OLD,
    ca,
    "tidegate.yaml": `ports: { http: 0, grpc: 0, admin: 0 }\n${POLICIES}${yaml}`,
  });

  const configuration = accepted(await loadConfiguration({ environment: {}, directory }));
  const { service, log } = await startTestService(context, configuration);
  await service.ready();

  const waitForLog = (words: RegExp, count = 1) => {
    return eventually(async () =>
      assert.ok(log.lines.filter(({ message }) => words.test(message)).length >= count),
    );
  };
  return { ...service.addresses, service, log, directory, writeFiles, waitForLog };
}

/** Sends a GET over HTTPS. By default it trusts the old certificate, and opens a new connection. */
async function send(port: number, path: string, options: RequestOptions = {}) {
  const call = request({ host: "127.0.0.1", port, path, ca: OLD.ca, agent: false, ...options });
  const [response] = await once(call.end(), "response");
  return { status: response.statusCode, text: await text(response) };
}

/** Asks for the status of a key, and returns the status code of HTTP. */
async function peek(port: number, options?: RequestOptions): Promise<number> {
  return (await send(port, "/v1/status?policy=api&key=k", options)).status;
}

function connectGrpc(
  context: TestContext,
  port: number,
  { ca = OLD.ca, key, cert }: Partial<typeof OLD>,
) {
  const bytesOf = (content: string | undefined) => (content ? Buffer.from(content) : null);
  const security = credentials.createSsl(bytesOf(ca), bytesOf(key), bytesOf(cert), {
    checkServerIdentity: () => undefined,
  });
  const client = createGrpcClient(port, security);
  context.onTestFinished(client.close);
  return client;
}

test("the Redis protocol uses TLS, and identifies a client by its certificate", async (context) => {
  const { resp } = await start(context, `resp: { port: 0 }\n${mutualTls()}${ACCESS}`);
  const check = (identity: object) => {
    const redis = new Redis({ ...resp!, tls: { ...identity, ca: OLD.ca } });
    return redis.call("TIDEGATE.CHECK", "api", "k").finally(() => redis.disconnect());
  };

  // The reply is a decision, whose first field says that the request is allowed.
  assert.match(String(await check(NEW)), /^1,1,0,/);
  await assert.rejects(check({}), /NOAUTH.*client certificate/);
});

const SETTINGS = [
  { column: "required", name: "required certificates", yaml: mutualTls() + ACCESS },
  {
    column: "optional",
    name: "optional certificates",
    yaml: mutualTls("clientCertificate: optional") + ACCESS,
  },
  { column: "noAccess", name: "no access section", yaml: mutualTls() },
] as const;

/** By the status of HTTP: OK, UNAUTHENTICATED and PERMISSION_DENIED. */
const GRPC_CODES = { 200: 0, 401: 16, 403: 7 };

/** The status that each client gets under each of the SETTINGS. shop.pem also has the common name "ops". */
const CLIENTS = [
  { certificate: "shop", token: "", required: 200, optional: 200, noAccess: 200 },
  { certificate: "ops", token: "", required: 403, optional: 403, noAccess: 200 },
  { certificate: "ops", token: "shop", required: 200, optional: 200, noAccess: 200 },
  { certificate: "shop", token: "wrong", required: 401, optional: 401, noAccess: 200 },
  { certificate: "self-signed", token: "", required: 401, optional: 401, noAccess: 401 },
  { certificate: "", token: "", required: 401, optional: 401, noAccess: 401 },
  { certificate: "", token: "shop", required: 401, optional: 200, noAccess: 401 },
] as const;

for (const { column, name, yaml } of SETTINGS) {
  test(`certificates and tokens over HTTP and gRPC, with ${name}`, async (context) => {
    const { http, grpc } = await start(context, yaml);
    for (const { certificate, token, ...statuses } of CLIENTS) {
      const identity = certificate ? { cert: pem(`callers/${certificate}`), key: NEW.key } : {};
      const headers = token ? { authorization: `Bearer ${token}` } : {};
      const status = statuses[column];
      const client = `certificate "${certificate}", token "${token}"`;
      // The second connection of an agent resumes the TLS session of the first.
      const options = { ...identity, headers, agent: new Agent() };
      // Two requests on one connection.
      const keepAlive = { ...options, agent: new Agent({ keepAlive: true }) };

      const call = connectGrpc(context, grpc.port, identity).call("CheckLimit", CHECK, headers);
      const code = await call.then(
        () => 0,
        (error) => error.code,
      );
      assert.equal(code, GRPC_CODES[status], client);

      assert.equal(await peek(http.port, options), status, `${client}, new session`);
      assert.equal(await peek(http.port, options), status, `${client}, resumed session`);
      assert.equal(await peek(http.port, keepAlive), status, `${client}, new connection`);
      assert.equal(await peek(http.port, keepAlive), status, `${client}, kept connection`);
      keepAlive.agent.destroy();
    }
  });
}

const CHAIN = { cert: pem("chain/certificate"), key: NEW.key, ca: pem("chain/intermediate") };

test("an intermediate authority is trusted without its root, and its sibling is not", async (context) => {
  const { http, grpc, directory, writeFiles, waitForLog } = await start(
    context,
    mutualTls(),
    CHAIN.ca,
  );
  const identity = { cert: CHAIN.cert, key: CHAIN.key };

  assert.equal(await peek(http.port, identity), 200);
  const decision = await connectGrpc(context, grpc.port, identity).call("CheckLimit", CHECK);
  assert.equal(decision.allowed, true);
  assert.equal(
    await peek(http.port, { ...identity, cert: pem("chain/of-other-intermediate") }),
    401,
  );

  writeFiles(CHAIN);
  await waitForLog(/loaded the changed/);
  const files = { TIDEGATE_CA: "ca", TIDEGATE_CERT: "cert", TIDEGATE_KEY: "key" };
  const url = `https://127.0.0.1:${http.port}`;
  const { code, stderr } = await runHere(["check", "api", "other", "--url", url], files, directory);
  assert.deepEqual({ code, stderr }, { code: 0, stderr: "" });
});

test("peers may have an intermediate authority", async (context) => {
  const node = await httpTransport({ listen: "127.0.0.1:0", members: [], tls: CHAIN });
  context.onTestFinished(() => node.close());
  node.serve(async (bytes) => bytes);

  assert.equal(String(await node.request(node.address, Buffer.from("hi"))), "hi");
});

test("probes and metrics need neither a token nor a certificate", async (context) => {
  const { http, grpc, admin } = await start(context, mutualTls() + ACCESS);
  for (const path of ["/healthz", "/readyz"]) {
    for (const { port } of [http, admin]) assert.equal((await send(port, path)).status, 200);
  }
  assert.equal((await send(admin.port, "/metrics")).status, 200);

  const { channel } = connectGrpc(context, grpc.port, {});
  // An empty buffer is a valid health request, so no protobuf is needed.
  const asBytes = (bytes: Buffer) => bytes;
  const error = await new Promise((resolve) => {
    channel.makeUnaryRequest(
      "/grpc.health.v1.Health/Check",
      asBytes,
      asBytes,
      Buffer.alloc(0),
      resolve,
    );
  });
  assert.equal(error, null);
});

test("renewed files apply to new connections and the metric; open connections stay", async (context) => {
  const { http, grpc, admin, writeFiles, waitForLog } = await start(context, mutualTls(), OLD.ca);
  const expiry = async (ca: string) => {
    const metrics = await send(admin.port, "/metrics", { ca });
    return /expiry_timestamp_seconds\{port="grpc"\} (\d+)/.exec(metrics.text)![1];
  };
  const oldExpiry = await expiry(OLD.ca);
  const agent = new Agent({ keepAlive: true });
  const openClient = connectGrpc(context, grpc.port, OLD);
  await openClient.call("CheckLimit", CHECK);
  await peek(http.port, { ...OLD, agent });

  writeFiles(NEW);
  await waitForLog(/^loaded the changed/);
  // These clients do not trust the new certificate, so they cannot have connected again.
  await openClient.call("CheckLimit", CHECK);
  assert.equal(await peek(http.port, { ...OLD, agent }), 200);

  await connectGrpc(context, grpc.port, NEW).call("CheckLimit", CHECK);
  assert.equal(await peek(http.port, NEW), 200);
  const oldClientTrustingNewServer = { cert: OLD.cert, key: OLD.key, ca: NEW.ca };
  assert.equal(await peek(http.port, oldClientTrustingNewServer), 401);
  assert.notEqual(await expiry(NEW.ca), oldExpiry);
});

for (const wrong of [{ key: NEW.key }, { ca: "" }, { cert: "half" }]) {
  test(`a wrong ${Object.keys(wrong)} file is logged and changes nothing`, async (context) => {
    const { http, writeFiles, waitForLog } = await start(context, mutualTls(), OLD.ca);

    writeFiles(wrong as Record<string, string>);
    await waitForLog(/keeping the old ones/);

    assert.equal(await peek(http.port, OLD), 200);
  });
}

test("a node sends and receives gossip with its renewed certificate", {
  tags: "release",
}, async (context) => {
  const port = await freePort();
  const members = [`127.0.0.1:${port}`];
  const peer = await httpTransport({ listen: "127.0.0.1:0", members, tls: NEW });
  context.onTestFinished(() => peer.close());
  let received = 0;
  const maxMessageBytes = 1_000_000;
  peer.open(() => {
    received += 1;
  }, maxMessageBytes);
  const section = `{ port: ${port}, members: ["${peer.address}"], tls: { cert: cert, key: key, ca: ca } }`;
  const { peers, writeFiles } = await start(
    context,
    `coordination: gossip\npeers: ${section}`,
    OLD.ca,
  );

  await assert.rejects(send(peers!.port, "/", NEW));
  assert.equal(received, 0);

  writeFiles(NEW);
  await eventually(async () => assert.ok(received > 0));
  // The handshake succeeds now. The request itself is no gossip.
  assert.equal((await send(peers!.port, "/", NEW)).status, 400);
});

test("a stop closes connections without a handshake, and answers calls in flight", async (context) => {
  const store = createManualStore();
  const cert = join(FIXTURES, "nodes/certificate.pem");
  const key = join(FIXTURES, "nodes/key.pem");
  const tls = { cert, key, clientCertificate: "required" as const };
  const settings = { tls, policies: PATIENT_POLICIES };
  const { service } = await startTestService(context, settings, { store });
  const { port } = service.addresses.http;
  const socketWithoutHandshake = connect(port, "127.0.0.1").resume();
  const status = peek(port, OLD);
  // The store holds the call until the test allows it.
  await until(() => store.waiting.length === 1);

  const drained = service.drain();
  await once(socketWithoutHandshake, "close");
  store.waiting[0]!.allow();
  assert.equal(await status, 200);
  await drained;
});

test("check and ready work with a token and mutual TLS, and name what is missing", async (context) => {
  const { http, directory } = await start(context, mutualTls() + ACCESS);
  const https = `https://127.0.0.1:${http.port}`;
  const environment = {
    TIDEGATE_TOKEN: "shop",
    TIDEGATE_CA: "nodes/ca.pem",
    TIDEGATE_CERT: "callers/ops.pem",
    TIDEGATE_KEY: "callers/key.pem",
  };
  const check = (changed: object, url = https) => {
    return runHere(["check", "api", "k", "--url", url], { ...environment, ...changed }, FIXTURES);
  };

  assert.match((await check({})).stdout, /^allowed/);
  assert.match((await check({ TIDEGATE_TOKEN: "old" })).stderr, /unknown.*\nSet TIDEGATE_TOKEN/);
  assert.match((await check({ TIDEGATE_CA: "" })).stderr, /not trusted.*\nSet TIDEGATE_CA/);
  assert.match((await check({ TIDEGATE_KEY: "" })).stderr, /must be set together/);
  assert.match(
    (await check({ TIDEGATE_KEY: "none" })).stderr,
    /TIDEGATE_KEY must name a valid PEM/,
  );
  assert.match(
    (await check({}, https.replace("https:", "http:"))).stderr,
    /with https:\/\/ in --url/,
  );

  const ready = await runHere(["ready"], { TIDEGATE_HTTP_PORT: String(http.port) }, directory);
  assert.equal(ready.stdout, "ready\n");
});

test("an admin certificate works for commands, but not for a page of another origin", async (context) => {
  const { admin } = await start(context, mutualTls() + ACCESS);
  const environment = {
    TIDEGATE_CA: "nodes/ca.pem",
    TIDEGATE_CERT: "callers/ops.pem",
    TIDEGATE_KEY: "callers/key.pem",
  };
  const url = `https://127.0.0.1:${admin.port}`;
  const args = ["block", "api", "k", "--reason", "test", "--json", "--url", url];

  assert.match((await runHere(args, environment, FIXTURES)).stdout, /"caller":"ops"/);

  const options = {
    cert: pem("callers/ops"),
    key: NEW.key,
    headers: { origin: "https://example.org" },
  };
  assert.equal((await send(admin.port, "/admin/v1/policies", options)).status, 403);
});

test("a reload asks for a restart after a changed setting of TLS, but not after a renewal", async (context) => {
  const { service, log, directory, writeFiles } = await start(context, mutualTls());
  const restartsWith = async (environment: Record<string, string>) => {
    await service.reload(await loadConfiguration({ environment, directory }));
    return JSON.stringify(log.lines).includes("restart to apply");
  };

  writeFiles(NEW);
  assert.equal(await restartsWith({}), false);
  assert.equal(await restartsWith({ TIDEGATE_TLS_CLIENT_CERTIFICATE: "optional" }), true);
});
