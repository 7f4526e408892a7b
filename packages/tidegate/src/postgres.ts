// The entry point "tidegate/postgres": one limit for all processes that use a PostgreSQL.

import { shareStore } from "./coordination/share-store.ts";
import { rejectPlaceholderInUrl, validateDatabaseUrl } from "./options/database-url.ts";
import { optionError, validateOptions } from "./options/options.ts";
import { rejectPlaceholder } from "./options/placeholder.ts";
import { invalid } from "./options/problem.ts";
import { translateSystemRoots, validatePostgresTls } from "./options/tls-parameters.ts";
import { IS_WORKER } from "./platform/node-module.ts";
import { asRecord } from "./platform/untyped.ts";
import { APPLICATION_TIMEOUT_MS } from "./policy/policy-options.ts";
import { type Store, wrapStore } from "./ports/handles.ts";
import type { SharedStoreOptions } from "./ports/shared-store.ts";
import { UNTIL_BACK } from "./runtime/warnings.ts";
import { listRowKeys } from "./stores/sql/list-row-keys.ts";
import { PostgresDatabase } from "./stores/sql/postgres-database.ts";
import { PostgresTable } from "./stores/sql/postgres-statements.ts";
import { SqlStore } from "./stores/sql/sql-store.ts";

/** Options of the PostgreSQL store: a `url` or a `config`. */
export interface PostgresStoreOptions extends SharedStoreOptions {
  /** Such as "postgres://user:password@host/database?sslmode=verify-full". The package `pg` connects to it. */
  readonly url?: string | undefined;
  /** The options of a `pg.Client`, for settings that do not fit into a URL, such as a function as the `password`. */
  readonly config?: object | undefined;
  /**
   * The table of the counts; default "tidegate.counts". A name without a schema is in the schema "tidegate". Both are
   * created if they are missing. If the role may not do that, run the SQL of postgresSchema() first.
   */
  readonly table?: string | undefined;
}

/** PostgreSQL cuts names after 63 characters, and the name of the table's index has 8 more than its own. */
const TABLE_NAME = /^([a-z_][a-z\d_]{0,62}\.)?[a-z_][a-z\d_]{0,54}$/;

const URL_FORM = {
  example: "postgres://user:password@host/database",
  // The URL of a Unix socket has no host. pg accepts that, but URL.canParse() does not.
  matches: (url: string) =>
    /^postgres(ql)?:\/\//.test(url) && URL.canParse(url.replace("@/", "@host/")),
};

const MESSAGES = {
  back: "PostgreSQL is available again: limits are enforced.",
  unavailable: (_node: string, reason: string | undefined) =>
    `Limits are not enforced as configured: PostgreSQL is unavailable (${reason}). ${UNTIL_BACK}`,
};

/**
 * Creates a store in PostgreSQL, with one connection of its own. Limiters with the same database, table and policies
 * share counts. Its policies have the defaults `timeout: "250ms"` and `onStoreFailure: "local"`.
 * @throws TidegateError INVALID_OPTION naming the option.
 * @example
 * const store = postgresStore({ url: process.env.DATABASE_URL });
 * const limiter = createLimiter({ store, policies });
 */
export function postgresStore(options: PostgresStoreOptions): Store {
  const database = new PostgresDatabase(buildPoolConfig(options), validateTable(options.table));

  const store = shareStore(new SqlStore(database), {
    defaultTimeoutMs: APPLICATION_TIMEOUT_MS,
    messages: MESSAGES,
    cacheDenials: options.cacheDenials,
    keys: listRowKeys(database),
  });
  // The handle describes its options, so that two stores can be compared. It needs those of `config` as a flat list.
  return wrapStore(store, { ...options.config, ...options });
}

/**
 * Returns the SQL that creates the schema, the table and its index, for a migration. The store's role then needs only
 * USAGE on the schema, and SELECT, INSERT, UPDATE and DELETE on the table.
 * @throws TidegateError INVALID_OPTION if the name is malformed.
 * @example
 * console.log(postgresSchema());
 */
export function postgresSchema(table?: string): string {
  const statements = new PostgresTable(validateTable(table)).definition();
  return `${statements.join(";\n")};`;
}

/** Validates the options, and returns those for the package pg. */
function buildPoolConfig(options: PostgresStoreOptions): object {
  rejectClients(options);
  validateOptions("postgresStore", options, ["url", "config", "table", "cacheDenials"]);

  const { url, config } = options;
  if (IS_WORKER) {
    throw invalid({
      path: [config === undefined ? "url" : "config"],
      wrong: "needs a socket, which a Cloudflare Worker cannot keep between requests",
      remedy: 'use durableObjectStore from "tidegate/cloudflare"',
    });
  }

  if (config === undefined) {
    const connectionString = translateSystemRoots(validateDatabaseUrl(url, URL_FORM));
    validatePostgresTls(connectionString);
    return { connectionString };
  }
  if (url !== undefined || typeof config !== "object" || config === null) {
    throw invalid({ path: ["config"], expected: "the options of a pg.Client, in place of url" });
  }

  const { user, password, connectionString, ssl } = config as Record<string, unknown>;
  rejectPlaceholder(["config", "user"], user);
  rejectPlaceholder(["config", "password"], password);
  rejectPlaceholderInUrl(["config", "connectionString"], String(connectionString));
  const translated =
    typeof connectionString === "string"
      ? translateSystemRoots(connectionString)
      : connectionString;
  if (!ssl) validatePostgresTls(String(translated));

  // If these are the options of a pg.Pool, their password is not enumerable, and the spread would lose it.
  return { ...config, password, connectionString: translated };
}

/** Other libraries take the application's pool, so users may try to pass one: as an option, or in place of all. */
function rejectClients(options: PostgresStoreOptions): void {
  rejectClient("options", options);
  for (const [name, value] of Object.entries(options ?? {})) {
    rejectClient(name, value);
  }
}

function rejectClient(name: string, value: unknown): void {
  const isClient = typeof asRecord(value).query === "function";
  if (!isClient) return;

  throw invalid({
    path: [name],
    wrong: "cannot be a pool or a client: the store opens its own connection",
    remedy: "pass a url; in tests with PGlite, leave out the store to count in memory",
  });
}

/** Returns the name with its schema. */
function validateTable(table: unknown = "counts"): string {
  if (typeof table !== "string" || !TABLE_NAME.test(table)) {
    const expected =
      'up to 55 lowercase letters, digits and _, with an optional schema, as in "app.limits"';
    throw optionError("table", expected, table);
  }
  return table.includes(".") ? table : `tidegate.${table}`;
}
