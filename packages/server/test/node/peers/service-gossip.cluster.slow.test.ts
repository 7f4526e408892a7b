// Three service processes that gossip: each decides alone, and sends its counts to the others every 200 ms. The tests
// kill, stop and freeze nodes, and check the counts, the log and the metrics. Both policies allow 100 units. A node
// that is cut off may use all 100 of "api", but only its third of "shared".

import assert from "node:assert/strict";
import { globSync } from "node:fs";
import { eventually } from "tidegate-test-support/eventually";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { test } from "vitest";
import { query } from "../counts/support.ts";
import { type ClusterNode, withCluster } from "./cluster.ts";

const FILE = `
coordination: gossip
gossip: { interval: 200ms }
policies:
  api:
    limits: [{ algorithm: fixed-window, limit: 100, window: 365d }]
  shared:
    partition: share
    limits: [{ algorithm: fixed-window, limit: 100, window: 365d }]
`;

const LIMIT = 100;
const SHARE = Math.ceil(LIMIT / 3);
/** After so many denials in a row, a node has nothing more to give. */
const MAX_DENIALS = 50;

const NO_PEERS_MESSAGE = "found no peers: counting alone until one connects";

/** Takes units of "api", and tries again until the node allows them. */
function takeEventually(node: ClusterNode, cost: number): Promise<void> {
  return eventually(async () => assert.equal(await node.check("api", cost), true));
}

/** Waits until all nodes have received the used units of a policy. */
async function waitForUsed(
  nodes: readonly ClusterNode[],
  policy: string,
  used: number,
): Promise<void> {
  for (const node of nodes) {
    await eventually(async () => assert.equal(await node.used(policy), used));
  }
}

/** Takes units one by one, up to the limit, until the node only denies. Returns the allowed units. */
async function takeAll(node: ClusterNode, policy: string): Promise<number> {
  let allowed = 0;
  let denied = 0;
  while (allowed < LIMIT && denied < MAX_DENIALS) {
    if (await node.check(policy)) {
      allowed += 1;
      denied = 0;
    } else denied += 1;
  }
  return allowed;
}

/** Returns the gossip that a node has saved. In a page of its database, that is each line "gNUMBER WORD BASE64". */
function savedIn(folder: string): string {
  const text = query(`${folder}/tidegate.db`, "SELECT page FROM counts").map(({ page }) => page);
  const lines = text.join("\n").matchAll(/^g\d+ \w+ (.+)$/gm);
  return Array.from(lines, ([, line]) => atob(line!)).join();
}

async function assertPeersInReadiness(node: ClusterNode): Promise<void> {
  const { gossip } = await node.ready();
  assert.partialDeepStrictEqual(gossip, { joined: true, address: node.address, nodes: 3 });
  for (const { state, lagMs, since } of gossip.peers) {
    assert.equal(state, "reachable");
    assert.ok(lagMs !== null && lagMs >= 0);
    assert.ok(Number.isFinite(Date.parse(since)));
  }
}

/** Asserts the metrics of a node that has two peers and one key, and has rejected no message. */
async function assertHealthyMetrics(node: ClusterNode): Promise<void> {
  const metric = (name: string) => node.metric(`rate_limiter_gossip_${name}`);
  assert.equal(await metric('peers{state="reachable"}'), 2);
  assert.equal(await metric("keys"), 1);
  assert.equal(await metric("keys_in_debt"), 0);
  assert.equal(await metric("forgiven_units_total"), 0);
  for (const name of ["rounds_total", 'messages_total{direction="received"}', "lag_seconds"]) {
    assert.ok((await metric(name))! > 0, name);
  }
  for (const reason of ["malformed", "unsigned", "version", "too-large", "unlisted"]) {
    assert.equal(await metric(`rejected_total{reason="${reason}"}`), 0);
  }
}

/** Asserts that a node has logged one outcome of its join, and each other node as reachable. */
function assertJoinIsLogged(node: ClusterNode, nodes: readonly ClusterNode[]): void {
  const joined = node.log("joined: received the counts of the other nodes");
  // A node that started long before the others found none. On a busy machine, their answers may also be late.
  const late = node.log("lost the peers before all their counts had arrived");
  assert.equal([...joined, ...node.log(NO_PEERS_MESSAGE), ...late].length, 1);
  for (const other of nodes) {
    if (other !== node) assert.equal(node.changesOf(other).at(-1), "reachable");
  }
}

test("three services share one count and report their peers", async (context) => {
  await withCluster(context, FILE, async (nodes) => {
    // The nodes take turns, until 5 × 20 units have used up the limit.
    let used = 0;
    for (const node of [...nodes, ...nodes].slice(0, 5)) {
      await takeEventually(node, 20);
      used += 20;
      await waitForUsed(nodes, "api", used);
    }
    for (const node of nodes) assert.equal(await node.check("api"), false);

    const [first] = nodes;
    await assertPeersInReadiness(first!);
    await assertHealthyMetrics(first!);
    for (const node of nodes) assertJoinIsLogged(node, nodes);
  });
});

