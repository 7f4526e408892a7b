// Owns the connection to a SQLite file, and opens it on demand. It is opened for reading first, so that a full or
// read-only disk can still be read. It is reopened and set up for writing only when there is something to write.

import type { DatabaseSync } from "node:sqlite";
import { FileWatch } from "./file-watch.ts";
import { openFile, readPragma, setUpForWriting } from "./sqlite-file.ts";

export type Statement = readonly [sql: string, ...parameters: (string | number)[]];

/** A connection that is set up for writing. */
export interface Writer {
  readonly sqlite: DatabaseSync;
  /** Notices if the file is deleted or overwritten. */
  readonly watch: FileWatch;
}

type State =
  | { readonly mode: "closed" }
  | { readonly mode: "reading"; readonly sqlite: DatabaseSync }
  | ({ readonly mode: "writing" } & Writer);

export class SqliteHandle {
  #state: State = { mode: "closed" };

  /** Undefined unless the connection is set up for writing. */
  get writer(): Writer | undefined {
    return this.#state.mode === "writing" ? this.#state : undefined;
  }

  /** Returns the present connection, or makes one with `open`. */
  connect(path: string, open: (path: string) => DatabaseSync): DatabaseSync {
    if (this.#state.mode === "closed") this.#state = { mode: "reading", sqlite: open(path) };
    return this.#state.sqlite;
  }

  /** Connects, and creates the missing tables. If that fails, the connection stays open, so that it can roll back. */
  startWriting(path: string): Writer {
    const sqlite = this.connect(path, openFile);
    setUpForWriting(sqlite);

    const watch = new FileWatch(path, Number(readPragma(sqlite, "application_id")));
    this.#state = { mode: "writing", sqlite, watch };
    return this.#state;
  }

  /** For housekeeping, on which no committed data depends. Does nothing without a connection. */
  execIgnoringErrors(sql: string): void {
    if (this.#state.mode === "closed") return;
    try {
      this.#state.sqlite.exec(sql);
    } catch {
      // If the fault lasts, the next write reports it.
    }
  }

  close(): void {
    const state = this.#state;
    if (state.mode !== "closed") state.sqlite.close();
    if (state.mode === "writing") state.watch.close();
    this.#state = { mode: "closed" };
  }
}

/** Runs the statements in one transaction. A durable one also survives a loss of power. */
export function commit(
  { sqlite, watch }: Writer,
  statements: readonly Statement[],
  { isDurable }: { isDurable: boolean },
): void {
  sqlite.exec(`PRAGMA synchronous = ${isDurable ? "FULL" : "NORMAL"}; BEGIN IMMEDIATE`);
  for (const [sql, ...parameters] of statements) {
    sqlite.prepare(sql).run(...parameters);
  }

  // Each durable write raises a number in the file's header. By that, the watch tells our file from an older copy.
  if (isDurable) sqlite.exec(watch.nextMark());
  sqlite.exec("COMMIT");
}
