// The SQL of the store in PostgreSQL. Two routines lock and write the rows, because a session keeps their plans. So do
// prepared statements, but those fail behind a pooler. A routine that changes needs a new name: older nodes call it too.

import type { RowChange } from "../rows/row-batch.ts";

/** The server may not notice that the store has given up while it waits for a lock. */
const LOCK_TIMEOUT_MS = 5_000;

/** In microseconds. Not now(): that is the time before the wait for the locks. */
const CLOCK = "(date_part('epoch', clock_timestamp()) * 1000000)::bigint";
/** A line for each row, with its name, a tab and its text, and then the time. Only a damaged row has a line break. */
const LINES = `concat(string_agg(name || E'\\t' || replace(state, E'\\n', ' ') || E'\\n', ''), ${CLOCK})`;
/** A plan may be made while the table is empty. It must use the index all the same. */
const ROUTINE =
  "LANGUAGE plpgsql SET plan_cache_mode = force_generic_plan SET enable_seqscan = off";

export function schemaOf(name: string): string {
  const table = quoted(name);
  const rows = `${table} WHERE name = ANY(${split("names")})`;
  return `CREATE TABLE IF NOT EXISTS ${table} (
  name text COLLATE "C" PRIMARY KEY,
  state text NOT NULL,
  expires bigint NOT NULL
) WITH (fillfactor = 50);
CREATE INDEX IF NOT EXISTS "${name.split(".").at(-1)}_expires" ON ${table} (expires);
CREATE OR REPLACE FUNCTION ${quoted(`${name}_lock`)}(names text, upserted text, expiry bigint, hold_ms text)
RETURNS text ${ROUTINE} AS $$
DECLARE
  hold text := set_config('idle_in_transaction_session_timeout', hold_ms, true);
  wait text := set_config('lock_timeout', '${LOCK_TIMEOUT_MS}', true);
  lines text;
BEGIN
  IF upserted = '' THEN
    SELECT ${LINES}
      INTO lines FROM (SELECT name, state FROM ${rows} ORDER BY name COLLATE "C" FOR UPDATE) AS t;
  ELSE
    INSERT INTO ${table} AS t SELECT unnest(${split("upserted")}), '', expiry
      ON CONFLICT (name) DO UPDATE SET state = t.state WHERE false;
    SELECT ${LINES}
      INTO lines FROM ${rows};
  END IF;
  RETURN lines;
END $$;
CREATE OR REPLACE PROCEDURE ${quoted(`${name}_write`)}(names text, states text, expiries bigint[])
${ROUTINE} AS $$
BEGIN
  INSERT INTO ${table} AS t SELECT unnest(${split("names")}), unnest(${split("states")}), unnest(expiries)
    ON CONFLICT (name) DO UPDATE SET state = excluded.state, expires = excluded.expires;
END $$;`;
}

/** Selects the `lines` of rows, without a lock. */
export function readRows(table: string, names: readonly string[]): string {
  return `SELECT ${LINES} AS lines FROM ${quoted(table)} WHERE name = ANY(${split(joined(names))})`;
}

export interface LockOptions {
  /**
   * The rows to lock. A missing one is inserted with no text and with `expires`; do not commit it like that. Without
   * any, all rows that are read are locked, if they exist.
   */
  readonly upserted: readonly string[];
  readonly expires: number;
  /** The server ends the transaction after a silence of this length. */
  readonly holdMs: number;
}

/** Begins a transaction, and selects the `lines` of rows. Locks are taken in the order of the names: no deadlock. */
export function lockRows(table: string, names: readonly string[], options: LockOptions): string {
  const { upserted, expires, holdMs } = options;
  const values = [joined(names), joined(upserted.toSorted()), `'${expires}'`, `'${holdMs}'`];
  return `BEGIN ISOLATION LEVEL READ COMMITTED; SELECT ${quoted(`${table}_lock`)}(${values}) AS lines`;
}

export function writeRows(table: string, rows: readonly RowChange[]): string {
  const names = joined(rows.map(({ name }) => name));
  const texts = joined(rows.map(({ text }) => text));
  return `CALL ${quoted(`${table}_write`)}(${names}, ${texts}, '{${rows.map(({ expires }) => expires)}}')`;
}

export function deleteRows(table: string, names: readonly string[]): string {
  return `DELETE FROM ${quoted(table)} WHERE name = ANY(${split(joined(names))})`;
}

export function sweepRows(table: string, most: number, now: number): string {
  return `DELETE FROM ${quoted(table)} WHERE name = ANY(ARRAY(SELECT name FROM ${quoted(table)}
    WHERE expires < ${Math.floor(now / 1_000_000)} ORDER BY expires LIMIT ${most} FOR UPDATE SKIP LOCKED))`;
}

/** Returns one literal for texts in ASCII. With the E, it means the same under any `standard_conforming_strings`. */
function joined(texts: readonly string[]): string {
  return `E'${texts.join("\n").replace(/['\\]/g, "$&$&")}'`;
}

function split(expression: string): string {
  return `string_to_array(${expression}, E'\\n')`;
}

function quoted(name: string): string {
  return `"${name.replace(".", '"."')}"`;
}
