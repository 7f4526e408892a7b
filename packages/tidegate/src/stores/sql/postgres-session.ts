// A connection of the package pg, while a transaction has it.

import type { Connection, PoolClient } from "pg";

/** SQL and its parameters. Keys belong into the parameters: logs and traces show the SQL. */
export type Statement = readonly [sql: string, ...parameters: string[]];

/** The rows of a statement, as text. The application's type parsers do not apply. */
export type TextRows = string[][];

export class PostgresSession {
  /** Whether counts may have been committed. */
  commits = false;
  readonly #client: PoolClient;
  #hasEnded = false;
  /** Why the server has closed the connection. Without a listener, that error would end the process. */
  #failure: Error | undefined;
  readonly #listener = (error: Error) => {
    this.#failure ??= error;
  };

  constructor(client: PoolClient) {
    this.#client = client;
    client.on("error", this.#listener);
  }

  /** Runs statements in one round trip, and returns the rows of each. An error skips the rest. */
  run(...statements: Statement[]): Promise<TextRows[]> {
    return new Promise((resolve, reject) => {
      if (this.#failure !== undefined) return reject(this.#failure);
      const pipeline = new Pipeline(statements, (error) =>
        error ? reject(error) : resolve(pipeline.results),
      );
      this.#client.query(pipeline);
    });
  }

  end(closes: boolean): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    this.#client.release(closes);
    if (!closes) this.#client.removeListener("error", this.#listener);
  }
}

/**
 * A custom query, as in pg-cursor: pg's own has either parameters or several statements. It names no prepared
 * statement, which would fail behind a pooler. Source: PostgreSQL's documentation, "Message Flow", "Pipelining".
 */
class Pipeline {
  readonly results: TextRows[] = [];
  /** Tracers read `text`, and wrap `callback`. */
  readonly text: string;
  callback: (error?: Error) => void;
  readonly #statements: readonly Statement[];
  #rows: TextRows = [];

  constructor(statements: readonly Statement[], callback: (error?: Error) => void) {
    this.#statements = statements;
    this.text = statements.map(([sql]) => sql).join("; ");
    this.callback = callback;
  }

  submit(connection: Connection): void {
    connection.stream.cork();
    for (const [text, ...values] of this.#statements) {
      connection.parse({ name: "", text, types: [] }, true);
      connection.bind({ values }, true);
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
