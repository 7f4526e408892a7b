// The SQL store queues its calls, and decides them in one transaction at a time. The main test runs random histories on
// a database that it drives step by step: a transaction may roll back, fail, or answer late, before or after its
// commit.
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

const STEPS = 300;
/** No history reaches it. */
const LIMIT = 1_000_000;
const TIMEOUT_MS = 1_000;
/** The most calls that the store puts into one transaction. */
const MAX_CALLS = 1_024;
const policy = {
  ...createPolicy("api", { limits: [fixedWindow({ limit: LIMIT, window: "36500d" })] }),
  // The store measures a call's wait under load in real time. sql-store.overload.slow.test.ts covers that bound.
  timeoutMs: Number.POSITIVE_INFINITY,
};

/** Its transactions do nothing until the test says so. */
class ManualDatabase implements RowDatabase {
  readonly name = "the database";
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

const oneIn = (random: SeededRandom, count: number) => random.below(count) === 0;

/** The store and its model. Each kind of step acts on both. */
class History {
  readonly #random: SeededRandom;
  readonly #database = new ManualDatabase();
  readonly #timer = createManualTimer(this.#database.clock);
  readonly #store: SqlStore;
  readonly #model = new QueueModel();
  #unanswered: ModelCall[] = [];

  constructor(seed: number) {
    this.#random = createSeededRandom(seed);
    vi.spyOn(systemTimer, "after").mockImplementation(this.#timer.after);
    this.#store = new SqlStore(this.#database);
  }

  /** Takes a random step, and compares the store with the model. */
  async takeStep(step: number): Promise<void> {
    const kind = this.#random.pick([
      "calls",
      "calls",
      "database",
      "database",
      "time",
      "late answer",
    ]);
    if (kind === "calls") this.#sendBurst();
    else if (kind === "time") await this.#passTime();
    else if (kind === "database") this.#advanceTransaction();
    else this.#answerLate();
    this.#model.beginNext();

    // Two ticks: one for the answers to arrive, and one for the store to begin its next transaction.
    await settled().then(settled);
    this.#compareAnswers(`step ${step}, ${kind}`);
    this.#compareTransactions(step);
  }

  /** Sends a few checks, or rarely more than fit into one transaction. */
  #sendBurst(): void {
    const count = oneIn(this.#random, 40) ? MAX_CALLS + 5 : this.#random.between(1, 3);
    for (let sent = 0; sent < count; sent += 1) this.#sendCheck();
  }

  #sendCheck(): void {
    const call: ModelCall = {
      key: this.#random.pick(["a", "b", "c"]),
      cost: this.#random.below(4),
    };
    this.#unanswered.push(call);
    this.#model.queue.push(call);
    this.#store.check({ policy, key: call.key, cost: call.cost }).then(
      ({ remaining }) => {
        call.actual = LIMIT - remaining;
      },
      ({ code }) => {
        call.actual = code;
      },
    );
  }

  async #passTime(): Promise<void> {
    const ms = this.#random.pick([1, 400, TIMEOUT_MS - 1, TIMEOUT_MS]);
    await this.#timer.advanceMs(ms);
    this.#model.pass(ms);
  }

  /** The transaction in flight commits, and at its next step answers. It may lose its connection before either. */
  #advanceTransaction(): void {
    const { inFlight } = this.#model;
    if (inFlight === undefined) return;

    const { transaction, resolve, reject } = this.#database.begun.at(-1)!;
    if (oneIn(this.#random, 6)) {
      reject(new Error("the connection was lost"));
      this.#model.end();
    } else if (inFlight.committed !== undefined) {
      resolve();
      this.#model.end(inFlight.committed);
    } else {
      if (oneIn(this.#random, 3)) this.#database.rollBack(transaction);
      this.#database.commit(transaction);
      this.#model.commit();
    }
  }

  /** Lets a transaction whose time is over try to commit, and answer. The model expects no effect. */
  #answerLate(): void {
    const aborted = this.#random.pick(this.#database.aborted);
    const late = this.#database.begun.find(({ transaction }) => transaction === aborted);
    if (late === undefined) return;

    this.#database.commit(late.transaction);
    if (oneIn(this.#random, 2)) late.resolve();
    else late.reject(new Error("the transaction was cancelled"));
  }

  #compareAnswers(label: string): void {
    for (const { actual, expected } of this.#unanswered) {
      assert.equal(actual, expected, `${label}: ${actual}, not ${expected}`);
    }
    this.#unanswered = this.#unanswered.filter(({ actual }) => actual === undefined);
  }

  /** Each timeout aborts its transaction, and only the transaction in flight has a timer. */
  #compareTransactions(step: number): void {
    const { begun, aborted } = this.#database;
    const model = this.#model;
    assert.deepEqual(
      { step, begun: begun.length, aborted: aborted.length, timers: this.#timer.size },
      { step, begun: model.begun, aborted: model.timeouts, timers: model.inFlight ? 1 : 0 },
    );
  }
}

for (let index = 0; index < sized(50, 5); index += 1) {
  test(`history ${index + 1}: calls keep their order, and none is charged behind a late transaction`, async () => {
    const history = new History(SEED + index);
    for (let step = 0; step < STEPS; step += 1) await history.takeStep(step);
  });
}

test("the database closes after the last limiter, once the transaction in flight has ended", async () => {
  const close = vi.fn();
  const database = Object.assign(new ManualDatabase(), { close });
  vi.spyOn(systemTimer, "after").mockImplementation(createManualTimer(database.clock).after);
  const store = new SqlStore(database);

  // Two limiters use the store, and the first one closes.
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
  // `sweep` is the number of expired rows that the store asks a transaction to delete.
  let swept = 0;
  const store = new SqlStore({
    name: "the database",
    transact({ work }): undefined {
      swept += work({ stored: new Map(), now, skipped: new Set(), holders: new Map() }).sweep;
    },
  });
  for (let rows = 1; rows <= 600; rows += 1) {
    await store.check({ policy, key: `key-${rows}`, cost: 1 });
    assert.ok(swept >= rows, `${rows} new rows, but sweeps for ${swept}`);
  }
});
