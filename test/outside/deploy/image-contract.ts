// The container image: its size, its files, and that it works isolated, with all commands and all protocols. The image
// is built once, and each container runs in a sandbox (image-container.ts). A service listens on its default ports,
// which are fixed, so image.test.ts starts this file in a network of its own.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { codeBlocks } from "tidegate-test-support/code-blocks";
import { assertServesDashboard } from "tidegate-test-support/dashboard-files";
import { eventually } from "tidegate-test-support/eventually";
import { startRedis } from "tidegate-test-support/redis-server";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { type TestContext, test } from "vitest";
import { parse } from "yaml";
import { createGrpcClient } from "../../../packages/server/test/service-support.ts";
import { buildImage, REPOSITORY } from "./image-build.ts";
import { type ContainerOptions, startContainer } from "./image-container.ts";

const HTTP_PORT = 8080;
const GRPC_PORT = 8081;
const ADMIN_PORT = 8082;

const directory = temporaryFolder("image");
const image = buildImage(directory);
/** Makes `find` print the path, size and mode of all but directories. */
const LIST_FILES = ["!", "-type", "d", "-printf", "%P %s %m\\n"];
const files = execFileSync("find", [image.root, ...LIST_FILES], { encoding: "utf8" })
  .trim()
  .split("\n")
  .map((line) => {
    const [path, size, mode] = line.split(" ");
    return { path: path!, size: Number(size), mode: Number.parseInt(mode!, 8) };
  });

const READABLE_BY_OTHERS = 0o004;

/** Every file of the image fits one of these. */
const EXPECTED = [
  // The programs, and what they need of a system.
  /^usr\/bin\/(node|tidegate)$/,
  /^bin\/ratelimit$/,
  /^lib(64)?\/.*\.so\.\d+$/,
  /^etc\/(passwd|group)$/,
  /^usr\/share\/doc\/[^/]+\/copyright$/,
  // Our two packages.
  /^opt\/tidegate\/packages\/(tidegate|server)\/(package\.json|LICENSE)$/,
  /^opt\/tidegate\/packages\/(tidegate|server)\/dist\/.*\.(c?js|lua)$/,
  /^opt\/tidegate\/packages\/(tidegate|server)\/dist\/LICENSES\.txt$/,
  /^opt\/tidegate\/packages\/server\/(bin|proto)\/.*\.(js|proto)$/,
  /^opt\/tidegate\/packages\/server\/(tidegate\.(example\.yaml|schema\.json)|(admin-)?openapi\.json)$/,
  // Their dependencies, with only code, data and licences.
  /^opt\/tidegate\/node_modules\/tidegate$/,
  /^opt\/tidegate\/.*node_modules\/.*(\.([cm]?js|json|proto)|\/licen[cs]e[^/]*)$/i,
];

test("the image has at most 140 MiB, and 55 MB to pull", (t) => {
  const bytes = files.reduce((sum, { size }) => sum + size, 0);
  t.annotate(
    `${(bytes / 2 ** 20).toFixed(1)} MiB, ${(image.packedBytes / 1e6).toFixed(1)} MB to pull`,
  );

  assert.ok(bytes <= 140 * 2 ** 20, `${bytes} bytes`);
  assert.ok(image.packedBytes <= 55e6, `${image.packedBytes} bytes to pull`);
});

test("the image has no unexpected file, and its user can read all", () => {
  const paths = files.map(({ path }) => path);
  const unexpected = paths.filter((path) => !EXPECTED.some((pattern) => pattern.test(path)));
  assert.deepEqual(unexpected, []);

  const unreadable = files.filter(({ mode }) => (mode & READABLE_BY_OTHERS) === 0);
  assert.deepEqual(unreadable, []);
});

test("the image has public certificate authorities", async () => {
  const { output } = await runToEnd(["node", "-p", "require('node:tls').rootCertificates.length"]);
  assert.ok(Number(output) > 100, output);
});

test("the image has the versions of package-lock.json", () => {
  const read = (...path: string[]) => JSON.parse(readFileSync(join(...path), "utf8"));
  const { packages } = read(REPOSITORY, "package-lock.json");
  const manifests = files.filter(({ path }) =>
    /node_modules\/(@[^/]+\/)?[^/]+\/package\.json$/.test(path),
  );

  assert.ok(manifests.length > 20);
  for (const { path } of manifests) {
    const name = path.replace("opt/tidegate/", "").replace("/package.json", "");
    assert.equal(read(image.root, path).version, packages[name].version, name);
  }
});

