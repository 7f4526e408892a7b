// Locks, reads and writes the rows of a transaction in PostgreSQL.
//
// Only a row that exists can be locked. So a transaction first inserts an empty placeholder for each missing row, and
// at its end deletes those that have stayed empty. An empty row counts as missing.
//
// That careful way takes nine statements. If the last transactions found all their rows present and free, the next is
// optimistic: it locks and reads them with four, and starts over carefully if a row is missing or taken.

import type { SteadyClock } from "../../ports/clock.ts";
import { NO_ROW } from "../rows/row-calls.ts";
import { SQL_STATE } from "./postgres-errors.ts";
import type { PostgresSession, Statement, TextRows } from "./postgres-session.ts";
import {
  BEGIN,
  CONFIGURE_BASICS,
  CONFIGURE_DURABLE_WRITE,
  CONFIGURE_FAST_WRITE,
  IS_STANDBY,
  type PostgresTable,
  PREFER_LZ4,
  READ_CLOCK,
  ROLLBACK,
} from "./postgres-statements.ts";
import { planWait, type RowWait } from "./postgres-waits.ts";
import type { RowsRead, RowsToWrite, RowTransaction } from "./row-database.ts";

/** After this many transactions in a row that found and locked all their rows, the next one expects that too. */
const OPTIMISTIC_AFTER = 4;
/** A wrong expectation costs a third round trip. If a read takes longer than this, that could exceed a timeout. */
const MAX_OPTIMISTIC_READ_US = 10_000;
/** From this length of a row, faster compression saves more than the statement that chooses it costs. */
const LARGE_ROW = 8_192;

/** The xmax of a row that no transaction has locked. */
const NO_HOLDER = "0";
const SQL_FALSE = "f";

export class PostgresRows {
  readonly #table: PostgresTable;
  readonly #clock: SteadyClock;
  /** Number of careful reads in a row that have found and locked all their rows. Any slow read resets it. */
  #successStreak = 0;
  /** Placeholders get the expiry of a recent row. If that guess is right, their update leaves the indexes alone. */
  #likelyExpiry = 0;
  /** The locked rows of the last read that found any. */
  #lastSkipped: ReadonlySet<string> = new Set();

  constructor(table: PostgresTable, clock: SteadyClock) {
    this.#table = table;
    this.#clock = clock;
  }

