// The handles by which an application passes a store or gossip to a limiter. They hide the protocol, which may change.
// Their keys are strings, not symbols, so that another copy of the library can read them, and its types accept them.

import { invalid, show } from "../options/problem.ts";
import { PROTOCOL_VERSION } from "../platform/shared-by-copies.ts";
import { asRecord, isObjectLike } from "../platform/untyped.ts";
import type { GossipProtocol } from "./gossip-context.ts";
import type { SharedStore } from "./shared-store.ts";
import type { LocalStore } from "./store.ts";

/**
 * Keeps the counts of one or more limiters. Get one from a function such as redisStore() or memoryStore(), and pass it
 * to createLimiter(). It has no methods: its connection closes with its last limiter.
 */
export interface Store {
  /** Private to Tidegate. */
  readonly "~store": unknown;
}

/** The coordination "gossip". Get it from gossip() of "tidegate/gossip", and pass it to createLimiter(). */
export interface Gossip {
  /** Private to Tidegate. */
  readonly "~gossip": unknown;
}

/** The protocol inside a `Store` handle. */
export type AnyStore = LocalStore | SharedStore;

/** The private content of a handle. Only `version` is certain to exist in that of another copy of the library. */
interface HandleContent {
  readonly version: typeof PROTOCOL_VERSION;
  readonly protocol: AnyStore | GossipProtocol;
}

interface StoreContent extends HandleContent {
  /** A function, so that a log of the handle shows no password. */
  identity(): string;
}

let anonymousStores = 0;

const clientByStore = new WeakMap<Store, object>();

/**
 * @param options those of the function that made the store, for identityOf(). Without them, it equals no other.
 * @param client the application's object or function that reaches the server, if the options do not show which.
 */
export function wrapStore(protocol: AnyStore, options?: object, client?: object): Store {
  if (options === undefined) anonymousStores += 1;
  const described = options ?? { serial: anonymousStores };

  const identity = () => describeOptions(described);
  const content: StoreContent = { version: PROTOCOL_VERSION, protocol, identity };
  const store = { "~store": content };
  if (client !== undefined) clientByStore.set(store, client);
  return store;
}

/** Returns the `client` of wrapStore(). */
export function clientOf(store: Store): object | undefined {
  return clientByStore.get(store);
}

/** Returns options as JSON, sorted by name. An object or a function among them appears only by its type. */
export function describeOptions(options: object): string {
  const sorted = Object.entries(options).sort(([a], [b]) => (a < b ? -1 : 1));
  return JSON.stringify(Object.fromEntries(sorted), (key, value) => {
    const isRoot = key === "";
    return isRoot || !isObjectLike(value) ? value : typeof value;
  });
}

/** Returns the same string for stores with the same options. It does not look into objects, such as a client. */
export function identityOf(store: Store): string {
  return (store["~store"] as StoreContent).identity();
}

/** @throws TidegateError INVALID_OPTION if the value is no store, or one of another version. */
export function unwrapStore(store: Store): AnyStore {
  const expected = "a store made by a function such as redisStore() or postgresStore()";
  const remedy =
    asRecord(store).compareAndSet !== undefined
      ? 'for an adapter, write keyValueStore(adapter), from "tidegate/key-value"'
      : "for a URL or a client, write redisStore({ url }) or redisStore({ client })";
  return unwrap("store", store, { expected, remedy }) as AnyStore;
}

export function wrapGossip(protocol: GossipProtocol): Gossip {
  return { "~gossip": { version: PROTOCOL_VERSION, protocol } };
}

/** @throws TidegateError INVALID_OPTION, as unwrapStore(). */
export function unwrapGossip(gossip: Gossip): GossipProtocol {
  const expected = 'made by gossip() from "tidegate/gossip"';
  return unwrap("gossip", gossip, { expected }) as GossipProtocol;
}

/** @param advice the words of the error, if the value is no handle at all. */
function unwrap(
  option: "store" | "gossip",
  handle: unknown,
  advice: { expected: string; remedy?: string },
): unknown {
  // The application may have passed anything, even null.
  const { version, protocol }: Partial<HandleContent> = asRecord(handle)[`~${option}`] ?? {};
  if (version === PROTOCOL_VERSION) return protocol;

  if (version === undefined) {
    // A string in this place is probably a connection string, which may have its password in any notation.
    const got = typeof handle === "string" ? "a string" : show(handle);
    throw invalid({ path: [option], got, ...advice });
  }
  throw invalid({
    path: [option],
    wrong: "comes from a different version of Tidegate than createLimiter()",
    remedy: "install only one version; `npm ls tidegate` lists them",
  });
}
