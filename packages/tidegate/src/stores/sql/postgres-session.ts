// A session is the use of the connection to PostgreSQL by one transaction, which borrows it from postgres-pool.ts.
// It can send several statements in one round trip.

import type { Connection, PoolClient } from "pg";
import type { PreparedStatements } from "./prepared-statements.ts";

/** SQL and its parameters. Keys belong into the parameters: logs and traces show the SQL. */
export type Statement = readonly [sql: string, ...parameters: string[]];

/** The rows of a statement, as text. The application's type parsers do not apply. */
export type TextRows = string[][];

export class PostgresSession {
  readonly #client: PoolClient;
  readonly #prepared: PreparedStatements;
  #hasSentCommit = false;
  #hasEnded = false;
  /** Why the server has closed the connection. Without a listener, that error would end the process. */
  #failure: Error | undefined;
  readonly #onError = (error: Error) => {
    this.#failure ??= error;
  };

  constructor(client: PoolClient, prepared: PreparedStatements) {
    this.#client = client;
    this.#prepared = prepared;
    client.on("error", this.#onError);
  }

  /** Whether counts may have been committed, even if no answer has arrived. */
  get hasSentCommit(): boolean {
    return this.#hasSentCommit;
  }

  /** Runs statements in one round trip, and returns the rows of each. An error skips the rest. */
  run(...statements: Statement[]): Promise<TextRows[]> {
    return new Promise((resolve, reject) => {
      if (this.#failure !== undefined) {
        reject(this.#failure);
        return;
      }

      const pipeline = new Pipeline(statements, this.#prepared, (error) => {
        if (error) reject(error);
        else resolve(pipeline.results);
      });
      this.#client.query(pipeline);
    });
  }

  /**
   * Runs the last statements of a transaction, and commits it.
   * @param tag an SQL comment, by which the commit can be found in pg_stat_activity.
   */
  commit(statements: readonly Statement[], tag: string): Promise<TextRows[]> {
    this.#hasSentCommit = true;
    return this.run(...statements, [`COMMIT ${tag}`]);
  }

  /** Ends the session, and returns its connection to the pool. */
  release(): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    this.#client.release(false);
    this.#client.removeListener("error", this.#onError);
  }

  /** Ends the session, and closes its connection. The listener stays, because closing may raise an error too. */
  close(): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    this.#client.release(true);
  }
}

/**
 * A custom query, as in pg-cursor, because pg's own can have either parameters or several statements. pg calls `submit`
 * to send it, and the `handle` methods with the server's messages.
 * Source: PostgreSQL's documentation, "Message Flow", "Pipelining".
 */
class Pipeline {
  readonly results: TextRows[] = [];
  /** Tracers read `text`, and wrap `callback`. Without a `name`, they may replace the query by a plain copy. */
  readonly name = "";
  readonly text: string;
  callback: (error?: Error) => void;
  readonly #statements: readonly Statement[];
  readonly #prepared: PreparedStatements;
  /** The rows of the statement whose answer is arriving. */
  #rows: TextRows = [];

  constructor(
    statements: readonly Statement[],
    prepared: PreparedStatements,
    callback: (error?: Error) => void,
  ) {
    this.#statements = statements;
    this.#prepared = prepared;
    this.text = statements.map(([sql]) => sql).join("; ");
    this.callback = callback;
  }

  submit(connection: Connection): void {
    // Corking sends all messages in one write.
    connection.stream.cork();
    for (const [text, ...values] of this.#statements) {
      const statement = this.#prepared.prepare(connection, text);
      connection.bind({ statement, values }, true);
      connection.execute({}, true);
    }
    connection.sync();
    connection.stream.uncork();
  }

  handleDataRow({ fields }: { fields: string[] }): void {
    this.#rows.push(fields);
  }

  handleCommandComplete(): void {
    this.results.push(this.#rows);
    this.#rows = [];
  }

  handleError(error: Error): void {
    this.callback(error);
  }

  handleReadyForQuery(): void {
    this.callback();
  }
}
