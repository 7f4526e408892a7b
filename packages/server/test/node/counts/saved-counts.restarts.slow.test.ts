// A service without Redis saves its counts and blocks in tidegate.data/port-N/tidegate.db, where N is its HTTP port.
// These tests stop, kill and restart real processes in one directory. take(cost) charges Ann in the policy "quota",
// which allows LIMIT units, and returns what is left.

import assert from "node:assert/strict";
import { cpSync, mkdirSync, readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { eventually } from "tidegate-test-support/eventually";
import { freePort } from "tidegate-test-support/free-port";
import { test } from "vitest";
import { start } from "../../cli/support.ts";
import {
  DATABASE,
  LIMIT,
  newDirectory,
  policiesYaml,
  quotaYaml,
  serve,
} from "./service-process.ts";
import { query } from "./support.ts";

const hasRows = (file: string, table: string) => query(file, `SELECT 1 FROM ${table}`).length > 0;

test("counts, ids and permits outlast a stop, a kill, and a change of the limit", async (t) => {
  const directory = newDirectory();
  const job = { policy: "jobs", key: "ann" };
  const first = await serve(t, { directory });
  assert.match(first.banner, /Store +memory of this process, saved in \S+tidegate\.data\n/);
  assert.equal(await first.take(500, { id: "once" }), LIMIT - 500);
  assert.equal((await first.call("reserve", job)).allowed, true);
  await first.stop("SIGTERM");

  // The id is remembered, so it takes nothing more. The only permit is still held.
  const afterStop = await serve(t, { directory });
  assert.equal(await afterStop.take(500, { id: "once" }), LIMIT - 500);
  assert.equal((await afterStop.call("reserve", job)).allowed, false);
  assert.equal(await afterStop.take(123), LIMIT - 500 - 123);

  // A kill loses what is not saved yet, so wait until a later call is in the database.
  await afterStop.take(1, { key: "the last call" });
  await eventually(() => {
    const rows = query(join(directory, "tidegate.data", DATABASE), "SELECT page FROM counts");
    assert.match(JSON.stringify(rows), /the last call/);
  });
  await afterStop.stop("SIGKILL");

  const afterKill = await serve(t, { directory, yaml: policiesYaml(2 * LIMIT) });
  assert.equal(await afterKill.take(1), 2 * LIMIT - 500 - 123 - 1);
  await afterKill.stop("SIGTERM");
});

test("on another port, a service keeps its counts, blocks and history", async (t) => {
  const directory = newDirectory();
  const [oldPort, newPort] = [await freePort(), await freePort()];
  const stopped = await serve(t, { directory, port: oldPort });
  await stopped.take(100);
  await stopped.block("a");
  await stopped.stop("SIGTERM");
  // A start on a port that was taken has left this.
  mkdirSync(join(directory, `tidegate.data/port-${newPort}`));
  writeFileSync(join(directory, `tidegate.data/port-${newPort}/start-lock`), "");

  const moved = await serve(t, { directory, port: newPort });

  assert.equal(await moved.take(1), LIMIT - 101);
  assert.deepEqual(await moved.blockedKeys(), ["a"]);
  assert.deepEqual(readdirSync(join(directory, "tidegate.data")), [`port-${newPort}`]);
  assert.ok(hasRows(join(directory, `tidegate.data/port-${newPort}/tidegate.db`), "history"));
});

test("on another port, a service refuses to start if the folder is in use, or one of several", async (t) => {
  const directory = newDirectory();
  const data = join(directory, "tidegate.data");
  const environment = { TIDEGATE_HTTP_PORT: `${await freePort()}` };
  const running = await serve(t, { directory });
  await running.take(100);

  const beside = await start(["serve"], { directory, environment }).ended;
  assert.equal(beside.code, 1);
  assert.match(beside.stderr, /is new, and another service is running with the counts in port-0/);

  await running.stop("SIGTERM");
  cpSync(join(data, "port-0"), join(data, "port-1"), { recursive: true });
  const ambiguous = await start(["serve"], { directory, environment }).ended;
  assert.equal(ambiguous.code, 1);
  assert.match(
    ambiguous.stderr,
    /each of port-0, port-1 may have its counts; rename the right one/,
  );

  // A service that has a folder keeps it, whatever else is in the directory.
  assert.deepEqual(readdirSync(data), ["port-0", "port-1"]);
  assert.equal(await (await serve(t, { directory })).take(0), LIMIT - 100);
});

test("a second service takes over the one database, or refuses to start", {
  tags: "release",
}, async (t) => {
  const directory = newDirectory();
  let running = await serve(t, { directory });

  const refused = start(["serve"], { directory });
  t.onTestFinished(() => {
    refused.child.kill();
  });
  assert.equal((await refused.ended).code, 1);
  assert.match(refused.stderr(), /another service is running .* Stop it before/);

  // Twice, a successor starts while the old service still takes units and blocks a key.
  for (const key of ["a", "b"]) {
    const successor = serve(t, { directory });
    await running.take(300);
    await running.block(key);
    await running.stop("SIGTERM");
    running = await successor;
  }

  assert.equal(await running.take(0), LIMIT - 2 * 300);
  assert.deepEqual(await running.blockedKeys(), ["a", "b"]);
});

test("gossiping services with one port and one directory, as in containers, lose no block", async (t) => {
  const directory = newDirectory();
  const serveWithGossip = async () => {
    const port = await freePort();
    const peers = `{ port: ${port}, members: ["127.0.0.1:${port}"], secret: ${"s".repeat(32)} }`;
    return serve(t, { directory, yaml: `coordination: gossip\npeers: ${peers}\n${quotaYaml()}` });
  };
  const left = await serveWithGossip();
  const right = await serveWithGossip();

  await Promise.all([left.block("a"), right.block("b")]);
  await Promise.all([left.block("c"), right.block("d")]);
  await left.stop("SIGKILL");
  await right.stop("SIGKILL");

  const restarted = await serveWithGossip();
  assert.deepEqual(await restarted.blockedKeys(), ["a", "b", "c", "d"]);
});

test("a node with gossip saves its local and its shared counts", { tags: "release" }, async (t) => {
  const directory = newDirectory();
  const port = await freePort();
  const yaml = `${policiesYaml()}  shared:
    coordination: gossip
    limits: [{ algorithm: fixed-window, limit: ${LIMIT}, window: 36500d }]
maxMemory: 16MiB
peers: { port: ${port}, members: ["127.0.0.1:${port}"], secret: the secret of these peers }
`;
  const cost = 10;

  for (const leftAtStart of [LIMIT, LIMIT - cost]) {
    const service = await serve(t, { directory, yaml });
    assert.equal(await service.take(cost), leftAtStart - cost);
    await eventually(async () =>
      assert.equal(await service.take(0, { policy: "shared" }), leftAtStart),
    );
    await service.take(cost, { policy: "shared" });
    await service.stop("SIGTERM");
  }
});
