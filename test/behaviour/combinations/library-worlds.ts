// Worlds of one or several limiters on a manual clock, for each coordination.

import { type CoordinationName, createLimiter, manualClock } from "tidegate";
import { gossip, type Transport } from "tidegate/gossip";
import { wrapStore } from "tidegate/internal";
import { openManualRedis, setRedisClock } from "tidegate-test-support/manual-redis";
import type { RedisServer } from "tidegate-test-support/redis-server";
import { chance, createSeededRandom } from "tidegate-test-support/seeded-random";
import { addNodeList, asShared, type TestStore } from "tidegate-test-support/stores";
import type { RowDatabase } from "../../../packages/tidegate/src/stores/sql/row-database.ts";
import { SqlStore } from "../../../packages/tidegate/src/stores/sql/sql-store.ts";
import type { ManualClock } from "../../../packages/tidegate/test/support/manual-clock.ts";
import {
  createManualTimer,
  settled,
} from "../../../packages/tidegate/test/support/manual-timer.ts";
import { createSharedStore } from "../../../packages/tidegate/test/support/shared-store.ts";
import { START_MS } from "./draw-history.ts";
import type { World, WorldKind } from "./world.ts";

const MAX_TIMERS_PER_CALL = 10_000;

/** A store, and a function that waits until it has answered every call. */
interface Backend extends Pick<World, "loseSettlement" | "countWrites"> {
  readonly store: TestStore | undefined;
  readonly idle: () => Promise<void>;
}

export const inMemory = async (): Promise<Backend> => ({ store: undefined, idle: settled });

/** Each key has a slot of its own, as in a Cluster. */
export async function inSlots(clock: ManualClock): Promise<Backend> {
  const store = createSharedStore(clock, { slots: true });
  const { run } = store;
  /** What to do at each of the next settlements. */
  let onSettle: (() => void)[] = [];
  store.run = (command) => {
    if (command.kind === "settle") onSettle.shift()?.();
    return run(command);
  };
  const loseSettlement = () =>
    new Promise<void>((resolve) => {
      onSettle = [() => store.endings.push("lost"), resolve];
    });
  return { store, idle: settled, loseSettlement };
}

/** A real Redis, whose script reads the time of the manual clock. */
export function inRedis(server: () => RedisServer) {
  return async (clock: ManualClock): Promise<Backend> => {
    await server().client.flushdb();
    const redis = openManualRedis(server(), clock, "tidegate");
    const inFlight = new Set<Promise<unknown>>();
    let redisUs = 0;

    const send = <Result>(call: () => Result) => {
      // The connection keeps the order, so the script reads this time.
      if (redisUs !== clock.now()) setRedisClock(server(), clock.now());
      redisUs = clock.now();
      const answer = Promise.resolve(call());
      const done: Promise<unknown> = Promise.allSettled([answer]).then(() => inFlight.delete(done));
      inFlight.add(done);
      return answer;
    };

    // The ping that opens a connection writes a key of its own, and must not count as the write of a peek.
    await send(() => redis.connecting());
    const store = asShared({
      check: (part) => send(() => redis.check(part)),
      peek: (part) => send(() => redis.peek(part)),
      run: (command) => send(() => redis.run(command)),
      ping() {},
      attach() {},
      detach() {},
    });

    async function idle() {
      do {
        await Promise.all(inFlight);
        await settled();
        await settled();
      } while (inFlight.size > 0);
    }

    async function countWrites() {
      const info = await send(() => server().client.info("persistence"));
      return Number(/rdb_changes_since_last_save:(\d+)/.exec(info)![1]);
    }

    return { store, idle, countWrites };
  };
}

/** Waits until the newest call has been answered, and no other has followed it. */
export async function untilIdle(newest: () => Promise<unknown>): Promise<void> {
  let seen: Promise<unknown> | undefined;
  while (seen !== newest()) {
    seen = newest();
    await seen;
    // A call in the background waits for the end of a tick in the limiter, and for the next one in the store.
    for (let tick = 0; tick < 3; tick += 1) await settled();
  }
}

