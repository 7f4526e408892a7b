// Takes our headers off a response of Node if its handler has made it cacheable; see response/shared-caches.ts. That is
// known only when its head is written, for which Node has no event. So we wrap writeHead(), as `on-headers` does.

import type { OutgoingHttpHeaders, ServerResponse } from "node:http";
import { sharedSymbol } from "../../platform/shared-by-copies.ts";
import type { RateLimitHeaders } from "./response/rate-limit-headers.ts";
import { isForSharedCaches, isQuotaField } from "./response/shared-caches.ts";

interface Watch {
  readonly writeHead: ServerResponse["writeHead"];
  /** The fields of all our middlewares so far. */
  headers: RateLimitHeaders;
}

const WATCH = sharedSymbol("cacheWatch");
type Watched = ServerResponse & Record<symbol, Watch | undefined>;

/** Call it whenever a middleware has set these headers. */
export function keepFromSharedCaches(response: ServerResponse, headers: RateLimitHeaders): void {
  const res = response as Watched;
  const watch = res[WATCH];
  if (watch !== undefined) {
    watch.headers = headers;
  } else if (typeof res.writeHead === "function") {
    // A mocked response may lack the method.
    res[WATCH] = { writeHead: res.writeHead, headers };
    res.writeHead = wrappedWriteHead;
  }
}

function wrappedWriteHead(this: Watched, ...args: unknown[]): Watched {
  const { writeHead, headers } = this[WATCH]!;
  if (this.headersSent) return Reflect.apply(writeHead, this, args);

  // The last argument may have further fields. Fastify passes all of them there.
  const last = args.at(-1);
  const given = typeof last === "object" && last !== null ? toFields(last) : undefined;

  if (isForSharedCaches((name) => findField(given, name) ?? this.getHeader(name))) {
    for (const [name, value] of Object.entries(headers)) {
      if (!isQuotaField(name)) continue;

      // A field with another value is the application's own.
      if (this.getHeader(name) === value) this.removeHeader(name);
      if (given?.[name.toLowerCase()] === value) delete given?.[name.toLowerCase()];
    }
  }
  return Reflect.apply(writeHead, this, args);
}

/** Node also takes a list, in which names and values alternate. */
function toFields(given: object): OutgoingHttpHeaders {
  if (!Array.isArray(given)) return given as OutgoingHttpHeaders;

  const pairs = given.flatMap((name, index) => (index % 2 === 0 ? [[name, given[index + 1]]] : []));
  return Object.fromEntries(pairs);
}

function findField(fields: OutgoingHttpHeaders | undefined, wanted: string): unknown {
  for (const name in fields) {
    if (name.length === wanted.length && name.toLowerCase() === wanted) return fields[name];
  }
  return undefined;
}
