// Runs the faults of faults.ts on keyValueStore().
//
// The store only sees its adapter, so each fault is a way in which an adapter on a Map misbehaves. The release tests
// freeze and kill real servers.
// Needs its own process: it replaces the timers.

import { type KeyValueDatabase, keyValueStore } from "tidegate/key-value";
import { createMapDatabase } from "tidegate-test-support/map-database";
import { faultSuite } from "./suite.ts";
import { elapse } from "./time.ts";

const DRIVER = "the driver's job";
const NO_WARNING = "**no warning**";

function createSite() {
  const map = createMapDatabase(() => site.travel());
  const site = {
    map,
    travel: (): unknown => undefined,
    /** A fault replaces its functions. */
    adapter: { get: map.get, compareAndSet: map.compareAndSet } satisfies KeyValueDatabase,
    createStore: () => keyValueStore(site.adapter),
  };
  return site;
}

type Site = ReturnType<typeof createSite>;

/** Makes all operations, or only the writes, reject with this message. */
const failing =
  (message: string, operations: "all" | "writes") =>
  ({ adapter, map }: Site) => {
    const fail = () => elapse(1).then(() => Promise.reject(new Error(message)));
    adapter.compareAndSet = fail;
    if (operations === "all") adapter.get = fail;

    const repair = () => Object.assign(adapter, { get: map.get, compareAndSet: map.compareAndSet });
    return { reason: new RegExp(message), repair };
  };

/** Holds all operations back. Returns a function that lets them go on. */
function hold(site: Site): () => void {
  const { promise, resolve } = Promise.withResolvers<void>();
  site.travel = () => promise;
  return resolve;
}

/** Rewrites the value that has the count of the key "k". */
function rewrite({ map }: Site, edit: (value: string) => string): void {
  for (const [key, { value }] of map.entries) {
    if (value.includes("\tk:api:k\t")) map.entries.set(key, { value: edit(value) });
  }
}

faultSuite(
  "keyValueStore",
  createSite,
  {
    // Outages
    down: failing("connect ECONNREFUSED", "all"),
    frozenProcess: failing("connect ECONNREFUSED", "all"),
    password: failing("access denied", "all"),
    permission: failing("UPDATE command denied", "writes"),
    readOnly: failing("the server is read-only", "writes"),
    full: failing("the table is full", "writes"),
    restart: failing("the connection was lost", "all"),
    frozen: (site) => ({ reason: /no answer/, repair: hold(site) }),
    moved: DRIVER,
    demoted: DRIVER,

    // Trouble with a connection
    slowStart: hold,
    idleClosed: DRIVER,
    busyStart: DRIVER,
    paused: "**a write fails, if the driver does not notice**",
    lostAnswer({ adapter, map }) {
      adapter.compareAndSet = async (key, change) => {
        adapter.compareAndSet = map.compareAndSet;
        await map.compareAndSet(key, change);
        throw new Error("the connection was lost");
      };
    },

    // Load and contention. The empty causes need no preparation.
    slow(site) {
      site.travel = () => elapse(25);
    },
    flood() {},
    hotKey() {},
    withinLimit() {},
    // Before each write, another writer changes the value's stamps, which are its fifth field.
    locked(site) {
      site.adapter.compareAndSet = async (key, change) => {
        await elapse(10);
        rewrite(site, (value) => value.split("\t").with(4, crypto.randomUUID()).join("\t"));
        return site.map.compareAndSet(key, change);
      };
      return () => Object.assign(site.adapter, { compareAndSet: site.map.compareAndSet });
    },
    stuck: "no locks",

    // Lost or unreadable data
    emptied: NO_WARNING,
    snapshot: NO_WARNING,
    volatile: NO_WARNING,
    evicts: NO_WARNING,
    otherVersion: (site) => rewrite(site, (value) => `99${value}`),
    damaged: (site) => rewrite(site, (value) => value.slice(0, 30)),

    // Use of resources
    idle:
      ({ map }) =>
      () =>
        map.counts.reads + map.counts.writes,
    reopened: "no own connection",
  },
  { slowTags: ["long"], isInProcess: true },
);