/** Runs a command in a new container, and returns its exit code and output. */
async function runToEnd(command: readonly string[], options?: ContainerOptions) {
  return (await startContainer(image, command, options)).ended;
}

/** Starts a service and waits for its health check. */
async function serve(t: TestContext, options?: ContainerOptions) {
  const service = await startContainer(image, undefined, options);
  t.onTestFinished(async () => {
    await service.stop();
  });
  const check = async () => {
    const { code, output } = await runToEnd(image.healthCheck, options);
    assert.equal(code, 0, output);
  };
  await eventually(check, 60_000).catch(async (cause) => {
    throw new Error(`${cause.message}The service wrote: ${(await service.stop()).output}`);
  });
  return service;
}

/** Sends a POST if there is a body, and else a GET. Requires the status 200. */
async function fetchJson(
  port: number,
  path: string,
  body?: object,
): Promise<Record<string, unknown>> {
  const response = await fetch(`http://127.0.0.1:${port}${path}`, {
    method: body === undefined ? "GET" : "POST",
    headers: { "content-type": "application/json" },
    body: body === undefined ? null : JSON.stringify(body),
  });
  assert.equal(response.status, 200);
  return (await response.json()) as Record<string, unknown>;
}

type GrpcClient = ReturnType<typeof createGrpcClient>;

/** Stands in for a codec: the calls of the two standard services below use raw Protobuf. */
const asBytes = (bytes: Buffer) => bytes;

async function assertGrpcIsHealthy(grpc: GrpcClient): Promise<void> {
  const health = await new Promise<Buffer | undefined>((resolve, reject) => {
    const path = "/grpc.health.v1.Health/Check";
    grpc.channel.makeUnaryRequest(path, asBytes, asBytes, Buffer.alloc(0), (error, answer) => {
      return error === null ? resolve(answer) : reject(error);
    });
  });
  // Field 1, `status`, with the value 1.
  assert.deepEqual(health, Buffer.from([8, 1]), "the status is SERVING");
}

async function assertReflectionListsService(grpc: GrpcClient): Promise<void> {
  const reflection = grpc.channel.makeBidiStreamRequest(
    "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo",
    asBytes,
    asBytes,
  );
  // Field 7, `list_services`, with an empty value.
  reflection.end(Buffer.from([0x3a, 0]));
  const [services] = await once(reflection, "data");
  assert.match(String(services), /tidegate\.v1\.RateLimiter/);
}

test("a container serves examples over HTTP and gRPC, and SIGTERM ends it with 0", async (t) => {
  const service = await serve(t);
  const grpc = createGrpcClient(GRPC_PORT);
  t.onTestFinished(() => grpc.close());

  // The example policy `login` has a capacity of 5, which both protocols share.
  const request = { policy: "login", key: "user:42" };
  assert.equal((await fetchJson(HTTP_PORT, "/v1/check", request)).remaining, 4);
  assert.equal((await grpc.call("CheckLimit", request)).remaining, 3);

  assert.ok((await fetchJson(HTTP_PORT, "/openapi.json")).paths);
  assert.equal((await fetch(`http://[::1]:${HTTP_PORT}/readyz`)).status, 200);
  const metrics = await fetch(`http://127.0.0.1:${ADMIN_PORT}/metrics`);
  assert.match(await metrics.text(), /^rate_limiter_/m);
  await assertServesDashboard(ADMIN_PORT);

  await assertGrpcIsHealthy(grpc);
  await assertReflectionListsService(grpc);

  const { code, output } = await service.stop();
  assert.equal(code, 0);
  for (const line of output.trimEnd().split("\n"))
    assert.equal(JSON.parse(line).service, "tidegate");
  assert.equal((await runToEnd(image.healthCheck)).code, 1);
});

test("a command in the container finds the admin token, which strangers need too", async (t) => {
  const options = { volume: mkdtempSync(join(directory, "volume-")) };
  await serve(t, options);

  assert.equal((await runToEnd(["tidegate", "policy", "list"], options)).code, 0);
  assert.match(
    (await runToEnd(["tidegate", "token", "show"], options)).output,
    /:8082\/#token=tg_/,
  );
  // Without the volume, a command has no token.
  assert.equal((await runToEnd(["tidegate", "policy", "list"])).code, 2);
});

