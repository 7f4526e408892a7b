// The formats of the service that outlast a process or pass between versions: its database, its changes and history in
// Redis, and the calls of clients and peers. For each, record() returns a sample as this version writes it, and read()
// proves that this version understands the sample of any version. Counts come from story.ts, and changes of policies
// from writeChanges().

import assert from "node:assert/strict";
import { join } from "node:path";
import { crc32 } from "node:zlib";
import { manualClock } from "tidegate";
import { createClient } from "tidegate-client";
import { eventually } from "tidegate-test-support/eventually";
import { freePort } from "tidegate-test-support/free-port";
import type { RedisServer } from "tidegate-test-support/redis-server";
import type { Scope } from "tidegate-test-support/suite-scope";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { systemTimers } from "../../../packages/control/src/base/timers.ts";
import { createClock } from "../../../packages/control/test/history/support.ts";
import { createConfiguration } from "../../../packages/server/src/configuration.ts";
import {
  type PeerNode,
  throughPeers,
} from "../../../packages/server/src/node/cluster/through-peers.ts";
import { Database } from "../../../packages/server/src/node/database/database.ts";
import type { History } from "../../../packages/server/src/node/history-resources.ts";
import { adminOf, startNode } from "../../../packages/server/test/frontends/admin/support.ts";
import { query } from "../../../packages/server/test/node/counts/support.ts";
import { PROTO_FILE, protobuf } from "../../../packages/server/test/service-support.ts";
import { ACCESS, TOKEN } from "../combinations/service-world.ts";
import type { StoredFormat } from "./format.ts";
import { dumpRedis, type RedisDump, redisWith, SECRET } from "./library-formats.ts";
import {
  DIVISIBLE,
  expectCounts,
  expectStory,
  POLICIES,
  runningClock,
  START,
  writeCounts,
  writeStory,
} from "./story.ts";

/** The rows of the database, by "table/key". */
export type DataFiles = Record<string, string>;

const SELECT_ALL_ROWS = `SELECT 'meta/' || name AS path, value FROM meta WHERE name != 'owner'
  UNION ALL SELECT 'counts/' || id, page FROM counts UNION ALL SELECT 'changes/' || id, page FROM changes
  UNION ALL SELECT 'history/' || name, step FROM history`;

/** Writes the rows into the database that a service with port 0 opens, and closes it again. */
async function writeDatabase(directory: string, files: DataFiles) {
  const database = await new Database().open(join(directory, "port-0"), "");
  for (const [path, text] of Object.entries(files)) {
    const [table, key] = path.split("/") as [string, string];
    // Only the table of counts has a column for a checksum.
    const checksum = table === "counts" ? `${crc32(text)},` : "";
    await database.write([`INSERT INTO ${table} VALUES (?, ${checksum} ?)`, key, text]);
  }
  await database.close();
  return database;
}

/** Starts a service on a database that has the given rows, and connects a client. */
export async function startWith(context: Scope, files: DataFiles = {}, settings = {}) {
  const directory = temporaryFolder("admin");
  const database = await writeDatabase(directory, files);

  const configuration = await createConfiguration({
    ports: { http: 0, grpc: 0, admin: 0 },
    data: { directory },
    access: {
      ...ACCESS,
      anonymous: { permissions: ["check", "hold", "choose", "reset", "block"] },
    },
    policies: POLICIES,
    ...settings,
  });

  // A node that reads files must not start before the time at which they were written.
  const laterMs = Object.keys(files).length > 0 ? 60_000 : 0;
  const clock = configuration.peers ? runningClock(laterMs) : manualClock(new Date(START));
  const { timers } = createClock(START);
  const started = await startNode(context, configuration, { clock, timers });
  const node = { ...started, ...adminOf(started.service.addresses.admin.port, TOKEN) };

  const url = `http://127.0.0.1:${node.service.addresses.http.port}`;
  const client = createClient({ url, timeout: "1m" });
  context.onTestFinished(() => client.close());
  const history = () => node.call<History>("GET", "/history");
  /** Stops the service, and returns the rows of its database, or of a copy with this ending. */
  async function stop(ending = ""): Promise<DataFiles> {
    await node.service.drain();
    return Object.fromEntries(query(database.path + ending, SELECT_ALL_ROWS).map(Object.values));
  }
  return { ...node, url, client, history, stop };
}

type StartedNode = Awaited<ReturnType<typeof startWith>>;

// The database, and Redis

/** Makes nine changes, which include one of each kind and an undo. Then makes three checks for the history. */
async function writeChanges(node: StartedNode): Promise<void> {
  const limits = [{ algorithm: "fixed-window", limit: 77, window: "1d" }];
  await node.call("PUT", "/policies/added", { definition: { limits } });
  await node.override({ key: "vip:*", limits }, "fixed");
  await node.override({ key: "bob", plan: "pro" }, "saas");
  await node.override({ key: "eve", blocked: true, until: "2099-01-01T00:00:00Z" }, "fixed");
  await node.undo(await node.override({ key: "sam", blocked: true }, "fixed"));
  await node.call("POST", "/policies/fixed/reset", { key: "nobody" });
  await node.override({ key: "10.0.0.0/8", unlimited: true }, "fixed");
  await node.override({ key: "kim", limits: [{ ...limits[0], name: "deal" }], only: true }, "saas");

  // Of 77 units, the first and the second check take 75. The third is denied.
  for (const cost of [70, 5, 3]) await node.check("ann", cost, "added");
}

