// One way to decide in a database, in its own process. Arguments: its name, the number of keys, and the URL of
// PostgreSQL or a folder for SQLite.

import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import pg from "pg";
import { RateLimiterPostgres, RateLimiterSQLite } from "rate-limiter-flexible";
import { createLimiter, type Limit, slidingLog, tokenBucket } from "tidegate";
import { postgresStore } from "tidegate/postgres";
import { sqliteStore } from "tidegate/sqlite";
import { patient } from "tidegate-test-support/patient-policies";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import { answerMeasurements, type Request } from "../process/answer.ts";
import { closedLoop, type Send } from "../process/load.ts";
import { chooseLimit, IS_TRIAL } from "../process/trial.ts";
import { requireAllowed, verifyLimiter, wasAllowed } from "../verify.ts";

const [name, keyCount, address] = process.argv.slice(2) as [string, string, string];
const pool = address.startsWith("postgres:") && new pg.Pool({ connectionString: address });
const policy = `p${process.pid}`;
const file = join(address, `${policy}.db`);
const keyOf = (index: number) => `user:${1_000_000 + (index % Number(keyCount))}`;
/** Large enough that nothing is denied. */
const LIMIT = chooseLimit(1_000_000_000);
/** V8 has compiled a lone check after about 15,000. A log is too slow for that many, and spends its time in loops. */
const WARM_UP_CHECKS = name.includes("log") ? 3_000 : 15_000;
extendTimeouts();

function withTidegate(limit: Limit): Send {
  const limiter = createLimiter({
    store: pool
      ? postgresStore({ url: address })
      : sqliteStore({ directory: join(address, policy) }),
    coordination: name.includes("hybrid") ? "hybrid" : "central",
    policies: patient({ [policy]: { limits: [limit] } }),
  });
  return async (index) => {
    requireAllowed(await limiter.check({ policy, key: keyOf(index) }));
  };
}

/** A soft log stays full, and each check changes it. */
async function withLog(entries: number): Promise<Send> {
  // A soft limit never denies, so the trial has a hard one.
  if (IS_TRIAL) return withTidegate(slidingLog({ limit: LIMIT, window: "1d" }));

  const send = withTidegate(slidingLog({ limit: entries, window: "1d", soft: true }));
  for (let count = 0; count < entries; count += 1) await send(0);
  return send;
}

/** Gives node:sqlite the interface of better-sqlite3, with the settings of Tidegate's store. */
function openSqlite() {
  const database = new DatabaseSync(file);
  database.exec("PRAGMA journal_mode = WAL; PRAGMA synchronous = NORMAL");
  // better-sqlite3 also prepares these two only once.
  const [begin, commit] = [database.prepare("BEGIN"), database.prepare("COMMIT")];
  const transaction = (work: () => unknown) => () => {
    begin.run();
    const result = work();
    commit.run();
    return result;
  };
  return Object.assign(database, { transaction });
}

async function withFlexible(): Promise<Send> {
  const options = { tableName: policy, points: LIMIT, duration: 3_600 };
  const { promise, resolve, reject } = Promise.withResolvers<void>();
  const ready = (error?: Error) => (error ? reject(error) : resolve());
  const limiter = pool
    ? new RateLimiterPostgres({ ...options, storeClient: pool }, ready)
    : new RateLimiterSQLite(
        { ...options, storeClient: openSqlite(), storeType: "better-sqlite3" },
        ready,
      );
  await promise;
  return (index) => limiter.consume(keyOf(index));
}

async function open(): Promise<Send> {
  if (!name.startsWith("Tidegate")) return withFlexible();
  const entries = Number(name.replace(/\D/g, ""));
  return entries
    ? withLog(entries)
    : withTidegate(tokenBucket({ capacity: LIMIT, refill: "10/s" }));
}

let sent = 0;
const send = await open();
/** Each round goes on with the next key. A round is too short for a slow contender to reach all of them. */
const next = () => send(sent++);

async function measure({ sliceMs, concurrency }: Request): Promise<Record<string, number>> {
  // Warm up until each key has its row, and the code is compiled.
  const inFlight = keyCount === "1" ? 1 : 64;
  while (sent < Math.max(WARM_UP_CHECKS, Number(keyCount))) await closedLoop(next, inFlight, 100);

  return { perSecond: await closedLoop(next, concurrency as number, sliceMs as number) };
}

answerMeasurements(measure, () => verifyLimiter(name, () => wasAllowed(send(0))));
