// A service without Redis saves its counts and blocks in tidegate.data/port-N/tidegate.db, where N is its HTTP port.
// These tests stop, kill and restart real processes in one directory. Unless a test says otherwise, the policy "quota"
// allows 1,000 units. take(cost) charges them to Ann, and returns what is left.

import assert from "node:assert/strict";
import { cpSync, existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { eventually } from "tidegate-test-support/eventually";
import { freePort } from "tidegate-test-support/free-port";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { type TestContext, test } from "vitest";
import { start } from "../../cli/support.ts";
import { createHttpClient } from "../../service-support.ts";
import { query } from "./support.ts";

const DATABASE = "port-0/tidegate.db";
const hasRows = (file: string, table: string) => query(file, `SELECT 1 FROM ${table}`).length > 0;

const LIMIT = 1_000;
const policies = (limit: number) => `policies:
  quota: { limits: [{ algorithm: fixed-window, limit: ${limit}, window: 36500d }] }
  jobs: { limits: [{ algorithm: concurrency, limit: 1, ttl: 1h }] }
`;

const TO_JUNE_MS = Date.UTC(2027, 5, 15) - Date.now();

/**
 * Options of Node that patch Date.now() in the service. For these tests, the right date is 15 June 2027. The clock
 * is ahead of that by `days`, until SIGUSR2 corrects it.
 */
const wrongBy = (days: number) => [
  `--import=data:text/javascript,let days = ${days}; const { now } = Date;
  Date.now = () => now() + ${TO_JUNE_MS} + days * 864e5; process.on("SIGUSR2", () => { days = 0; });`,
];

/** Starts a service in a directory, with a date that is wrong by `days`. */
async function serve(
  context: TestContext,
  directory: string,
  yaml: string,
  { port = 0, days = 0 } = {},
) {
  writeFileSync(
    join(directory, "tidegate.yaml"),
    `ports: { http: ${port}, grpc: 0, admin: 0 }\n${yaml}`,
  );
  const { child, ended, stdout, stderr } = start(["serve", "--banner"], {
    directory,
    nodeOptions: wrongBy(days),
  });
  const stop = (signal: NodeJS.Signals) => {
    child.kill(signal);
    return ended;
  };
  context.onTestFinished(async () => {
    await stop("SIGKILL");
  });
  // The banner names the ports, and ends with this hint.
  await eventually(() => assert.match(stdout(), /Ctrl-C/, stderr()));

  const http = createHttpClient(Number(/HTTP +http:.*:(\d+)/.exec(stdout())![1]));
  const call = async (name: string, body: object) =>
    (await http("POST", `/v1/${name}`, body)).json as Record<string, unknown>;
  /** Returns the units that are left. */
  const take = async (cost: number, more = {}) =>
    (await call("check", { policy: "quota", key: "ann", cost, ...more })).remaining;

  const admin = createHttpClient(Number(/Admin +http:.*:(\d+)/.exec(stdout())![1]));
  const block = async (key: string, until?: string) => {
    const body = { key, until, blocked: true, reason: "a test" };
    assert.equal((await admin("PUT", "/admin/v1/policies/quota/overrides", body)).status, 200);
  };
  /** Returns the blocked keys in one string, so tests block single letters. */
  const blocked = async () => {
    const { json } = await admin("GET", "/admin/v1/policies/quota/overrides");
    return (json as { overrides: { key: string }[] }).overrides.map(({ key }) => key).join("");
  };
  const correctDate = () => child.kill("SIGUSR2");
  return { banner: stdout(), log: stderr, correctDate, stop, call, take, block, blocked };
}

test("counts, ids and permits outlast a stop, a kill, and a change of the limit", async (t) => {
  const directory = temporaryFolder("admin");
  const job = { policy: "jobs", key: "ann" };
  const first = await serve(t, directory, policies(LIMIT));
  assert.match(first.banner, /Store +memory of this process, saved in \S+tidegate\.data\n/);
  assert.equal(await first.take(500, { id: "once" }), 500);
  assert.equal((await first.call("reserve", job)).allowed, true);
  await first.stop("SIGTERM");

  const second = await serve(t, directory, policies(LIMIT));
  // The id is remembered, so it takes nothing more. The only permit is still held.
  assert.equal(await second.take(500, { id: "once" }), 500);
  assert.equal((await second.call("reserve", job)).allowed, false);
  assert.equal(await second.take(123), 377);
  // A kill loses what is not saved yet, so wait until a later call is in the database.
  await second.take(1, { key: "the last call" });
  await eventually(() => {
    const rows = query(join(directory, "tidegate.data", DATABASE), "SELECT page FROM counts");
    assert.match(JSON.stringify(rows), /the last call/);
  });
  await second.stop("SIGKILL");

  const third = await serve(t, directory, policies(2_000));
  // 2,000 - 500 - 123 - 1.
  assert.equal(await third.take(1), 1_376);
  await third.stop("SIGTERM");
});

test("services in one directory find their own counts, blocks and history again", async (t) => {
  const directory = temporaryFolder("admin");
  const ports = [await freePort(), await freePort()];
  const open = (at: number) => serve(t, directory, policies(LIMIT), { port: ports[at]! });
  const stopped = await open(0);
  await stopped.take(100);
  await stopped.block("a");
  await stopped.stop("SIGTERM");

  // The service on the other port starts first, and must not take the stopped one's database.
  const newcomer = await open(1);
  const returned = await open(0);
  assert.match(newcomer.log(), new RegExp(`is new, so .* old one: port-${ports[0]}`));
  assert.doesNotMatch(returned.log(), /is new/);
  assert.equal(await newcomer.take(1), 999);
  assert.equal(await returned.take(1), 899);
  await newcomer.block("b");
  await returned.block("c");
  for (const service of [newcomer, returned]) await service.stop("SIGTERM");

  for (const { at, left, keys } of [
    { at: 0, left: 899, keys: "ac" },
    { at: 1, left: 999, keys: "b" },
  ]) {
    const service = await open(at);
    assert.equal(await service.take(0), left);
    assert.equal(await service.blocked(), keys);
    assert.ok(hasRows(join(directory, `tidegate.data/port-${ports[at]}/tidegate.db`), "history"));
  }
});

test("a second service takes over the one database, or refuses to start", {
  tags: "long",
}, async (t) => {
  const directory = temporaryFolder("admin");
  const open = () => serve(t, directory, policies(LIMIT));
  let running = await open();

  const second = start(["serve"], { directory });
  t.onTestFinished(() => {
    second.child.kill();
  });
  assert.equal((await second.ended).code, 1);
  assert.match(second.stderr(), /another service is running .* Stop it before/);

  // Twice, a successor starts while the old service still takes 300 units and blocks a key.
  for (const key of "ab") {
    const next = open();
    await running.take(300);
    await running.block(key);
    await running.stop("SIGTERM");
    running = await next;
  }

  assert.equal(await running.take(0), 400);
  assert.equal(await running.blocked(), "ab");
});

test("gossiping services with one port and one directory, as in containers, lose no block", async (t) => {
  const directory = temporaryFolder("admin");
  const open = async () => {
    const port = await freePort();
    const peers = `{ port: ${port}, members: ["127.0.0.1:${port}"], secret: ${"s".repeat(32)} }`;
    // Leaves out the policy with permits, which gossip cannot count.
    const quota = policies(LIMIT).replace(/ +jobs.*\n/, "");
    return serve(t, directory, `coordination: gossip\npeers: ${peers}\n${quota}`);
  };
  const services = [await open(), await open()];

  for (const keys of ["ab", "cd"]) {
    // At the same time, each service blocks one of the two letters.
    await Promise.all(services.map((service, at) => service.block(keys[at]!)));
  }
  for (const service of services) await service.stop("SIGKILL");

  const next = await open();
  assert.equal(await next.blocked(), "abcd");
});

test("data.counts: false removes earlier keys from the disk, and keeps the blocks", {
  tags: "long",
}, async (t) => {
  const directory = temporaryFolder("admin");
  const file = join(directory, "tidegate.data", DATABASE);
  const first = await serve(t, directory, policies(LIMIT));
  await first.take(1, { key: "ann@example.com" });
  await first.block("a");
  await first.stop("SIGTERM");
  cpSync(file, `${file}.backup`);

  const second = await serve(t, directory, `data: { counts: false }\n${policies(LIMIT)}`);
  const hasKey = (ending: string) => readFileSync(file + ending).includes("ann@example.com");
  assert.deepEqual(
    { database: hasKey(""), log: hasKey("-wal"), backup: hasKey(".backup") },
    { database: false, log: false, backup: true },
  );

  await second.block("b");
  assert.equal(await second.blocked(), "ab");
  assert.match(second.log(), /tidegate\.db\.backup/);
  assert.doesNotMatch(second.log(), /deleted, replaced or damaged/);
});

test("a start reports a directory that is not writable", async (t) => {
  const directory = temporaryFolder("admin");
  const data = join(directory, "tidegate.data");
  // A file is in the place of the directory.
  writeFileSync(data, "");
  const { banner, stop } = await serve(t, directory, policies(LIMIT));
  assert.match(banner, /lost when it stops: \S+tidegate\.data is not writable/);
  await stop("SIGTERM");

  rmSync(data);
  const { log } = await serve(t, directory, policies(LIMIT));
  await eventually(() => assert.match(log(), /"started"/));
  assert.doesNotMatch(log(), /experimental/i);
});

test("data.counts switches the files off, and data.directory moves them", {
  tags: "long",
}, async (t) => {
  const directory = temporaryFolder("admin");
  for (const { counts, left } of [
    { counts: false, left: 999 },
    { counts: true, left: 999 },
    { counts: true, left: 998 },
  ]) {
    const yaml = `data: { directory: a/b, counts: ${counts} }\n${policies(LIMIT)}`;
    const service = await serve(t, directory, yaml);
    assert.equal(await service.take(1), left);
    await service.stop("SIGTERM");
    assert.equal(hasRows(join(directory, "a/b", DATABASE), "counts"), counts);
  }

  assert.ok(hasRows(join(directory, "a/b", DATABASE), "history"));
  assert.ok(!existsSync(join(directory, "tidegate.data")));
});

test("a node with gossip saves its local and its shared counts", { tags: "long" }, async (t) => {
  const directory = temporaryFolder("admin");
  const port = await freePort();
  const yaml = `${policies(LIMIT)}  shared:
    coordination: gossip
    limits: [{ algorithm: fixed-window, limit: 1000, window: 36500d }]
maxMemory: 16MiB
peers: { port: ${port}, members: ["127.0.0.1:${port}"], secret: the secret of these peers }
`;

  for (const left of [990, 980]) {
    const service = await serve(t, directory, yaml);
    assert.equal(await service.take(10), left);
    await eventually(async () =>
      assert.equal(await service.take(0, { policy: "shared" }), left + 10),
    );
    await service.take(10, { policy: "shared" });
    await service.stop("SIGTERM");
  }
});

/** Returns a function that starts a service with monthly quotas, of which 500 are left, and a block until July. */
async function withMonthlyQuotas(context: TestContext) {
  const directory = temporaryFolder("admin");
  const port = await freePort();
  const limits = "limits: [{ algorithm: calendar-window, limit: 1000, per: month }]";
  const yaml = `policies: { quota: { ${limits} }, shared: { coordination: gossip, ${limits} } }
peers: { port: ${port}, members: ["127.0.0.1:${port}"], secret: the secret of these peers }`;

  async function open({ days = 0 } = {}) {
    const service = await serve(context, directory, yaml, { days });
    /** Waits until both policies have `left` and `cost` together, and then takes `cost` from each. */
    async function takeFromBoth({ cost, left }: { cost: number; left: number }) {
      for (const policy of ["quota", "shared"]) {
        await eventually(async () =>
          assert.equal(await service.take(0, { policy }), left + cost, policy),
        );
        await service.take(cost, { policy });
      }
    }
    const logs = (text: RegExp) => eventually(() => assert.match(service.log(), text));
    return { ...service, takeFromBoth, logs };
  }

  const first = await open();
  await first.takeFromBoth({ cost: 500, left: 500 });
  await first.block("a", "2027-07-01T00:00:00Z");
  await first.stop("SIGTERM");
  return { open, data: join(directory, "tidegate.data") };
}

for (const correction of ["while the service runs", "between two runs"]) {
  test(`a date that is too early, and is corrected ${correction}, frees no units`, async (t) => {
    const { open } = await withMonthlyQuotas(t);
    for (const left of [490, 480]) {
      const early = await open({ days: -60 });
      await early.takeFromBoth({ cost: 10, left });
      if (left === 480 && correction === "while the service runs") {
        early.correctDate();
        await early.logs(/the problem is resolved/);
        await early.takeFromBoth({ cost: 0, left });
      }
      await early.logs(/the clock showed 2027-04-16.* saved at 2027-06-15/);
      await early.stop("SIGTERM");
    }

    const right = await open();
    await right.takeFromBoth({ cost: 0, left: 480 });
    assert.equal(await right.blocked(), "a");
    assert.doesNotMatch(right.log(), /the clock/);
  });
}

test("a date that is too late is reported, and the counts before it can be restored", async (t) => {
  const { open, data } = await withMonthlyQuotas(t);
  const late = await open({ days: 60 });
  // In August, the quota begins anew.
  await late.takeFromBoth({ cost: 10, left: 990 });
  await late.logs(/saved at 2027-06-15.* the clock shows 2027-08-14.*db\.backup/);
  await late.stop("SIGTERM");

  cpSync(join(data, `${DATABASE}.backup`), join(data, DATABASE));
  const right = await open();
  await right.takeFromBoth({ cost: 0, left: 500 });
  assert.equal(await right.blocked(), "a");
});

test("a directory that is deleted under a service is written again", async (t) => {
  const { open, data } = await withMonthlyQuotas(t);
  const running = await open();

  rmSync(data, { recursive: true, maxRetries: 10 });
  await running.stop("SIGTERM");

  const next = await open();
  await next.takeFromBoth({ cost: 0, left: 500 });
  assert.equal(await next.blocked(), "a");
  assert.match(running.log(), /the database was deleted/);
});

test("a backup that is copied over the directory restores counts and changes", async (t) => {
  const { open, data } = await withMonthlyQuotas(t);
  const backup = temporaryFolder("admin");
  cpSync(data, backup, { recursive: true });

  const later = await open();
  await later.takeFromBoth({ cost: 100, left: 400 });
  await later.take(1, { key: "bob" });
  await later.block("b");
  await later.stop("SIGTERM");

  cpSync(backup, data, { recursive: true });
  const restored = await open();
  await restored.takeFromBoth({ cost: 0, left: 500 });
  assert.equal(await restored.take(0, { key: "bob" }), 1_000);
  assert.equal(await restored.blocked(), "a");
});
