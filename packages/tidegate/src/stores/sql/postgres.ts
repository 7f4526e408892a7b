// The entry point "tidegate/postgres": one limit for all processes that use a PostgreSQL.

import { optionError, validateOptions } from "../../options/options.ts";
import { invalid } from "../../options/problem.ts";
import { type Store, wrapStore } from "../../ports/handles.ts";
import { InPostgres, type PostgresClient, type PostgresPool, schemaOf } from "./in-postgres.ts";
import { sqlStore } from "./sql-store.ts";

export type { PostgresClient, PostgresPool };

/** Options of the PostgreSQL store. */
export interface PostgresStoreOptions {
  /**
   * A `Pool` of the package `pg`. The store uses one of its connections at a time, and never ends the pool. If the
   * application may use all connections, give the store a pool of its own.
   */
  readonly pool: PostgresPool;
  /**
   * The table of the counts, such as "limits" or "app.limits"; default "tidegate_counts". It is created if it is
   * missing. If the role may not do that, run the SQL of postgresSchema() first.
   */
  readonly table?: string | undefined;
}

const DEFAULT_TABLE = "tidegate_counts";

/**
 * Creates a store in PostgreSQL. Limiters with the same database, table and policies share counts. The default
 * `timeout` of its policies is 250 ms.
 * @throws TidegateError INVALID_OPTION naming the option.
 * @example
 * const store = postgresStore({ pool: new pg.Pool({ connectionString: url }) });
 * const limiter = createLimiter({ store, policies });
 */
export function postgresStore(options: PostgresStoreOptions): Store {
  validateOptions("postgresStore", options, ["pool", "table"]);
  const { pool, table = DEFAULT_TABLE } = options;
  // A Client has connect() too, and other queries would run inside the store's transactions.
  if (typeof pool?.connect !== "function" || typeof pool.totalCount !== "number") {
    const expected = "a Pool of the package pg";
    throw invalid({ path: ["pool"], expected, remedy: "pass new pg.Pool({ connectionString })" });
  }
  return wrapStore(sqlStore(new InPostgres(pool, validateTable(table))));
}

/**
 * Returns the SQL that creates the table and its index, for a migration. The store's role then needs only SELECT,
 * INSERT, UPDATE and DELETE on the table.
 * @throws TidegateError INVALID_OPTION if the name is malformed.
 * @example
 * console.log(postgresSchema("app.limits"));
 */
export function postgresSchema(table: string = DEFAULT_TABLE): string {
  return schemaOf(validateTable(table));
}

function validateTable(table: unknown): string {
  if (typeof table === "string" && /^([a-z_][a-z\d_]{0,62}\.)?[a-z_][a-z\d_]{0,54}$/.test(table))
    return table;
  const expected =
    'up to 55 small letters, digits and _, with an optional schema, as in "app.limits"';
  throw optionError("table", expected, table);
}
