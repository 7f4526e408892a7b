// Random histories of calls on a database that the test drives step by step: a transaction may roll back, fail, or
// answer late, before or after its commit.
//
// The model is a count for each key, and a FIFO queue of calls with one transaction in flight. A failure rejects the
// calls of its transaction. A timeout also rejects the calls behind it, which must never be charged.
// Needs its own process: it replaces the timers, which a limiter of an earlier file may still use.

import assert from "node:assert/strict";
import { fixedWindow } from "tidegate";
import { SEED } from "tidegate-test-support/seed";
import { createSeededRandom, type SeededRandom } from "tidegate-test-support/seeded-random";
import { sized } from "tidegate-test-support/size";
import { test, vi } from "vitest";
import { createPolicy } from "../../../src/policy/policy.ts";
import { systemTimer } from "../../../src/runtime/system.ts";
import type {
  RowDatabase,
  RowsRead,
  RowTransaction,
} from "../../../src/stores/sql/row-database.ts";
import { SqlStore } from "../../../src/stores/sql/sql-store.ts";
import { createManualClock } from "../../support/manual-clock.ts";
import { createManualTimer, settled } from "../../support/manual-timer.ts";

const LIMIT = 1_000_000;
const TIMEOUT_MS = 1_000;
/** The most calls that the store puts into one transaction. */
const MAX_CALLS = 1_024;
const policy = createPolicy("api", { limits: [fixedWindow({ limit: LIMIT, window: "36500d" })] });

/** Its transactions do nothing until the test says so. */
class ManualDatabase implements RowDatabase {
  readonly name = "the database";
  readonly timeoutMs = TIMEOUT_MS;
  readonly clock = createManualClock();
  readonly begun: (PromiseWithResolvers<void> & { transaction: RowTransaction })[] = [];
  readonly aborted: RowTransaction[] = [];
  readonly #rows = new Map<string, string>();

  transact(transaction: RowTransaction): Promise<void> {
    const answer = Promise.withResolvers<void>();
    transaction.abort = () => this.aborted.push(transaction);
    this.begun.push({ ...answer, transaction });
    return answer.promise;
  }

  /** Runs the work of a transaction on other rows than it will find later, and writes nothing. */
  rollBack({ work }: RowTransaction): void {
    work(this.#read(new Map()));
  }

  #read(stored: RowsRead["stored"]): RowsRead {
    return { stored, now: this.clock.now(), skipped: new Set(), holders: new Map() };
  }