test("a killed node is logged once, and receives the counts after its restart", {
  tags: "release",
}, async (context) => {
  await withCluster(context, FILE, async (nodes) => {
    const [a, b, c] = nodes as [ClusterNode, ClusterNode, ClusterNode];
    await takeEventually(b, 5);
    await waitForUsed(nodes, "api", 5);

    await b.kill("SIGKILL");
    for (const node of [a, c]) {
      await node.waitForReachable(2);
      const gone = await node.peer(b);
      assert.equal(gone?.state, "unreachable");
      assert.match(gone!.reason!, /ECONNREFUSED/);
      assert.equal(node.changesOf(b).at(-1), "unreachable");
      const line = node.log("peer is unreachable").at(-1)!;
      assert.partialDeepStrictEqual(line, {
        level: "warn",
        peer: b.address,
        reachable: 2,
        nodes: 3,
      });
    }

    await takeEventually(a, 5);
    b.restart();
    for (const node of nodes) await node.waitForReachable(3);
    await waitForUsed(nodes, "api", 10);
    assert.deepEqual(a.changesOf(b).slice(-2), ["unreachable", "reachable"]);
    await eventually(async () =>
      assert.equal(await a.metric('rate_limiter_gossip_peers{state="unreachable"}'), 0),
    );
  });
});

test("nodes that are all killed get their counts back from their files, once", {
  tags: "release",
}, async (context) => {
  const directory = temporaryFolder("admin");
  await withCluster(context, `${FILE}data: { directory: ${directory} }`, async (nodes) => {
    const takeOnEach = async (expectedTotal: number) => {
      for (const node of nodes) await takeEventually(node, 5);
      await waitForUsed(nodes, "api", expectedTotal);
    };

    // Three nodes take 5 units each.
    await takeOnEach(15);

    // Once all files have this key, they also have the counts before it.
    await nodes[0]!.http("POST", "/v1/check", { policy: "api", key: "the last call" });
    await eventually(() => {
      const folders = globSync(`${directory}/*`);
      const saved = folders.filter((folder) => savedIn(folder).includes("the last call"));
      assert.equal(saved.length, 3);
    });

    await Promise.all(nodes.map((node) => node.kill("SIGKILL")));
    for (const node of nodes) node.restart();
    for (const node of nodes) {
      await node.waitForReachable(3);
      assert.equal(await node.used("api"), 15);
    }

    await takeOnEach(30);
    // The files must stop changing before their directory is removed.
    await Promise.all(nodes.map((node) => node.kill("SIGKILL")));
  });
});

test("a stopping node sends its remaining counts and leaves", async (context) => {
  await withCluster(context, FILE, async (nodes) => {
    const [a, b, c] = nodes as [ClusterNode, ClusterNode, ClusterNode];
    await takeEventually(c, 7);

    await c.kill("SIGTERM");

    assert.equal(c.log("stopped").length, 1);
    await waitForUsed([a, b], "api", 7);
    for (const node of [a, b]) {
      await eventually(() => assert.equal(node.log("peer left").length, 1));
      assert.equal(
        node.changesOf(c).at(-1),
        "reachable",
        "it left, and is not reported as unreachable",
      );
    }
  });
});

test("a frozen node is unreachable; each side uses the whole limit or its share, by policy", {
  tags: "release",
}, async (context) => {
  await withCluster(context, FILE, async (nodes) => {
    const [a, b, c] = nodes as [ClusterNode, ClusterNode, ClusterNode];

    for (const node of [b, c]) node.freeze();
    await a.waitForReachable(1);
    assert.match((await a.peer(b))!.reason!, /^no (answer|connection) (for|within)/);
    assert.equal(await takeAll(a, "api"), LIMIT);
    const share = await takeAll(a, "shared");
    assert.ok(share >= 1 && share <= SHARE, `${share} units`);

    for (const node of [b, c]) node.thaw();
    for (const node of nodes) await node.waitForReachable(3);
    await waitForUsed(nodes, "api", LIMIT);

    // Together again, the nodes use what is left of "shared".
    let allowed = share;
    for (const [index, node] of nodes.entries()) {
      allowed += await takeAll(node, "shared");
      // A node that does not have the latest counts yet may allow a unit too many.
      const stillToTake = nodes.slice(index + 1);
      await waitForUsed(stillToTake, "shared", allowed);
    }
    assert.ok(allowed <= LIMIT, `${allowed} units`);
    for (const node of nodes) assert.equal(await node.check("api"), false);
  });
});

test("messages with another secret are rejected, counted and logged", {
  tags: "release",
}, async (context) => {
  await withCluster(context, FILE, async ([first, ...nodes]) => {
    // One node comes back with a wrong secret. It counts alone, and its units must not reach the others.
    const stranger = first!;
    await stranger.kill("SIGKILL");
    stranger.restart({ TIDEGATE_PEERS_SECRET: "another secret that is as long" });
    await stranger.waitForReachable(1);

    await eventually(() => {
      const [alone] = stranger.log(NO_PEERS_MESSAGE);
      assert.partialDeepStrictEqual(alone, { level: "warn", reachable: 1, nodes: 3 });
    });
    await takeEventually(stranger, LIMIT);

    const [a] = nodes;
    for (const node of nodes) {
      const { state, reason } = (await stranger.peer(node))!;
      assert.equal(state, "unreachable");
      assert.match(
        reason!,
        /422: the peer rejects the messages of this node: does it have the same secret/,
      );
    }

    // The stranger goes on sending, so its counts have several chances to get in.
    await eventually(async () => {
      const series = 'rate_limiter_gossip_rejected_total{reason="unsigned"}';
      assert.ok((await a!.metric(series))! > 5);
    });
    const [line] = a!.log("rejected a gossip message");
    assert.partialDeepStrictEqual(line, { level: "warn", reason: "unsigned" });
    for (const node of nodes) {
      await node.waitForReachable(2);
      assert.equal((await node.peer(stranger))?.state, "unreachable");
      assert.equal(await node.used("api"), 0);
    }
  });
});
