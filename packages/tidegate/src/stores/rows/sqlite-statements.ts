// The table of counts in SQLite, for a file and for a Durable Object.

export const SQLITE_TABLE = `
  CREATE TABLE IF NOT EXISTS tidegate_counts (
    name TEXT PRIMARY KEY, state TEXT NOT NULL, expires INTEGER NOT NULL
  ) WITHOUT ROWID;
  CREATE INDEX IF NOT EXISTS tidegate_counts_expires ON tidegate_counts (expires)`;

export const READ_ROW = "SELECT state FROM tidegate_counts WHERE name = ?";
/** It leaves the index alone. If the row is new, or its expiry has changed, use REPLACE_ROW. */
export const UPDATE_ROW = "UPDATE tidegate_counts SET state = ? WHERE name = ? AND expires = ?";
export const REPLACE_ROW = "REPLACE INTO tidegate_counts VALUES (?, ?, ?)";
export const REMOVE_ROW = "DELETE FROM tidegate_counts WHERE name = ?";
export const SWEEP_ROWS =
  "DELETE FROM tidegate_counts WHERE name IN (SELECT name FROM tidegate_counts WHERE expires < ? LIMIT ?)";
