// The interfaces that are a limiter in the caller's process: one for each store and coordination.

import { join } from "node:path";
import { createLimiter, type Limiter, type LimiterOptions, type PolicyOptions } from "tidegate";
import { eventually } from "tidegate-test-support/eventually";
import { freePort } from "tidegate-test-support/free-port";
import { createMapDatabase } from "tidegate-test-support/map-database";
import { patiently, type Setting, type Via } from "../case.ts";
import {
  type CreateFlexible,
  flexibleInMemory,
  flexibleOnPostgres,
  flexibleOnRedis,
  flexibleOnSqlite,
} from "./flexible.ts";

export type Policies = Record<string, PolicyOptions>;

export interface LimiterVia extends Via {
  open(policies: Policies, setting: Setting): Promise<Limiter>;
  /** Returns a factory for limiters of rate-limiter-flexible on the same store. */
  flexible?(setting: Setting): Promise<CreateFlexible>;
  /** The plain check of this interface is divided by that of a simpler one. */
  readonly simpler?: LimiterVia;
}

type Options = Omit<LimiterOptions, "policies">;

function withOptions(create: (setting: Setting) => Promise<Options>): LimiterVia["open"] {
  return async (policies, setting) => {
    const entries = Object.entries(policies).map(([name, policy]) => [name, patiently(policy)]);
    const options = { ...(await create(setting)), policies: Object.fromEntries(entries) };
    const limiter = createLimiter(options as LimiterOptions);
    await limiter.ping();
    return limiter;
  };
}

async function onRedis({ server, id }: Setting): Promise<Options> {
  const { redisStore } = await import("tidegate/redis");
  return { store: redisStore({ url: server.url, prefix: id }) };
}

export const MEMORY: LimiterVia = {
  name: "memory",
  inFlight: 1,
  timed: "caller",
  open: async (policies) => createLimiter({ policies }),
  flexible: flexibleInMemory,
};

export const REDIS: LimiterVia = {
  name: "Redis",
  inFlight: 16,
  server: "redis",
  timed: "both",
  open: withOptions(onRedis),
  flexible: flexibleOnRedis,
};

export const IN_REDIS: LimiterVia = { ...REDIS, name: "Redis' own time", timed: "server" };

export const REDIS_TLS: LimiterVia = {
  ...REDIS,
  name: "Redis over TLS",
  server: "redisTls",
  simpler: REDIS,
};

export const CLUSTER: LimiterVia = {
  ...REDIS,
  name: "Redis Cluster",
  server: "cluster",
  simpler: REDIS,
};

export const HYBRID: LimiterVia = {
  ...REDIS,
  name: "Redis, `hybrid`",
  open: withOptions(async (setting) => ({ ...(await onRedis(setting)), coordination: "hybrid" })),
  simpler: REDIS,
};

export const SQLITE: LimiterVia = {
  name: "SQLite",
  inFlight: 1,
  server: "folder",
  timed: "caller",
  open: withOptions(async ({ server, id }) => {
    const { sqliteStore } = await import("tidegate/sqlite");
    return { store: sqliteStore({ directory: join(server.url, id) }) };
  }),
  flexible: flexibleOnSqlite,
};

export const POSTGRES: LimiterVia = {
  name: "PostgreSQL",
  inFlight: 1,
  server: "postgres",
  timed: "both",
  open: withOptions(async ({ server, id }) => {
    const { postgresStore } = await import("tidegate/postgres");
    return { store: postgresStore({ url: server.url, table: id }) };
  }),
  flexible: flexibleOnPostgres,
};

export const MAP: LimiterVia = {
  name: "`keyValueStore` on a Map",
  inFlight: 1,
  timed: "caller",
  open: withOptions(async () => {
    const { keyValueStore } = await import("tidegate/key-value");
    return { store: keyValueStore(createMapDatabase()) };
  }),
};

/** Both nodes run in this process, so the time includes sending the counts and receiving them. */
export const GOSSIP: LimiterVia = {
  name: "gossip, two nodes",
  inFlight: 1,
  timed: "caller",
  simpler: MEMORY,
  async open(policies) {
    const { gossip, httpTransport } = await import("tidegate/gossip");
    const members = [`127.0.0.1:${await freePort()}`, `127.0.0.1:${await freePort()}`];
    const secret = crypto.randomUUID();
    const nodes = members.map(async (listen) => {
      const transport = await httpTransport({ listen, members });
      const options = { coordination: "gossip", gossip: gossip({ transport, secret }) } as const;
      return createLimiter({ ...options, policies });
    });
    const [first, second] = await Promise.all(nodes);

    const probe = { policy: Object.keys(policies)[0]!, key: "probe" };
    await first!.check(probe);
    await eventually(async () => {
      const { limits } = await second!.usage(probe);
      if (limits[0]!.used === 0) throw new Error("the second node has not received the count");
    });
    return first!;
  },
};
