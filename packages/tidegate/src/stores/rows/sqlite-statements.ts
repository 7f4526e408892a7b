// The SQL for the table of counts in SQLite, both in a file and in a Durable Object. A row has a name, a state as text,
// and the second since 1970 from which it may be deleted. row-calls.ts lists the kinds of rows.

export const SQLITE_TABLE = `
  CREATE TABLE IF NOT EXISTS tidegate_counts (
    name TEXT PRIMARY KEY, state TEXT NOT NULL, expires INTEGER NOT NULL
  ) WITHOUT ROWID;
  CREATE INDEX IF NOT EXISTS tidegate_counts_expires ON tidegate_counts (expires)`;

export const READ_ROW = "SELECT state FROM tidegate_counts WHERE name = ?";

/** The fast way to write: it leaves the index alone. It changes no row if the expiry differs; then use REPLACE_ROW. */
export const UPDATE_ROW = "UPDATE tidegate_counts SET state = ? WHERE name = ? AND expires = ?";

/** Takes the name, the state and the expiry. */
export const REPLACE_ROW = "REPLACE INTO tidegate_counts VALUES (?, ?, ?)";

export const REMOVE_ROW = "DELETE FROM tidegate_counts WHERE name = ?";

/** Deletes expired rows. Takes the present second, and the maximum number of rows. */
export const SWEEP_ROWS =
  "DELETE FROM tidegate_counts WHERE name IN (SELECT name FROM tidegate_counts WHERE expires < ? LIMIT ?)";
