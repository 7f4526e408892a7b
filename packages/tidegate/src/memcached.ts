// The entry point "tidegate/memcached": one limit for all processes that use a Memcached.

import {
  createBuiltInStore,
  type KeyValueStoreOptions,
  validateStoreOptions,
} from "./database-store.ts";
import { validateDatabaseUrl } from "./options/database-url.ts";
import { invalid } from "./options/problem.ts";
import { hasField } from "./platform/untyped.ts";
import type { Store } from "./ports/handles.ts";
import { MemcachedDatabase } from "./stores/key-value/adapters/memcached-database.ts";

/** Options of the Memcached store. */
export interface MemcachedStoreOptions extends KeyValueStoreOptions {
  /** One server, such as "memcached://host:11211". The store connects to it without a driver, TLS or a password. */
  readonly url: string | undefined;
}

const DEFAULT_PORT = 11_211;

const URL_FORM = {
  example: "memcached://host:11211",
  matches: (url: string) => /^memcached:\/\/[^@,/?]+\/?$/.test(url) && URL.canParse(url),
};

/**
 * Creates a store in Memcached, with one connection of its own. Limiters with the same server and policies share
 * counts. Its policies have the defaults `timeout: "250ms"` and `onStoreFailure: "local"`. Keep no quotas there,
 * because Memcached loses counts when it restarts or its memory is full.
 * @throws TidegateError INVALID_OPTION naming the option.
 * @example
 * const store = memcachedStore({ url: process.env.MEMCACHED_URL });
 * const limiter = createLimiter({ store, policies });
 */
export function memcachedStore(options: MemcachedStoreOptions): Store {
  if (hasField(options, "client")) {
    const wrong = "is not supported: the store opens its own connection";
    throw invalid({ path: ["client"], wrong, remedy: "pass a url" });
  }
  validateStoreOptions("memcachedStore", options, ["url"]);

  const { hostname, port } = new URL(validateDatabaseUrl(options.url, URL_FORM));
  // A URL has an IPv6 address in brackets.
  const server = { host: hostname.replace(/^\[|\]$/g, ""), port: Number(port || DEFAULT_PORT) };
  return createBuiltInStore(new MemcachedDatabase(server), options);
}