  /** Reads the rows. If any must be locked, this begins a transaction, which the caller must end. */
  async read(
    session: PostgresSession,
    transaction: RowTransaction,
    { mayWait }: { mayWait: boolean },
  ): Promise<RowsRead> {
    const startedAt = this.#clock.steady();
    const wait = mayWait ? planWait(transaction, this.#lastSkipped) : undefined;
    const read =
      transaction.toLock.length === 0
        ? await this.#readWithoutLocks(session, transaction.names)
        : await this.#lockAndRead(session, transaction, wait);

    if (read.skipped.size > 0) this.#lastSkipped = read.skipped;
    if (this.#clock.steady() - startedAt > MAX_OPTIMISTIC_READ_US) this.#successStreak = 0;
    return read;
  }

  async #readWithoutLocks(session: PostgresSession, names: readonly string[]): Promise<RowsRead> {
    const [standby, rows, clock] = await query(
      session,
      [CONFIGURE_BASICS],
      [IS_STANDBY, this.#table.read(names), READ_CLOCK],
    );

    // A standby rejects locks by itself, but would answer a plain read.
    const isPrimary = onlyValue(standby) === SQL_FALSE;
    if (!isPrimary) {
      const error = new Error("it is a read-only standby, whose counts may lag");
      throw Object.assign(error, { code: SQL_STATE.readOnly });
    }
    return parseRows(rows, clock, []);
  }

  async #lockAndRead(
    session: PostgresSession,
    transaction: RowTransaction,
    wait: RowWait | undefined,
  ): Promise<RowsRead> {
    const { names, toLock, isDurable } = transaction;
    const locksAllRows = names.length === toLock.length;
    const isOptimistic = locksAllRows && this.#successStreak >= OPTIMISTIC_AFTER;
    if (!isOptimistic) {
      return this.#lockCarefully(session, transaction, wait, []);
    }

    // The statement that locks the rows also reads them.
    const [rows, clock] = await query(
      session,
      [BEGIN, settingsFor(isDurable)],
      [this.#table.lock(toLock), READ_CLOCK],
    );
    const read = parseRows(rows, clock, []);
    return hasLockedAll(toLock, read)
      ? read
      : this.#lockCarefully(session, transaction, wait, [ROLLBACK]);
  }

  /**
   * Adds the missing rows, waits briefly for the busy ones, locks those that are free, and reads all.
   * @param cleanUp statements to send first, in the same round trip.
   */
  async #lockCarefully(
    session: PostgresSession,
    { names, toLock, isDurable }: RowTransaction,
    wait: RowWait | undefined,
    cleanUp: readonly Statement[],
  ): Promise<RowsRead> {
    const table = this.#table;
    const preparations = [
      ...cleanUp,
      ...table.addMissing(toLock, this.#likelyExpiry),
      BEGIN,
      ...(wait === undefined ? [] : table.waitFor(wait)),
      settingsFor(isDurable),
    ];
    const [lockedRows, rows, clock] = await query(session, preparations, [
      table.lock(toLock),
      table.read(names),
      READ_CLOCK,
    ]);

    const lockedNames = new Set(lockedRows.map(([name]) => name));
    const skipped = toLock.filter((name) => !lockedNames.has(name));
    const read = parseRows(rows, clock, skipped);
    this.#successStreak = hasLockedAll(toLock, read) ? this.#successStreak + 1 : 0;
    return read;
  }

  /** Returns the statements that store the result of a transaction's work; none if there is nothing to commit. */
  planWrites(
    toLock: readonly string[],
    { stored, now, skipped }: RowsRead,
    { changes, sweep }: RowsToWrite,
  ): Statement[] {
    const written = changes.filter(({ text }) => text !== NO_ROW);
    const newTexts = new Map(changes.map(({ name, text }) => [name, text]));
    const isEmpty = (name: string) => (newTexts.get(name) ?? stored.get(name) ?? NO_ROW) === NO_ROW;
    const empty = toLock.filter((name) => isEmpty(name) && !skipped.has(name));
    if (written.length === 0 && empty.length === 0) return [];

    this.#likelyExpiry = written[0]?.expires ?? this.#likelyExpiry;

    const statements: Statement[] = [];
    if (written.some(({ text }) => text.length >= LARGE_ROW)) statements.push(PREFER_LZ4);
    if (written.length > 0) statements.push(this.#table.write(written));
    if (empty.length > 0) statements.push(this.#table.remove(empty));
    if (sweep > 0) statements.push(this.#table.sweep(sweep, now));
    return statements;
  }
}

function hasLockedAll(toLock: readonly string[], { stored, skipped }: RowsRead): boolean {
  return skipped.size === 0 && toLock.every((name) => stored.has(name));
}

function parseRows(rows: TextRows, clock: TextRows, skippedRows: readonly string[]): RowsRead {
  const stored = new Map<string, string>();
  const skipped = new Set(skippedRows);
  const holders = new Map<string, string>();

  for (const [name, state, holder] of rows as [string, string, string][]) {
    if (state !== "") stored.set(name, state);
    if (skipped.has(name) && holder !== NO_HOLDER) holders.set(name, holder);
  }
  return { stored, now: Number(onlyValue(clock)), skipped, holders };
}

/** Sends both lists of statements in one round trip, and returns the rows of each of the `queries`. */
async function query<const Queries extends readonly Statement[]>(
  session: PostgresSession,
  preparations: readonly Statement[],
  queries: Queries,
) {
  const results = await session.run(...preparations, ...queries);
  return results.slice(preparations.length) as { [Index in keyof Queries]: TextRows };
}

function settingsFor(isDurable: boolean): Statement {
  return isDurable ? CONFIGURE_DURABLE_WRITE : CONFIGURE_FAST_WRITE;
}

function onlyValue(rows: TextRows): string | undefined {
  return rows[0]?.[0];
}
