// The entry point "tidegate/postgres": one limit for all processes that use a PostgreSQL.

import { shareStore } from "./coordination/share-store.ts";
import { optionError, validateOptions } from "./options/options.ts";
import { rejectPlaceholder } from "./options/placeholder.ts";
import { type FieldName, invalid } from "./options/problem.ts";
import { IS_WORKER } from "./platform/node-module.ts";
import { type Store, wrapStore } from "./ports/handles.ts";
import type { SharedStoreOptions } from "./ports/shared-store.ts";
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

const MESSAGES = {
  back: "PostgreSQL is available again: limits are enforced.",
  unavailable: (_node: string, reason: string | undefined) =>
    `Limits are not enforced as configured: PostgreSQL is unavailable (${reason}). Until it is back, each policy ` +
    "follows its onStoreFailure setting; by default, each process counts the whole limit in its memory.",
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
  // The application's own queries can make its database unavailable. With "allow", a flood would keep it that way.
  const defaults = { timeout: database.timeoutMs, onStoreFailure: "local" } as const;
  const store = shareStore(new SqlStore(database), {
    defaults,
    messages: MESSAGES,
    cacheDenials: options.cacheDenials,
  });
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
  return `${new PostgresTable(validateTable(table)).definition().join(";\n")};`;
}

function buildPoolConfig(options: PostgresStoreOptions): object {
  for (const [name, value] of Object.entries({ options, ...options })) {
    if (typeof Object(value).query !== "function") continue;
    const wrong = "cannot be a pool or a client: the store opens its own connection";
    const remedy = "pass a url; in tests with PGlite, leave out the store to count in memory";
    throw invalid({ path: [name], wrong, remedy });
  }
  validateOptions("postgresStore", options, ["url", "config", "table", "cacheDenials"]);
  const { url, config } = options;
  if (IS_WORKER) {
    throw invalid({
      path: [config === undefined ? "url" : "config"],
      wrong: "needs a socket, which a Cloudflare Worker cannot keep between requests",
      remedy: 'use durableObjectStore from "tidegate/cloudflare"',
    });
  }
  if (config === undefined) return { connectionString: validateUrl(url) };
  if (url !== undefined || typeof config !== "object" || config === null)
    throw invalid({ path: ["config"], expected: "the options of a pg.Client, in place of url" });
  const { user, password, connectionString } = config as Record<string, unknown>;
  rejectPlaceholder(["config", "user"], user);
  rejectPlaceholder(["config", "password"], password);
  rejectPlaceholderInUrl(["config", "connectionString"], String(connectionString));
  // The options of a Pool hide their password from a spread.
  return { ...config, password };
}

function rejectPlaceholderInUrl(field: FieldName, url: string): void {
  const [, user = "", password = ""] = /\/\/([^:]*):?(.*)@/.exec(url) ?? [];
  // Both may also be parameters. Unlike decodeURIComponent, this parser accepts a stray "%", as pg does.
  const parts = new URLSearchParams(`user=${user}&password=${password}&${url.split("?")[1]}`);
  for (const part of parts.values()) rejectPlaceholder(field, part);
}

function validateUrl(url: unknown): string {
  const expected = "a URL such as postgres://user:password@host/database";
  if (typeof url !== "string" || url === "") throw optionError("url", expected, url);
  rejectPlaceholderInUrl("url", url);
  // A Unix socket has no host.
  if (/^postgres(ql)?:\/\//.test(url) && URL.canParse(url.replace("@/", "@host/"))) return url;
  // The password of a malformed URL could be anywhere in it.
  const got = `"${/^[a-z+]+:\/\//.exec(url) ?? ""}…"`;
  throw invalid({
    path: ["url"],
    expected,
    got,
    remedy: "use the direct URL of the database, and percent-encode its password",
  });
}

/** Returns the name with its schema. */
function validateTable(table: unknown = "counts"): string {
  if (typeof table === "string" && /^([a-z_][a-z\d_]{0,62}\.)?[a-z_][a-z\d_]{0,54}$/.test(table))
    return table.includes(".") ? table : `tidegate.${table}`;
  const expected =
    'up to 55 lowercase letters, digits and _, with an optional schema, as in "app.limits"';
  throw optionError("table", expected, table);
}
