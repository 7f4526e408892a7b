// Reads the saved pages of counts in their order. A damaged database still yields all rows that can be reached.

import { messageOf } from "tidegate/internal/platform";
import type { Database } from "../database/database.ts";

/** Starts the pages of gossip. Those of the store are JSON. */
export const GOSSIP = "g";

type Row = { id: number; page: string; isIntact: number };

const SELECT = "SELECT id, page, checksum = crc32(page) AS isIntact FROM counts WHERE";

/** Passes on each page that is intact. Returns the id of the last row, and the first fault. */
export async function readCounts(database: Database, read: (page: string) => void) {
  let fault: string | undefined;
  let lastId = 0;

  const readNext = () =>
    database.read<Row>(`${SELECT} id > ? ORDER BY id LIMIT 64`, lastId).catch((error) => {
      fault ??= messageOf(error);
      return readAroundDamage(database, lastId);
    });

  let rows = await readNext();
  while (rows.length > 0) {
    lastId = rows.at(-1)!.id;
    // The thread of the database fetches the next rows while this one parses.
    const next = readNext();
    for (const { id, page, isIntact } of rows) {
      try {
        if (!isIntact) throw new Error("its checksum is wrong");
        read(page);
      } catch (error) {
        fault ??= `row ${id} cannot be read: ${messageOf(error)}`;
      }
    }
    rows = await next;
  }
  return { lastId, fault };
}

/** SQLite cannot step over a damaged part of a table, so this approaches it from both ends, one row at a time. */
async function readAroundDamage(database: Database, afterId: number): Promise<Row[]> {
  async function readUntilError(where: string, fromId: number): Promise<Row[]> {
    const rows: Row[] = [];
    for (;;) {
      const id = rows.at(-1)?.id ?? fromId;
      const [row] = await database.read<Row>(`${SELECT} ${where} LIMIT 1`, id).catch(() => []);
      if (!row) return rows;
      rows.push(row);
    }
  }

  const before = await readUntilError("id > ? ORDER BY id", afterId);
  const after = await readUntilError("id < ? ORDER BY id DESC", Infinity);
  return [...before, ...after.reverse()].filter(({ id }) => id > afterId);
}
