// A connection of the package pg, while a transaction has it.

import pg, { type Connection, type PoolClient } from "pg";
import { HAS_PLACEHOLDER, hasPlaceholder } from "../../options/placeholder.ts";
import type { PreparedStatements } from "./prepared-statements.ts";

/** SQL and its parameters. Keys belong into the parameters: logs and traces show the SQL. */
export type Statement = readonly [sql: string, ...parameters: string[]];

/** The rows of a statement, as text. The application's type parsers do not apply. */
export type TextRows = string[][];

/** If a login fails on the client's side, as without a password, pg leaves the socket open. */
class ClosingClient extends pg.Client {
  // @ts-expect-error A pool uses only this overload.
  override connect(callback: (error?: Error) => void): void {
    super.connect((error: Error) => {
      // By now, pg has read the password from its source: also from a function, PGPASSWORD or .pgpass.
      if (hasPlaceholder(this.password))
        error = new Error(`the password ${HAS_PLACEHOLDER}; pass the password itself`);
      if (error) this.connection.stream.destroy();
      callback(error);
    });
  }
}

/** Returns a pool of one connection. It closes when it is idle, since it would keep some hosted databases awake. */
export function createPool(config: pg.ClientConfig): pg.Pool {
  const pool = new pg.Pool({
    fallback_application_name: "tidegate",
    ...config,
    Client: ClosingClient as never,
    max: 1,
    min: 0,
    connectionTimeoutMillis: 2_000,
    idleTimeoutMillis: 60_000,
    allowExitOnIdle: true,
    pipeline: false,
  });
  // An error of an idle connection only removes it from the pool.
  return pool.on("error", () => {});
}

export class PostgresSession {
  /** Whether counts may have been committed. */
  commits = false;
  readonly #client: PoolClient;
  readonly #prepared: PreparedStatements;
  #hasEnded = false;
  /** Why the server has closed the connection. Without a listener, that error would end the process. */
  #failure: Error | undefined;
  readonly #listener = (error: Error) => {
    this.#failure ??= error;
  };

  constructor(client: PoolClient, prepared: PreparedStatements) {
    this.#client = client;
    this.#prepared = prepared;
    client.on("error", this.#listener);
  }

  /** Runs statements in one round trip, and returns the rows of each. An error skips the rest. */
  run(...statements: Statement[]): Promise<TextRows[]> {
    return new Promise((resolve, reject) => {
      if (this.#failure !== undefined) return reject(this.#failure);
      const pipeline = new Pipeline(statements, this.#prepared, (error) =>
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
 * A custom query, as in pg-cursor: pg's own has either parameters or several statements.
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
