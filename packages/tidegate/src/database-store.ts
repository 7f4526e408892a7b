// Turns an adapter into a store: the application's in keyValueStore(), or one of ours, as in mysqlStore().

import { shareStore } from "./coordination/share-store.ts";
import { validateNumber, validateOptions } from "./options/options.ts";
import { invalid } from "./options/problem.ts";
import { IS_WORKER } from "./platform/node-module.ts";
import { APPLICATION_TIMEOUT_MS } from "./policy/policy-options.ts";
import { type Store, wrapStore } from "./ports/handles.ts";
import { reuseStore } from "./ports/reuse-store.ts";
import type { SharedStoreOptions } from "./ports/shared-store.ts";
import { createSystemClock } from "./runtime/system-clock.ts";
import { type OutageMessages, UNTIL_BACK } from "./runtime/warnings.ts";
import type { BuiltInDatabase } from "./stores/key-value/built-in-database.ts";
import type { KeyValueDatabase } from "./stores/key-value/database.ts";
import { KeyValueStore } from "./stores/key-value/key-value-store.ts";
import {
  DEFAULT_VALUE_BYTES,
  requireFit,
  VALUE_BYTES_RANGE,
} from "./stores/key-value/value-size.ts";

/** Options of every store that keeps its counts through an adapter. */
export interface KeyValueStoreOptions extends SharedStoreOptions {
  /**
   * The longest value that the database can keep, from 10,000 to 16,000,000 bytes. The default of 60,000 has room for a
   * sliding log of 2,900 or a concurrency limit of 1,160. Larger limits of these two kinds are rejected.
   */
  readonly maxValueBytes?: number | undefined;
}

interface DatabaseKind {
  /** For warnings, such as "MySQL". */
  readonly name: string;
  readonly builtIn?: BuiltInDatabase;
}

export function createDatabaseStore(
  database: KeyValueDatabase,
  options: KeyValueStoreOptions,
  { name, builtIn }: DatabaseKind,
): Store {
  const maxValueBytes = readMaxValueBytes(options, builtIn?.longestValueBytes);
  rejectWorker();

  const remote = new KeyValueStore(database, {
    clock: createSystemClock(),
    maxValueBytes,
    builtIn,
  });
  const store = shareStore(remote, {
    defaultTimeoutMs: APPLICATION_TIMEOUT_MS,
    validateLimits: (field, limits) => requireFit(field, limits, maxValueBytes),
    messages: describeOutages(name),
    cacheDenials: options.cacheDenials,
  });
  if (builtIn === undefined) return wrapStore(store, options, database);

  // The name tells apart stores of different databases that have the same options, such as only a `client`.
  return wrapStore(store, { ...options, name }, (options as { client?: object }).client);
}

/** Like createDatabaseStore(), for an adapter of this library. */
export function createBuiltInStore(
  database: BuiltInDatabase,
  options: KeyValueStoreOptions,
): Store {
  const kind = { name: database.name, builtIn: database };
  return reuseStore(database.client, { ...options, client: database.client }, () =>
    createDatabaseStore(database, options, kind),
  );
}

/**
 * Rejects unknown options, and a `url` beside a `client`.
 * @param names the options besides those of KeyValueStoreOptions.
 */
export function validateStoreOptions(
  owner: string,
  options: { readonly url?: unknown; readonly client?: unknown },
  names: readonly string[],
): void {
  validateOptions(owner, options, [...names, "maxValueBytes", "cacheDenials"]);
  if (options.url !== undefined && options.client !== undefined) {
    throw invalid({
      path: ["client"],
      wrong: "cannot be combined with url",
      remedy: "pass only one",
    });
  }
}

export function readMaxValueBytes(
  { maxValueBytes = DEFAULT_VALUE_BYTES }: KeyValueStoreOptions,
  max = VALUE_BYTES_RANGE.max,
): number {
  return validateNumber("maxValueBytes", maxValueBytes, { ...VALUE_BYTES_RANGE, max });
}

function describeOutages(name: string): OutageMessages {
  return {
    back: `${name.charAt(0).toUpperCase()}${name.slice(1)} is available again: limits are enforced.`,
    unavailable: (_node, reason) =>
      `Limits are not enforced as configured: ${name} is unavailable (${reason}). ${UNTIL_BACK}`,
  };
}

function rejectWorker(): void {
  if (!IS_WORKER) return;

  throw invalid({
    path: ["store"],
    wrong:
      "lets requests share their calls to the database, which a Cloudflare Worker does not allow",
    remedy: 'use durableObjectStore from "tidegate/cloudflare"',
  });
}
