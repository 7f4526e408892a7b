// Fits the Redis store to its connection, for "tidegate/redis" in every runtime. stores/redis has the store itself.

import { shareStore } from "./coordination/share-store.ts";
import { invalid } from "./options/problem.ts";
import { IS_WORKER } from "./platform/node-module.ts";
import { APPLICATION_TIMEOUT_MS } from "./policy/policy-options.ts";
import { type Store, wrapStore } from "./ports/handles.ts";
import { reuseStore } from "./ports/reuse-store.ts";
import type { StoreLink } from "./ports/shared-store.ts";
import type { ListOptions, StoredKey } from "./ports/stored-keys.ts";
import { watchFreezes } from "./runtime/freeze-watch.ts";
import { watchPauses } from "./runtime/pause-watch.ts";
import { microtaskScheduler, systemScheduler, systemTimer } from "./runtime/system.ts";
import { createSystemClock } from "./runtime/system-clock.ts";
import { adaptSend } from "./stores/redis/clients/any-client.ts";
import { identifyServer } from "./stores/redis/clients/choose-adapter.ts";
import { adaptUpstash, isUpstash } from "./stores/redis/clients/upstash.ts";
import { cacheLastName, createKeyNames } from "./stores/redis/protocol/key.ts";
import { type RedisCommands, sendOutsideRequests } from "./stores/redis/redis-commands.ts";
import { RedisStore } from "./stores/redis/redis-store.ts";
import { ReplicatedCommands } from "./stores/redis/replicas.ts";
import { scanKeys } from "./stores/redis/scan-keys.ts";
import { SCRIPT } from "./stores/redis/script.ts";
import {
  type RedisStoreOptions,
  readOptions,
  type ValidOptions,
} from "./stores/redis/store-options.ts";

/** Adapts a client with a lasting socket, or opens one for the `url`. It throws if the runtime has no sockets. */
type UseSocket = (options: RedisStoreOptions) => RedisCommands;

export function createRedisStore(options: RedisStoreOptions, useSocket: UseSocket): Store {
  const valid = readOptions(options);
  const create = () => createStore(options, valid, useSocket);
  return reuseStore(options.client ?? options.send, valid, create);
}

function createStore(options: RedisStoreOptions, valid: ValidOptions, useSocket: UseSocket): Store {
  const connect = () => createCommands(options, useSocket);
  let store = openStore(valid, connect());

  // The connection for a `url` closes with the last limiter. A later limiter, as in the next test, gets a new one.
  const reopenIfClosed = () => {
    if (store.closed) store = openStore(valid, connect());
    return store;
  };

  // The agent of the dashboard, which reports this node's numbers, uses the same Redis through this link.
  const link: StoreLink = {
    prefix: valid.prefix,
    hasHashTag: valid.hashTag !== undefined,
    server: () => options.url ?? options.client ?? options.send,
    connect,
    listen(telemetry) {
      // `store` may be replaced before the listener stops.
      const attached = store;
      attached.attach(telemetry);
      return () => attached.detach(telemetry);
    },
  };

  // For a `url`, this opens a connection of its own, because a proxy may close one on which it receives SCAN.
  async function* listKeys(start: string, wanted?: ListOptions): AsyncGenerator<StoredKey> {
    const commands = connect();
    try {
      yield* scanKeys(commands, { prefix: valid.prefix, start, ...wanted });
    } finally {
      commands.close?.();
    }
  }

  const shared = shareStore(store, {
    defaultTimeoutMs: APPLICATION_TIMEOUT_MS,
    cacheDenials: options.cacheDenials,
    current: reopenIfClosed,
    link: store.isServerless ? undefined : link,
    keys: { listKeys },
  });
  // Stores with equal options share their counts in an outage. Two clients are equal only if they have the same server.
  const server = options.client && identifyServer(options.client);
  const hidesServer = server === undefined || server === identifyServer({});
  const client = hidesServer ? (options.client ?? options.send) : undefined;
  return wrapStore(shared, { ...valid, client: server }, client);
}

function openStore(options: ValidOptions, commands: RedisCommands): RedisStore {
  const { internal, hashTag, prefix, replicas, maxBatch } = options;
  const replicated = replicas === undefined ? undefined : waitForReplicas(commands, replicas);

  // In a Cloudflare Worker, a batch must leave within the request that has filled it.
  const scheduler = internal?.scheduler ?? (IS_WORKER ? microtaskScheduler : systemScheduler);
  const nameOf = createKeyNames(prefix, hashTag);

  return new RedisStore(replicated ?? commands, SCRIPT, {
    prefix,
    // In a Cluster, a check needs the name of its key several times in a row, as to find its node.
    nameOf: commands.cluster ? cacheLastName(nameOf) : nameOf,
    maxBatch,
    scheduler: replicated?.schedulerAfter(scheduler) ?? scheduler,
    timer: systemTimer,
    clock: createSystemClock(),
    watchPauses,
    watchFreezes,
    splitsTicks: canSplitTicks(commands, options),
    ...chooseBackgroundChecks(commands, options),
  });
}

/** Whether the commands of one tick of the event loop may go out in two script calls instead of one. */
function canSplitTicks({ ordered, nodeOf }: RedisCommands, { replicas }: ValidOptions): boolean {
  // Two calls for the same key keep their order on a single connection, and on the connection to a Cluster node.
  const keepsOrder = ordered || nodeOf !== undefined;
  // With replicas, the second call would queue behind the WAIT of the first.
  return keepsOrder && replicas === undefined;
}

/**
 * A store with a lasting connection tests whether Redis is really a proxy in front of several servers, and watches for
 * the loss of its data. A serverless one can do no work between requests.
 */
function chooseBackgroundChecks(
  { isServerless }: RedisCommands,
  { prefix, hashTag }: ValidOptions,
) {
  if (isServerless) return { proxy: undefined, watchesData: false };

  const proxy = { prefix, sharesTags: hashTag !== undefined, timer: systemTimer };
  return { proxy, watchesData: true };
}

function createCommands(options: RedisStoreOptions, useSocket: UseSocket): RedisCommands {
  const { client, send } = options;
  if (send !== undefined) return sendOutsideRequests(adaptSend(send));
  if (isUpstash(client)) return sendOutsideRequests(adaptUpstash(client));
  return useSocket(options);
}

/** @throws TidegateError INVALID_OPTION if the client may send a WAIT on another connection than the call before it. */
function waitForReplicas(commands: RedisCommands, replicas: number): ReplicatedCommands {
  if (commands.ordered) return new ReplicatedCommands(commands, replicas);
  throw invalid({
    path: ["replicas"],
    wrong: "needs a client with one connection",
    remark: "send, Upstash, pools, Clusters and node-redis Sentinel clients may use several",
    remedy: "pass a url instead",
  });
}