test("the volume keeps a block for the next container, also with a token and tracing", async (t) => {
  const token = (await runToEnd(["tidegate", "token", "new"])).output.split("\n", 1)[0]!;
  const environment = {
    TIDEGATE_ADMIN_TOKEN: token,
    TIDEGATE_TRACING_URL: "http://127.0.0.1:4318",
  };
  const options = { environment, volume: mkdtempSync(join(directory, "volume-")) };

  const firstService = await serve(t, options);
  const block = ["tidegate", "block", "api", "user:7", "--reason", "test"];
  const withoutToken = await runToEnd(block);
  assert.equal(withoutToken.code, 2);
  const withToken = await runToEnd(block, { environment: { TIDEGATE_TOKEN: token } });
  assert.equal(withToken.code, 0);

  await firstService.stop();
  await serve(t, options);
  assert.equal(
    (await fetchJson(HTTP_PORT, "/v1/check", { policy: "api", key: "user:7" })).allowed,
    false,
  );
});

test("every command works", async (t) => {
  await serve(t);
  const example = "/opt/tidegate/packages/server/tidegate.example.yaml";
  const log = join(directory, "log.csv");
  writeFileSync(log, "ms,key\n0,a\n1,a\n");
  // The image listens on all addresses, so a file that it is to serve needs `access`.
  const config = join(directory, "checked.yaml");
  const access = { anonymous: { permissions: ["check"] } };
  const api = { limits: [{ algorithm: "fixed-window", limit: 1, window: "1m" }] };
  writeFileSync(config, JSON.stringify({ access, policies: { api } }));
  const options = { mounts: { "/tmp/log.csv": log, "/tmp/tidegate.yaml": config } };
  const commands = [
    "--version",
    "check api user:42",
    "config check /tmp/tidegate.yaml",
    `simulate /tmp/log.csv --policy api --config ${example}`,
  ];

  for (const command of commands) {
    const { code, output } = await runToEnd(
      [image.process.args[0]!, ...command.split(" ")],
      options,
    );
    assert.equal(code, 0, `${command}: ${output}`);
  }
});

/** Writes the file to a directory that containers mount. */
function configure(yaml: string): string {
  const place = mkdtempSync(join(directory, "configuration-"));
  writeFileSync(
    join(place, "tidegate.yaml"),
    `access: { anonymous: { permissions: [check, reserve] } }\n${yaml}`,
  );
  return place;
}

/** Answers a DNS query (RFC 1035) for an IPv4 address with 127.0.0.1, and any other with no record. */
function answerDnsQuery(query: Buffer): Buffer {
  const headerBytes = 12;
  const typeA = 1;
  // The question is a name that ends with a zero, two bytes of type, and two of class.
  const nameEnd = query.indexOf(0, headerBytes);
  const question = query.subarray(headerBytes, nameEnd + 5);
  const isForIpv4 = query[nameEnd + 2] === typeA;

  const id = query.subarray(0, 2);
  // The flags of a response, and the numbers of questions, answers and two other kinds of records.
  const header = isForIpv4 ? "81800001000100000000" : "81800001000000000000";
  // A pointer to the name, type A, class IN, a TTL of 9 s, and the four bytes of the address.
  const record = isForIpv4 ? "c00c000100010000000900047f000001" : "";
  return Buffer.concat([id, Buffer.from(header, "hex"), question, Buffer.from(record, "hex")]);
}

/** Starts the only DNS server of this network. */
async function startDns(t: TestContext): Promise<void> {
  const server = createSocket("udp4");
  server.on("message", (query, { port, address }) => {
    server.send(answerDnsQuery(query), port, address);
  });
  server.bind(53, "127.0.0.1");
  await once(server, "listening");
  t.onTestFinished(() => {
    server.close();
  });
}

test("a mounted file is served: Redis by DNS and TLS, and days of a time zone", async (t) => {
  await startDns(t);
  const tls = join(REPOSITORY, "test", "fixtures", "tls");
  const certificate = join(tls, "certificate.pem");
  const keyPair = ["--tls-cert-file", certificate, "--tls-key-file", join(tls, "key.pem")];
  const args = ["--tls-port", "6380", ...keyPair, "--tls-auth-clients", "no"];
  const redis = await startRedis({ args });
  t.onTestFinished(() => redis.stop());

  const limit = "{ algorithm: calendar-window, limit: 10, per: day, timeZone: Europe/Berlin }";
  const resolver = join(directory, "resolv.conf");
  writeFileSync(resolver, "nameserver 127.0.0.1\n");
  // The container has no /etc/hosts, so the name localhost is looked up too.
  const yaml = `store: rediss://localhost:6380\npolicies: { daily: { limits: [${limit}] } }\n`;
  const mounts = {
    "/etc/tidegate": configure(yaml),
    "/etc/resolv.conf": resolver,
    "/tmp/authority.pem": certificate,
  };

  await serve(t, { mounts, environment: { NODE_EXTRA_CA_CERTS: "/tmp/authority.pem" } });
  await eventually(async () => {
    const decision = await fetchJson(HTTP_PORT, "/v1/check", { policy: "daily", key: "user:42" });
    assert.equal(decision.source, "store");
    // The window ends at midnight in Berlin, so the image knows the time zones.
    const end = new Date(Date.now() + Number(decision.resetAfterMs));
    assert.match(end.toLocaleTimeString("en-GB", { timeZone: "Europe/Berlin" }), /^00:0/);
  });
});

