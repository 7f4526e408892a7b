// The Durable Object that keeps counts in its own SQLite. Each request brings a batch of calls from a Worker, and runs
// as one transaction. The object keeps nothing in memory, so Cloudflare may evict it between any two requests.

import { SECOND_US } from "../../platform/time-units.ts";
import { createWallClock } from "../../runtime/system-clock.ts";
import { RowBatch } from "../rows/row-batch.ts";
import { NO_ROW, type RowCall, type RowChange, type StoredRows } from "../rows/row-calls.ts";
import {
  READ_ROW,
  REMOVE_ROW,
  REPLACE_ROW,
  SQLITE_TABLE,
  SWEEP_ROWS,
  UPDATE_ROW,
} from "../rows/sqlite-statements.ts";
import { readWire, writeWire } from "./object-wire.ts";

/** A write may delete this many expired rows, so that they go faster than new ones come. */
const SWEPT_PER_CHANGE = 2;

/** The part of a Durable Object's storage that Tidegate uses. */
export interface ObjectStorage {
  /** Only a class in `new_sqlite_classes` has it. */
  readonly sql: {
    /** Runs a statement at once, with `values` in place of its question marks. */
    exec(
      query: string,
      ...values: (string | number)[]
    ): {
      /** The number of rows that it has changed. */
      readonly rowsWritten: number;
      /** Returns the selected rows, each with its values by column. */
      toArray(): Record<string, unknown>[];
    };
  };
  /** Commits the writes of `work`, or rolls them back if it throws. */
  transactionSync<Result>(work: () => Result): Result;
}

/**
 * The Durable Object that keeps the counts of durableObjectStore(). Export it from your Worker.
 * @example
 * // In the main module of the Worker:
 * export { TidegateCounts } from "tidegate/cloudflare";
 * @experimental
 */
export class TidegateCounts {
  readonly #storage: ObjectStorage;
  readonly #clock = createWallClock();

  /** Creates the table of counts, unless the object has it from an earlier run. */
  constructor(state: { /** The object's own SQLite. */ readonly storage: ObjectStorage }) {
    this.#storage = state.storage;
    this.#storage.sql.exec(SQLITE_TABLE);
  }

  /** Answers the calls of a store. Never pass it a request of a visitor: it may change any count. */
  async fetch(request: Request): Promise<Response> {
    const body = await request.text();
    return new Response(answerCalls(this.#storage, body, this.#clock.now()));
  }
}

/** Runs the calls in a request's body at `nowUs`, and returns the body of the response. */
export function answerCalls(storage: ObjectStorage, body: string, nowUs: number): string {
  const batch = new RowBatch();
  for (const call of readWire(body) as RowCall[]) {
    batch.add(call);
  }

  return storage.transactionSync(() => {
    const stored = readRows(storage, batch.names);
    const { results, changes } = batch.run(stored, nowUs);
    writeRows(storage, changes, stored);

    if (changes.length > 0) {
      storage.sql.exec(SWEEP_ROWS, nowUs / SECOND_US, SWEPT_PER_CHANGE * changes.length);
    }
    return writeWire(results);
  });
}

function readRows({ sql }: ObjectStorage, names: Iterable<string>): StoredRows {
  const stored = new Map<string, string>();
  for (const name of names) {
    const [row] = sql.exec(READ_ROW, name).toArray();
    if (row !== undefined) stored.set(name, row.state as string);
  }
  return stored;
}

function writeRows(
  { sql }: ObjectStorage,
  changes: readonly RowChange[],
  stored: StoredRows,
): void {
  for (const { name, text, expires } of changes) {
    if (text === NO_ROW) {
      sql.exec(REMOVE_ROW, name);
      continue;
    }

    // An update is cheaper, but works only if the row exists and keeps its expiry.
    const updatedRows = stored.has(name)
      ? sql.exec(UPDATE_ROW, text, name, expires).rowsWritten
      : 0;
    if (updatedRows === 0) sql.exec(REPLACE_ROW, name, text, expires);
  }
}