async function expectChanges({ client, changes, history, status }: StartedNode): Promise<void> {
  await eventually(async () => {
    const { policies, gaps } = await history();
    const { allowed, denied } = policies.find(({ policy }) => policy === "added")!;
    assert.deepEqual({ allowed, denied, gaps }, { allowed: 2, denied: 1, gaps: [] });
  });

  assert.equal((await changes()).length, 9);

  const usage = (policy: string, key: string) => client.usage({ policy, key });
  assert.equal((await usage("added", "k")).limits[0]!.limit, 77);
  assert.equal((await usage("fixed", "vip:1")).limits[0]!.limit, 77);
  assert.equal((await usage("saas", "bob")).plan, "pro");
  assert.equal((await usage("fixed", "eve")).blocked, true);
  assert.equal((await usage("fixed", "sam")).blocked, false, "that block was undone");
  const beyondLimit = await client.peek({ policy: "fixed", key: "10.1.2.3", cost: 11 });
  assert.ok(beyondLimit.allowed, "an unlimited key gets more than the policy's 10 units");
  assert.deepEqual(
    (await usage("saas", "kim")).limits.map(({ name }) => name),
    ["deal"],
  );
  assert.ok((await status()).nodes.length > 0);
}

/** Counts, the log of changes, and history. */
export const dataFiles: StoredFormat<DataFiles> = {
  async record(context) {
    const node = await startWith(context);
    await writeStory(node.client);
    await writeChanges(node);
    return node.stop();
  },
  async read(context, files) {
    const node = await startWith(context, files);
    await expectStory(node.client);
    await expectChanges(node);
  },
};

/** A node that is its only member. */
export async function aloneWithGossip() {
  const port = await freePort();
  const peers = { port, members: [`127.0.0.1:${port}`], secret: SECRET };
  return { coordination: "gossip", peers, policies: DIVISIBLE, history: { enabled: false } };
}

export const gossipFiles: StoredFormat<DataFiles> = {
  async record(context) {
    const node = await startWith(context, {}, await aloneWithGossip());
    await writeCounts(node.client);
    return node.stop();
  },
  async read(context, files) {
    const node = await startWith(context, files, await aloneWithGossip());
    await expectCounts(node.client);
  },
};

/** The counts stay in the node, which has the clock of the samples. */
export function withRedis(store: string) {
  const central = { ...POLICIES.fixed, coordination: "central" };
  return { store, coordination: "local", policies: { ...POLICIES, central } };
}

/** The log of changes, history, and the report of a node. */
export const redisOfServices: StoredFormat<RedisDump> = {
  async record(context) {
    const redis = await redisWith(context);
    const node = await startWith(context, {}, withRedis(redis.url));
    await eventually(node.service.storeAnswers);

    await writeChanges(node);
    await node.status();

    // Dump the report while the node runs, and the history after it has stopped.
    const live = await eventually(async () => {
      const dump = await dumpRedis(redis, "*{admin}:*");
      assert.match(Object.keys(dump).join(), /:nodes.*:report:/);
      return dump;
    });

    await node.stop();
    return { ...live, ...(await dumpRedis(redis, "*{admin}:history:*")) };
  },
  async read(context, dump) {
    const redis = await redisWith(context, dump);
    const node = await startWith(context, {}, withRedis(redis.url));
    await expectChanges(node);
    await expectReport(node, redis, dump);
  },
};

/** Lists the node of a dump's report as alive, since the list drops a node that has been silent for a minute. */
export async function listNodeOf({ client }: RedisServer, dump: RedisDump) {
  const key = Object.keys(dump).find((candidate) => candidate.includes(":report:"))!;
  const name = key.split(":report:")[1]!;
  await client.zadd("tidegate:{admin}:nodes", Date.now(), name);
  return { key, name };
}

async function expectReport(node: StartedNode, redis: RedisServer, dump: RedisDump) {
  await eventually(async () => {
    const { name } = await listNodeOf(redis, dump);
    const { nodes } = await node.status();
    assert.equal(nodes.find((candidate) => candidate.name === name)?.startedAt, START);
  });
}

// The calls of clients

