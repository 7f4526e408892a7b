// The faults of the serverless stores: Durable Objects in the real workerd, and Upstash's client on a real Redis.
// `faultSuite` puts a store through each fault, and compares what it does with its column in docs/store-faults.md. This
// file supplies the causes. An outage returns the `reason` that the limiter must report and a `repair`. A text in place
// of a function is the table's cell for a fault that cannot be caused. The limiters run in this process, so that a
// proxy can stand between them and the store.

import assert from "node:assert/strict";
import { createRequire } from "node:module";
import { join } from "node:path";
import { durableObjectStore } from "tidegate/cloudflare";
import { redisStore } from "tidegate/redis";
import { startRedis } from "tidegate-test-support/redis-server";
import { startRestFront } from "tidegate-test-support/rest-front";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import { type TestContext, test } from "vitest";
import { NETWORK_CAUSES, startNetwork } from "../../behaviour/store-faults/network.ts";
import { REDIS_CAUSES } from "../../behaviour/store-faults/redis-causes.ts";
import { PASSWORD } from "../../behaviour/store-faults/scene.ts";
import { faultSuite } from "../../behaviour/store-faults/suite.ts";
import { serveIsolates } from "./isolates.ts";
import { bin, install, project, run, serveWorker, WORKERD } from "./project.ts";

await install(WORKERD, ["@upstash/redis@1.41.1", "pg@8.23.1"]);
const { Redis } = createRequire(join(project, "package.json"))("@upstash/redis");

/** The causes and cells that both stores share. */
const SERVERLESS_CAUSES = {
  ...NETWORK_CAUSES,
  moved: "no own connection",
  demoted: "no own connection",
  slowStart: "no own connection",
  idleClosed: "no own connection",
  busyStart: "no own connection",
  paused: "no own connection",
  reopened: "no own connection",
  emptied: "**no warning**",
  snapshot: "**no warning**",
  volatile: "no such setting",
  locked: "no locks",
  stuck: "no locks",
};

/** Starts programs/objects.mjs behind a fault proxy. All counts are in one object, in which `query` runs SQL. */
async function startObjects(context: TestContext) {
  const workerd = await serveIsolates("objects.mjs", 1);
  context.onTestFinished(workerd.kill);
  const url = workerd.urls[0]!;
  const network = await startNetwork(context, Number(new URL(url).port));
  const getByName = (name: string) => ({
    fetch: (_url: string, init: RequestInit) =>
      fetch(`http://${network.address()}/object/${name}`, init),
  });
  const query = (body: string) => fetch(`${url}/object/tidegate-0`, { method: "PUT", body });
  const createStore = () =>
    durableObjectStore({ binding: { getByName }, waitUntil() {}, objects: 1 });
  return { ...network, workerd, url, query, createStore };
}

faultSuite("Durable Objects", startObjects, {
  ...SERVERLESS_CAUSES,
  async down({ url }) {
    await fetch(`${url}/fault/failing`);
    return {
      reason: /Durable Object tidegate-0 .*the class TidegateCounts/,
      repair: () => fetch(`${url}/fault/none`),
    };
  },
  password: "no password",
  permission: "no permissions",
  readOnly: "never read-only",
  // An object holds gigabytes, so a trigger raises the error of a full one.
  async full({ query }) {
    await query(
      "CREATE TRIGGER no_room BEFORE INSERT ON tidegate_counts BEGIN SELECT RAISE(FAIL, 'full'); END",
    );
    return { reason: /Durable Object tidegate-0/, repair: () => query("DROP TRIGGER no_room") };
  },
  async restart({ workerd }) {
    await workerd.kill();
    return { reason: /fetch failed/, repair: workerd.start };
  },
  frozen({ workerd }) {
    workerd.signal("SIGSTOP");
    return { reason: /no answer/, repair: () => workerd.signal("SIGCONT") };
  },
  flood: "**only if Cloudflare reports overload**",
  evicts: "never evicts",
  // The state of the key k gets a format version, 99, that the store does not know.
  otherVersion: ({ query }) =>
    query("UPDATE tidegate_counts SET state = '[99,[],[]]' WHERE name = 'k:api:k'"),
  damaged: ({ query }) =>
    query("UPDATE tidegate_counts SET state = 'damaged' WHERE name = 'k:api:k'"),
});

/** Starts Redis, a server with Upstash's REST protocol in front of it, and a fault proxy in front of that. */
async function startUpstash(context: TestContext) {
  const server = await startRedis();
  context.onTestFinished(() => server.stop());
  async function startFront(token = PASSWORD) {
    const front = await startRestFront(server, token);
    context.onTestFinished(front.stop);
    return front;
  }
  const front = await startFront();
  const network = await startNetwork(context, front.port);
  /** Gives the address to a new REST server. */
  async function replaceFront(token?: string) {
    network.proxy.leadTo((await startFront(token)).port);
    network.proxy.disconnect();
  }
  const connect = () => new Redis({ url: `http://${network.address()}`, token: PASSWORD });
  return {
    ...network,
    server,
    front,
    context,
    replaceFront,
    createStore: () => redisStore({ client: connect() }),
  };
}

faultSuite("Upstash", startUpstash, {
  ...SERVERLESS_CAUSES,
  ...REDIS_CAUSES,
  flood({ bypass, context }) {
    // The REST server shares this process with the flood, so a busy machine can delay one of its answers for a second.
    context.onTestFinished(extendTimeouts());
    bypass();
  },
  async password({ replaceFront }) {
    await replaceFront("another");
    return { reason: /WRONGPASS/, repair: replaceFront };
  },
  restart({ front, replaceFront }) {
    front.stop();
    return { reason: /closed|ECONNRESET|EPIPE/, repair: replaceFront };
  },
});

test("a Worker rejects PostgreSQL, and names the store to use", async (context) => {
  // pg requires modules of Node.
  const banner = 'import { createRequire } from "node:module"; const require = createRequire("/");';
  const options = ["--bundle", "--format=esm", "--platform=node", `--banner:js=${banner}`];
  await run(bin("esbuild"), "postgres-worker.mjs", ...options, "--outfile=with-pg.mjs");
  const { url } = await serveWorker(context, "with-pg.mjs");

  assert.match(await (await fetch(url)).text(), /url needs a socket.*durableObjectStore/);
});
