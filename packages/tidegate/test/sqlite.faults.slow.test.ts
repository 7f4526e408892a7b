// The SQLite store under faults: a busy file, a stopped or killed writer, a full disk, and piles of expired rows. All
// processes of a machine share one file, which only one of them can write at a time. The policy "api" allows 100 units
// in a window that does not end during a test.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { statSync } from "node:fs";
import { dirname, join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { createLimiter, fixedWindow, manualClock, slidingLog } from "tidegate";
import { sqliteStore } from "tidegate/sqlite";
import { eventually } from "tidegate-test-support/eventually";
import { patient, patiently } from "tidegate-test-support/patient-policies";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import { beforeAll, type TestContext, test, vi } from "vitest";
import { createPolicy } from "../src/policy/policy.ts";
import { SqlStore } from "../src/stores/sql/sql-store.ts";
import { SqliteDatabase } from "../src/stores/sql/sqlite-database.ts";

const limits = [fixedWindow({ limit: 100, window: "36500d" })];
const request = { policy: "api", key: "k" } as const;
beforeAll(extendTimeouts);

function newDatabasePath(): string {
  const folder = temporaryFolder("sqlite");
  return join(folder, "tidegate-counts.db");
}

/** Opens a limiter whose timeout is long enough to wait for a busy file. */
function openLimiter(context: TestContext, file: string) {
  const limiter = createLimiter({
    store: sqliteStore({ directory: dirname(file) }),
    policies: patient({ api: { limits } }),
    telemetry: { onWarning() {} },
  });
  context.onTestFinished(() => limiter.close());
  return limiter;
}

/** Opens the store without a limiter, so that the test can set its clock. */
function openStore(context: TestContext, directory: string, clock: ReturnType<typeof manualClock>) {
  const store = new SqlStore(new SqliteDatabase(directory, clock));
  context.onTestFinished(() => store.detach());
  return store;
}

function query(file: string, sql: string) {
  const database = new DatabaseSync(file);
  const rows = database.prepare(sql).all();
  database.close();
  return rows;
}

/** Starts a process that holds the write lock: it deletes all rows, and waits on its input instead of committing. */
async function startWriter(context: TestContext, file: string) {
  const program = `
    const database = new (require("node:sqlite").DatabaseSync)(process.argv[1]);
    database.exec("BEGIN IMMEDIATE; DELETE FROM tidegate_counts");
    console.log("locked");
    // The listener keeps the process alive, and the connection from being collected.
    process.stdin.on("data", () => database);`;
  const writer = spawn(process.execPath, ["--eval", program, file]);
  context.onTestFinished(() => {
    writer.kill("SIGKILL");
  });
  await once(writer.stdout, "data");
  return writer;
}

test("a store can be created while another process writes", async (context) => {
  const file = newDatabasePath();
  await openLimiter(context, file).check(request);
  const writer = await startWriter(context, file);

  const limiter = openLimiter(context, file);
  writer.kill("SIGKILL");

  assert.partialDeepStrictEqual(await limiter.check(request), { source: "store", remaining: 98 });
});

test("a busy file blocks neither the event loop nor a peek, and a killed writer leaves nothing", async (context) => {
  const file = newDatabasePath();
  const limiter = openLimiter(context, file);
  const reader = openLimiter(context, file);
  await limiter.check(request);
  await reader.peek(request);

  const writer = await startWriter(context, file);
  const blockedCheck = limiter.check(request);
  assert.equal((await reader.peek(request)).source, "store");
  assert.equal(await Promise.race([blockedCheck, "pending"]), "pending");

  writer.kill("SIGKILL");
  assert.partialDeepStrictEqual(await blockedCheck, { source: "store", remaining: 98 });
});

test("while a writer is stopped, the policy answers at the timeout", async (context) => {
  const file = newDatabasePath();
  const reasons: unknown[] = [];
  const limiter = createLimiter({
    store: sqliteStore({ directory: dirname(file) }),
    // It is short, because this file extends all timeouts.
    policies: { api: { limits, timeout: "2ms" } },
    telemetry: { onCircuitChange: ({ reason }) => reasons.push(reason) },
  });
  context.onTestFinished(() => limiter.close());
  await limiter.ping();

  const writer = await startWriter(context, file);
  writer.kill("SIGSTOP");
  while (reasons.length === 0) assert.equal((await limiter.check(request)).source, "fallback");
  assert.match(`${reasons[0]}`, /timeout of 2 ms/);

  writer.kill("SIGKILL");
  await eventually(async () => assert.equal((await limiter.check(request)).source, "store"));
});

test("a full disk fails calls with its reason, and counts only those that were answered", async (context) => {
  const file = newDatabasePath();
  const program = `
    import { createLimiter } from "tidegate";
    import { sqliteStore } from "tidegate/sqlite";
    const policies = { api: { limits: ${JSON.stringify(limits)}, timeout: "1s", onStoreFailure: "deny" } };
    const store = sqliteStore({ directory: process.argv[1] });
    let warnings = "";
    const limiter = createLimiter({ store, policies, telemetry: { onWarning: ({ message }) => warnings += message } });
    let allowed = 0;
    while ((await limiter.check({ policy: "api", key: "k" })).allowed) allowed += 1;
    await limiter.close();
    console.log(JSON.stringify([allowed, warnings]));`;
  const node = [process.execPath, "--conditions=@tidegate/source", "--input-type=module"];
  // As on a full disk, no file of the process can grow beyond 200 KiB. With the signal XFSZ ignored, such a write fails
  // instead of killing the process.
  const script = 'trap "" XFSZ; ulimit -f 200; exec "$@"';

  const child = spawn("bash", ["-c", script, "bash", ...node, "--eval", program, dirname(file)]);
  const [allowed, reason] = JSON.parse((await child.stdout.toArray()).join(""));

  assert.ok(allowed > 0 && allowed < 100, `${allowed} allowed`);
  assert.match(reason, /disk I\/O error|database or disk is full/);
  const { remaining } = await openLimiter(context, file).check(request);
  assert.equal(remaining, 100 - allowed - 1);
});

test("the write-ahead log grows during a long read, and shrinks again after it", async (context) => {
  const file = newDatabasePath();
  const store = openStore(context, dirname(file), manualClock());
  const policy = createPolicy("api", { limits: [fixedWindow({ limit: 1e6, window: "1h" })] });
  const logBytes = () => statSync(`${file}-wal`).size;
  await store.ping();
  const reader = new DatabaseSync(file);
  context.onTestFinished(() => reader.close());
  reader.exec("BEGIN; SELECT * FROM tidegate_counts");
  let left = 1e6;
  const take = async () => {
    const { remaining } = await store.check({ policy, key: "k", cost: 1 });
    left -= 1;
    assert.equal(remaining, left);
  };

  // The reader's open transaction makes the log grow.
  while (logBytes() < 5e6) await take();

  // The store looks at the log every 16 writes, and restarts it at 4 MB.
  reader.exec("COMMIT");
  for (let count = 0; count < 20; count += 1) await take();
  assert.ok(logBytes() <= 4e6, `${logBytes()} bytes`);
});

test("no other process can write during a checkpoint", async (context) => {
  const file = newDatabasePath();
  const store = openStore(context, dirname(file), manualClock());
  const policy = createPolicy("api", { limits: [fixedWindow({ limit: 1e6, window: "1h" })] });
  await store.ping();
  const other = new DatabaseSync(file);
  context.onTestFinished(() => other.close());

  const attempts: string[] = [];
  const { exec } = DatabaseSync.prototype;
  const spy = vi.spyOn(DatabaseSync.prototype, "exec").mockImplementation(function (
    this: DatabaseSync,
    sql,
  ) {
    if (sql.includes("wal_checkpoint")) {
      try {
        exec.call(other, "BEGIN IMMEDIATE; ROLLBACK");
        attempts.push("written");
      } catch (error) {
        attempts.push((error as Error).message);
      }
    }
    exec.call(this, sql);
  });
  context.onTestFinished(() => spy.mockRestore());

  while (attempts.length === 0) await store.check({ policy, key: "k", cost: 1 });
  assert.deepEqual(attempts, ["database is locked"]);
});

test("expired rows are deleted in small steps, faster than new ones arrive", async (context) => {
  const file = newDatabasePath();
  const clock = manualClock(Date.UTC(2026, 0, 1));
  const store = openStore(context, dirname(file), clock);
  // The store hands a queued call back after its timeout, and there is no limiter here to queue it again.
  const brief = createPolicy(
    "brief",
    patiently({ limits: [slidingLog({ limit: 5, window: "1s" })] }),
  );
  const lasting = createPolicy("api", { limits });
  const flood = (from: number, length: number) =>
    Promise.all(
      Array.from({ length }, (_, at) =>
        store.check({ policy: brief, key: `${from + at}`, cost: 1 }),
      ),
    );
  const countKeyRows = () =>
    query(file, "SELECT count(*) AS n FROM tidegate_counts WHERE name LIKE 'k:%'")[0]!.n;

  await flood(0, 2_000);
  await store.check({ policy: lasting, key: "k", cost: 1 });

  // All 2,000 rows expire, but one write deletes only some. Each new row then deletes up to two.
  clock.advanceMs(120_000);
  await store.check({ policy: lasting, key: "k", cost: 1 });
  assert.ok(
    Number(countKeyRows()) > 1_500 && Number(countKeyRows()) < 2_000,
    `${countKeyRows()} rows`,
  );

  await flood(2_000, 1_024);
  assert.equal(countKeyRows(), 1_024 + 1, "only the new rows and the lasting one are left");
  assert.equal((await store.check({ policy: lasting, key: "k", cost: 1 })).remaining, 97);
});