/** The bodies of `POST /v1/batch`, which the clients of all languages use. */
export const clientCalls: StoredFormat<[request: string, response: string][]> = {
  async record(context) {
    const { url } = await startWith(context);
    const calls: [string, string][] = [];
    const fetchAndRecord = async (address: string, init: RequestInit) => {
      const response = await fetch(address, init);
      calls.push([String(init.body), await response.clone().text()]);
      return response;
    };
    const client = createClient({ url, timeout: "1m", fetch: fetchAndRecord });

    await writeStory(client);
    await expectStory(client);
    await client.close();
    return calls;
  },
  async read(context, calls) {
    // An earlier client and this service. An answer may gain fields.
    const { http } = await startWith(context);
    for (const [request, response] of calls) {
      const { catalog: _, ...expected } = JSON.parse(response);
      assert.partialDeepStrictEqual((await http("POST", "/v1/batch", request)).json, expected);
    }

    await expectClientReads(calls.map(([, response]) => response));
  },
};

/** This client, and the responses of another version of the service. */
export async function expectClientReads(responses: string[]): Promise<void> {
  const replay = async () => new Response(responses.shift());
  const client = createClient({ url: "http://service", timeout: "1m", fetch: replay });
  await writeStory(client);
  await expectStory(client);
  await client.close();
}

const ANN = { policy: "fixed", key: "ann" };
const HELD = { id: "job-1", ttl_ms: 60_000, requests: [{ ...ANN, cost: 2 }] };
/** By method, a request. They run in this order on one service. */
const GRPC_CALLS: Record<string, object> = {
  CheckLimit: { ...ANN, cost: 3, id: "order-1" },
  Reserve: HELD,
  Extend: { reservation: HELD },
  Settle: { reservation: HELD, used: [{ cost: 1 }] },
  Refund: { ...ANN, cost: 2 },
  GetUsage: { requests: [ANN] },
  Block: { ...ANN, duration_ms: 60_000 },
  GetStatus: ANN,
  Reset: ANN,
};

function typesOf(method: string) {
  const root = new protobuf.Root().loadSync(PROTO_FILE, { keepCase: true });
  const { requestType, responseType } = root.lookupService("RateLimiter").methods[method]!;
  return {
    requestType: root.lookupType(`tidegate.v1.${requestType}`),
    responseType: root.lookupType(`tidegate.v1.${responseType}`),
  };
}

/** The bytes of a request and its response, in Base64, and the response with the names of its fields. */
type GrpcCall = [method: string, request: string, response: string, decoded: object];

export const grpcCalls: StoredFormat<GrpcCall[]> = {
  async record(context) {
    const { grpc } = await startWith(context);
    const calls: GrpcCall[] = [];
    for (const [method, fields] of Object.entries(GRPC_CALLS)) {
      const { requestType, responseType } = typesOf(method);
      const request = Buffer.from(requestType.encode(fields).finish());
      const response = await grpc.callBytes(method, request);
      const decoded = responseType.decode(response).toJSON();
      calls.push([method, request.toString("base64"), response.toString("base64"), decoded]);
    }
    return calls;
  },
  async read(context, calls) {
    const { grpc } = await startWith(context);
    for (const [method, request, recordedResponse, expected] of calls) {
      const presentResponse = await grpc.callBytes(method, Buffer.from(request, "base64"));
      const { responseType } = typesOf(method);
      for (const bytes of [Buffer.from(recordedResponse, "base64"), presentResponse]) {
        assert.partialDeepStrictEqual(responseType.decode(bytes).toJSON(), expected);
      }
    }
  },
};

// The calls of peers

/** Returns a peer whose requests go to `request`, and the function that serves those of others. */
export function openAdminPeer(request = async (_: Uint8Array): Promise<Uint8Array> => Buffer.of()) {
  const asked: unknown[][] = [];
  const recordAs =
    (name: string) =>
    async (...given: unknown[]) =>
      asked.push([name, ...given]);
  const replica = { read: recordAs("read"), write: recordAs("write") };
  const node = { replica, steps: recordAs("steps"), report: recordAs("report") };
  let serve!: typeof request;

  const cluster = throughPeers(node as unknown as PeerNode, {
    transport: {
      address: "b",
      request: (_, bytes) => request(bytes),
      serve(handler) {
        serve = handler;
      },
    },
    peers: () => [{ address: "a", state: "reachable" }],
    secrets: [SECRET],
    timers: systemTimers,
  });
  return { cluster, serve, asked };
}

const PAGE = { stepMs: 60_000, starts: [0] };
const WRITE = { added: [[1, "a change"] as const], removed: [] };

/** The signed requests for changes, history and reports, in Base64. Their contents are those of the files. */
export const peerRequests: StoredFormat<string[]> = {
  async record() {
    const requests: string[] = [];
    const { cluster } = openAdminPeer((bytes) => {
      requests.push(Buffer.from(bytes).toString("base64"));
      return openAdminPeer().serve(bytes);
    });
    await cluster.primary().read(5, 7);

    await cluster.primary().write(WRITE);
    await cluster.peerSteps!(PAGE, new Set());
    await cluster.reports();
    return requests;
  },
  async read(_, requests) {
    const { serve, asked } = openAdminPeer();
    for (const request of requests) await serve(Buffer.from(request, "base64"));
    assert.deepEqual(asked, [["read", 5, 7], ["write", WRITE], ["steps", PAGE], ["report"]]);
  },
};
