// Keeps the value of a key small, however many request ids it has. The *record* of an id, which is its stored answer,
// is always written into the key's value, together with the count. Once the records there take too much room, the next
// writer first copies each of them to a key of its own, and then leaves them out of its write.
//
// So a record is never in neither place, and if it is in both, the one in the value is the newer. Every change of a
// record goes through the value. A successful write of the value therefore confirms the copies that were read for it.
// All of this happens before the callers get their answers, so a process that is then frozen leaves nothing undone.
//
// The records of most reservations never move: see own-records.ts.

import { listRows, type RowCall, type RowChange } from "../rows/row-calls.ts";
import type { DatabaseClient } from "./database-client.ts";
import { hasGeneratedId, listUnmarkedRecords, type OwnRecords } from "./own-records.ts";
import {
  decodeValue,
  encodeValue,
  isLive,
  measureRows,
  NO_VALUE,
  type StoredValue,
  toDatabaseKey,
} from "./stored-value.ts";

/** If other writers get in the way this often, a record stays in the value for now. */
const MAX_COPY_TRIES = 3;

/** The moved records of one key, during one commit. */
export class MovedRecords {
  readonly #database: DatabaseClient;
  readonly #own: OwnRecords;
  /** The records that this commit has copied. After a conflict, it need not copy them again. */
  readonly #copied = new Map<string, RowChange>();

  constructor(database: DatabaseClient, own: OwnRecords) {
    this.#database = database;
    this.#own = own;
  }

  /** Returns the records that these calls need, and that are not in the value. */
  async load(stored: StoredValue, calls: readonly RowCall[], now: number): Promise<RowChange[]> {
    const names = new Set(calls.flatMap(listEarlierRecords));
    const missing = [...names].filter((name) => !stored.rows.has(name));
    const hasMovedRecords = isLive({ expires: stored.movedUntil }, now);

    const records = await Promise.all(
      missing.map(async (name) => {
        const ended = this.#own.findEnded(name);
        if (ended !== undefined || !hasMovedRecords) return ended;

        const entry = await this.#database.get(toDatabaseKey(name));
        return decodeValue(entry?.value).rows.get(name);
      }),
    );
    return records.filter((row) => row !== undefined).filter((row) => isLive(row, now));
  }

  /** Returns the bytes of the records that could move, and that the next write would keep in the value. */
  measureKept(stored: StoredValue, now: number): number {
    return measureRows(this.#listKept(stored, now));
  }

  /** Copies the records of a value to their own keys. */
  async copyAll(stored: StoredValue, now: number): Promise<void> {
    await Promise.all(this.#listKept(stored, now).map((row) => this.#copy(row, stored, now)));
  }

  /** Whether a row of the value is also under its own key, so that the next write can leave it out. */
  isCopied({ name, text, expires }: RowChange): boolean {
    const copy = this.#copied.get(name);
    return copy?.text === text && copy.expires === expires;
  }

  #listKept({ rows }: StoredValue, now: number): RowChange[] {
    return listUnmarkedRecords(rows, now).filter((row) => !this.isCopied(row));
  }

  async #copy(row: RowChange, { revision }: StoredValue, now: number): Promise<void> {
    const key = toDatabaseKey(row.name);
    const copy = encodeValue({ ...NO_VALUE, at: now, revision, rows: new Map([[row.name, row]]) });

    for (let tries = 0; tries < MAX_COPY_TRIES; tries += 1) {
      // Most records have no earlier copy, so the first try does without a read.
      const expected = tries === 0 ? undefined : await this.#database.get(key);

      // A slow process must not replace a copy that was made from a later value.
      const isUpToDate = decodeValue(expected?.value).revision >= revision;
      if (isUpToDate || (await this.#database.compareAndSet(key, { expected, ...copy }))) {
        this.#copied.set(row.name, row);
        return;
      }
    }
  }
}

/** Returns the names of the records that a call looks for. An id that this limiter has just generated has none. */
function listEarlierRecords(call: RowCall): string[] {
  if (hasGeneratedId(call)) return [];
  return listRows(call)
    .filter(({ kind }) => kind === "record")
    .map(({ name }) => name);
}