  commit({ names, toLock, work, isOver }: RowTransaction): void {
    if (isOver) return;
    const rows = new Map([...this.#rows].filter(([name]) => names.includes(name)));
    for (const { name, text } of work(this.#read(rows)).changes) {
      assert.ok(toLock.includes(name), `${name} is written without a lock`);
      this.#rows.set(name, text);
    }
  }
}

/** An answer is the count of the key, or the code of an error. It is undefined while the call waits. */
interface ModelCall {
  readonly key: string;
  readonly cost: number;
  expected?: number | string;
  actual?: number | string;
}

class QueueModel {
  readonly queue: ModelCall[] = [];
  inFlight: { calls: ModelCall[]; ageMs: number; committed?: number[] } | undefined;
  begun = 0;
  timeouts = 0;
  readonly #counts = new Map<string, number>();

  beginNext(): void {
    if (this.inFlight !== undefined || this.queue.length === 0) return;
    this.inFlight = { calls: this.queue.splice(0, MAX_CALLS), ageMs: 0 };
    this.begun += 1;
  }

  commit(): void {
    this.inFlight!.committed = this.inFlight!.calls.map(({ key, cost }) => {
      this.#counts.set(key, (this.#counts.get(key) ?? 0) + cost);
      return this.#counts.get(key)!;
    });
  }

  /** Ends the transaction. Without counts, its calls fail. */
  end(counts?: readonly number[]): void {
    for (const [index, call] of this.inFlight!.calls.entries()) {
      call.expected = counts?.[index] ?? "STORE_UNAVAILABLE";
    }
    this.inFlight = undefined;
  }

  pass(ms: number): void {
    if (this.inFlight === undefined) return;
    this.inFlight.ageMs += ms;
    if (this.inFlight.ageMs < TIMEOUT_MS) return;
    this.timeouts += 1;
    this.inFlight.calls.push(...this.queue.splice(0));
    this.end();
  }
}

/** Lets the transaction in flight take its next step, in the database and in the model. */
function advanceTransaction(
  database: ManualDatabase,
  model: QueueModel,
  random: SeededRandom,
): void {
  if (model.inFlight === undefined) return;
  const { transaction, resolve, reject } = database.begun.at(-1)!;
  if (random.below(6) === 0) {
    reject(new Error("the connection was lost"));
    model.end();
  } else if (model.inFlight.committed !== undefined) {
    resolve();
    model.end(model.inFlight.committed);
  } else {
    if (random.below(3) === 0) database.rollBack(transaction);
    database.commit(transaction);
    model.commit();
  }
}

/** Lets a transaction whose time is over try to commit, and answer. The model expects no effect. */
function answerLate(database: ManualDatabase, random: SeededRandom): void {
  const aborted = random.pick(database.aborted);
  const late = database.begun.find(({ transaction }) => transaction === aborted);
  if (late === undefined) return;
  database.commit(late.transaction);
  if (random.below(2) === 0) late.resolve();
  else late.reject(new Error("the transaction was cancelled"));
}

for (let history = 0; history < sized(50, 5); history += 1) {
  test(`history ${history + 1}: calls keep their order, and none is charged behind a late transaction`, async () => {
    const random = createSeededRandom(SEED + history);
    const database = new ManualDatabase();
    const timer = createManualTimer(database.clock);
    vi.spyOn(systemTimer, "after").mockImplementation(timer.after);
    const store = new SqlStore(database);
    // It is measured in real time; sql-store.overload.slow.test.ts covers it.
    store.patienceMs = () => Number.POSITIVE_INFINITY;
    const model = new QueueModel();
    let open: ModelCall[] = [];
    const send = () => {
      const call: ModelCall = { key: random.pick(["a", "b", "c"]), cost: random.below(4) };
      open.push(call);
      model.queue.push(call);
      store.check({ policy, key: call.key, cost: call.cost }).then(
        ({ remaining }) => {
          call.actual = LIMIT - remaining;
        },
        ({ code }) => {
          call.actual = code;
        },
      );
    };

    for (let step = 0; step < 300; step += 1) {
      const kind = random.pick(["calls", "calls", "database", "database", "time", "late answer"]);
      if (kind === "calls") {
        const count = random.below(40) === 0 ? MAX_CALLS + 5 : random.between(1, 3);
        for (let sent = 0; sent < count; sent += 1) send();
      } else if (kind === "time") {
        const ms = random.pick([1, 400, TIMEOUT_MS - 1, TIMEOUT_MS]);
        await timer.advanceMs(ms);
        model.pass(ms);
      } else if (kind === "database") {
        advanceTransaction(database, model, random);
      } else {
        answerLate(database, random);
      }
      model.beginNext();

      await settled().then(settled);
      for (const { actual, expected } of open) {
        assert.equal(actual, expected, `step ${step}, ${kind}: ${actual}, not ${expected}`);
      }
      open = open.filter(({ actual }) => actual === undefined);
      assert.deepEqual(
        {
          step,
          begun: database.begun.length,
          aborted: database.aborted.length,
          timers: timer.size,
        },
        { step, begun: model.begun, aborted: model.timeouts, timers: model.inFlight ? 1 : 0 },
      );
    }
  });
}

test("the database closes after the last limiter, once the transaction in flight has ended", async () => {
  const close = vi.fn();
  const database = Object.assign(new ManualDatabase(), { close });
  vi.spyOn(systemTimer, "after").mockImplementation(createManualTimer(database.clock).after);
  const store = new SqlStore(database);
  store.attach();
  store.attach();
  await store.detach();

  const decision = store.check({ policy, key: "a", cost: 1 });
  const detached = store.detach();
  await settled();
  assert.equal(close.mock.calls.length, 0);

  database.commit(database.begun[0]!.transaction);
  database.begun[0]!.resolve();
  await detached;
  assert.equal((await decision).allowed, true);
  assert.equal(close.mock.calls.length, 1);
});

test("sweeps keep up with new rows, even if each transaction adds only one", async () => {
  const now = createManualClock().now();
  let swept = 0;
  const store = new SqlStore({
    name: "the database",
    timeoutMs: TIMEOUT_MS,
    transact({ work }): undefined {
      swept += work({ stored: new Map(), now, skipped: new Set(), holders: new Map() }).sweep;
    },
  });
  for (let rows = 1; rows <= 600; rows += 1) {
    await store.check({ policy, key: `key-${rows}`, cost: 1 });
    assert.ok(swept >= rows, `${rows} new rows, but sweeps for ${swept}`);
  }
});