/** The store on rows, which decides by the manual clock. */
export function inDatabase(open: (clock: ManualClock) => Promise<RowDatabase>) {
  return async (clock: ManualClock): Promise<Backend> => {
    const database = await open(clock);
    let inFlight = Promise.resolve();
    let writes = 0;
    const store = asShared(
      new SqlStore({
        name: database.name,
        timeoutMs: database.timeoutMs,
        close: () => database.close?.(),
        transact(transaction) {
          const { work } = transaction;
          transaction.work = (read) => {
            const done = work({ ...read, now: clock.now(), holders: new Map() });
            // Pings, announcements and marks are no counts.
            writes += done.changes.filter(({ name }) => /^[kcrw]:/.test(name)).length;
            // PostgreSQL would delete rows by its own clock.
            return database.name === "SQLite" ? done : { ...done, sweep: 0 };
          };
          inFlight = (async () => database.transact(transaction))();
          return inFlight;
        },
      }),
    );
    return { store, idle: () => untilIdle(() => inFlight), countWrites: async () => writes };
  };
}

/** Returns a transport for each address. A message arrives at once, but after the call that sent it. */
function connect(addresses: readonly string[]): Transport[] {
  const receivers = new Map<string, (message: Uint8Array) => unknown>();
  return addresses.map((address) => ({
    address,
    open: (receive) => void receivers.set(address, receive),
    send(to, message) {
      const copy = message.slice();
      queueMicrotask(() => receivers.get(to)?.(copy));
    },
    members: () => addresses,
    close: () => void receivers.delete(address),
  }));
}

/** Returns a kind of world with this many limiters, which share one backend. */
export function libraryWorld(
  coordination: CoordinationName,
  nodes: number,
  openBackend: (clock: ManualClock) => Promise<Backend>,
): WorldKind {
  async function open(...[policies, seed]: Parameters<WorldKind["open"]>) {
    const clock = manualClock(START_MS);
    const { store, idle, loseSettlement, countWrites } = await openBackend(clock);
    if (store && coordination === "hybrid") addNodeList(store);
    const timer = createManualTimer(clock, idle);

    const names = Array.from({ length: nodes }, (_, index) => `node-${index + 1}`);
    const limiters = connect(names).map((transport, index) => {
      // It depends on the time alone, so that a peek does not shift the later numbers.
      const next = () => chance(createSeededRandom(clock.now() / 1_000 + 7_919 * (seed + index)));
      return createLimiter({
        policies,
        coordination,
        store: store && wrapStore(store),
        clock,
        internal: { timer, random: { next } },
        telemetry: { onWarning() {} },
        gossip:
          coordination === "gossip"
            ? gossip({ transport, secret: false, interval: "250ms" })
            : undefined,
      });
    });

    /** Waits for a call, and moves the clock from timer to timer as long as the call waits for one. */
    async function finish<Result>(call: Promise<Result>): Promise<Result> {
      let isDone = false;
      Promise.allSettled([call]).then(() => {
        isDone = true;
      });
      for (let timers = 0; timers < MAX_TIMERS_PER_CALL; timers += 1) {
        await idle();
        if (isDone) return call;
        await timer.advanceToNext();
      }
      throw new Error("a call never ends, or a lost settlement is never sent again");
    }

    await finish(Promise.all(limiters.map((limiter) => limiter.ping())));
    return {
      frontends: limiters.map((limiter, index) => ({
        ...limiter,
        name: names[index]!,
        charge: (requests) => limiter.check(requests, { chargeDenied: true }),
      })),
      nowMs: () => clock.now() / 1_000,
      pass: timer.advanceMs,
      finish,
      loseSettlement,
      countWrites,
      async change({ policy, options }) {
        for (const limiter of limiters) limiter.setPolicy(policy, options);
      },
      async close() {
        await finish(Promise.all(limiters.map((limiter) => limiter.close())));
      },
    } satisfies World;
  }
  return { coordination, nodes, canWait: true, open };
}