test("two containers share their counts by gossip", async (t) => {
  const members = "members: [127.0.0.1:8083, 127.0.0.1:8093]";
  const limit = "{ algorithm: token-bucket, capacity: 100, refill: 1/d }";
  const yaml = `coordination: gossip\npeers: { ${members} }\npolicies: { api: { limits: [${limit}] } }\n`;
  const mounts = { "/etc/tidegate": configure(yaml) };
  const environment = {
    TIDEGATE_HOST: "127.0.0.1",
    TIDEGATE_PEERS_SECRET: "a secret of this test alone",
  };
  const portsOfSecondNode = {
    TIDEGATE_HTTP_PORT: "8090",
    TIDEGATE_GRPC_PORT: "8091",
    TIDEGATE_ADMIN_PORT: "8092",
    TIDEGATE_PEERS_PORT: "8093",
  };

  await Promise.all([
    serve(t, { mounts, environment }),
    serve(t, { mounts, environment: { ...environment, ...portsOfSecondNode } }),
  ]);

  // The first node takes 10 of the 100 units, and the second learns of it.
  await fetchJson(HTTP_PORT, "/v1/check", { policy: "api", key: "user:42", cost: 10 });
  await eventually(async () => {
    assert.equal((await fetchJson(8090, "/v1/status?policy=api&key=user:42")).remaining, 90);
  });
});

/** Returns read-only mounts: Envoy's limits at `mountPath`, a hosts file, and an empty data directory. */
function prepareReadOnlyMounts(mountPath: string): Record<string, string> {
  const folder = mkdtempSync(join(directory, "limits-"));
  const limit = "{ unit: day, requests_per_unit: 1000 }";
  const rules = `{ domain: edge, descriptors: [{ key: user, rate_limit: ${limit} }] }`;
  writeFileSync(join(folder, "config.yaml"), rules);
  writeFileSync(join(directory, "hosts"), "127.0.0.1 localhost\n");

  mkdirSync(join(image.root, mountPath), { recursive: true });
  return {
    [mountPath]: folder,
    "/etc/hosts": join(directory, "hosts"),
    "/var/lib/tidegate": mkdtempSync(join(directory, "read-only-")),
  };
}

test("/bin/ratelimit runs the container of the page as user 65534, with nothing writable", async (t) => {
  const container = parse(codeBlocks("docs/coming-from/envoy-ratelimit.md")[0]!.code);
  const redis = await startRedis({ port: 6379 });
  t.onTestFinished(() => redis.stop());

  const [{ mountPath }] = container.volumeMounts;
  const options = {
    mounts: prepareReadOnlyMounts(mountPath),
    // Each entry of `env` is { name, value }.
    environment: Object.fromEntries(container.env.map(Object.values)),
  };
  const asNobody = { ...image, process: { ...image.process, user: { uid: 65534, gid: 65534 } } };
  const { port, path } = container.livenessProbe.httpGet;

  // Kubernetes replaces the entry point by the command. Compose appends the command to it.
  for (const command of [container.command, [image.process.args[0], ...container.command]]) {
    const service = await startContainer(asNobody, command, options);
    t.onTestFinished(async () => {
      await service.stop();
    });
    await eventually(async () => {
      assert.equal(await (await fetch(`http://127.0.0.1:${port}${path}`)).text(), "OK");
      const descriptors = [{ entries: [{ key: "user", value: "ann" }] }];
      assert.equal(
        (await fetchJson(HTTP_PORT, "/json", { domain: "edge", descriptors })).overallCode,
        "OK",
      );
    });

    const metrics = await (await fetch("http://127.0.0.1:9090/metrics")).text();
    assert.match(
      metrics,
      /^ratelimit_service_rate_limit_within_limit{domain="edge",key1="user"} 1/m,
    );
    assert.match(metrics, /^process_resident_memory_bytes /m);

    assert.equal((await runToEnd(image.healthCheck)).code, 0);
    const { code, output } = await service.stop();
    assert.equal(code, 0);
    assert.doesNotMatch(output, /"level":"error"|cannot be written|check the configuration/);
  }
});
