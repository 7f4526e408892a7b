// A fleet of worker processes, each with its own limiter and connection to one store. Workers are controlled over IPC,
// can be killed in the middle of a call, and are then replaced.

import { type ChildProcess, fork } from "node:child_process";
import { once } from "node:events";
import { fileURLToPath } from "node:url";
import { afterAll, beforeAll } from "vitest";
import { type RedisCluster, type RedisServer, startRedis } from "./redis-server.ts";
import type { Answer, Ask, Method, WorkerCalls } from "./worker-calls.ts";

const WORKER = fileURLToPath(new URL("../behaviour/races/worker.ts", import.meta.url));
const RESOLVER = new URL("./resolve-sources.mjs", import.meta.url);

/** Number of racing processes. */
export const FLEET_SIZE = 8;

/** Error of a call that was sent and not answered. It may or may not have been carried out. */
export class Unanswered extends Error {}

/** The processes. Their positions are 0 to FLEET_SIZE - 1. */
export interface Fleet {
  /** Number of calls so far. */
  readonly asked: number;
  /**
   * Calls a method of the worker at a position.
   * @throws Unanswered if it is killed meanwhile, or Redis does not respond.
   */
  call<M extends Method>(
    position: number,
    method: M,
    ...args: Parameters<WorkerCalls[M]>
  ): Promise<Awaited<ReturnType<WorkerCalls[M]>>>;
  /**
   * Kills the worker at a position (SIGKILL) and starts another one there. Returns the number of its unanswered calls.
   * @param amidUs microseconds to wait after the next calls were sent, so that the worker is killed in the middle of
   * them. Default: kills it now.
   */
  kill(position: number, amidUs?: number): Promise<number>;
  /** Resolves when all positions have a worker that is ready. */
  ready(): Promise<void>;
  /**
   * Empties Redis, and gives each worker a new limiter. The old one would answer from its cached denials for up to a
   * second, although the keys have room again.
   */
  clear(): Promise<void>;
  stop(): Promise<void>;
}

const running = new Set<ChildProcess>();
process.on("exit", () => {
  for (const child of running) child.kill("SIGKILL");
});

/** Repeats a call on other workers until one responds. The call must be idempotent. */
export async function insist<T>(
  position: number,
  call: (position: number) => Promise<T>,
): Promise<T> {
  for (let tried = 0; ; tried += 1) {
    try {
      return await call((position + tried) % FLEET_SIZE);
    } catch (error) {
      if (!(error instanceof Unanswered) || tried === 2 * FLEET_SIZE) throw error;
    }
  }
}

/** Starts a Redis and a fleet on it before the tests of a suite, and stops both after them. */
export function useFleet(receive: (started: { redis: RedisServer; fleet: Fleet }) => void): void {
  let redis: RedisServer;
  let fleet: Fleet;
  beforeAll(async () => {
    redis = await startRedis();
    fleet = await startFleet(redis);
    receive({ redis, fleet });
  });
  afterAll(async () => {
    await fleet.stop();
    await redis.stop();
  });
}

/** A database for a fleet. Its `url` is that of PostgreSQL, or the directory of SQLite. */
export interface FleetDatabase {
  readonly url: string;
  clear(): Promise<unknown>;
}

/** Starts a fleet on one Redis, a Cluster or a database. */
export async function startFleet(
  store: RedisServer | RedisCluster | FleetDatabase,
): Promise<Fleet> {
  const { url } = store;
  const workers = Array.from({ length: FLEET_SIZE }, () => startWorker(url));
  let asked = 0;

  const fleet: Fleet = {
    get asked() {
      return asked;
    },
    async call(position, method, ...args) {
      asked += 1;
      const worker = workers[position]!;
      await worker.ready;
      // A value from another process has no type. The interface Fleet gives it one.
      return worker.call(method, args) as Promise<never>;
    },
    async kill(position, amidUs) {
      const killed = workers[position]!;
      await killed.kill(amidUs);
      workers[position] = startWorker(url);
      return killed.gone;
    },
    async ready() {
      await Promise.all(workers.map(({ ready }) => ready));
    },
    async clear() {
      await Promise.all(workers.map((_worker, position) => fleet.call(position, "renew")));
      await emptyStore(store);
    },
    async stop() {
      await Promise.all(
        workers.map((worker) => {
          worker.kill();
          return worker.gone;
        }),
      );
    },
  };

  try {
    await fleet.ready();
  } catch (error) {
    await fleet.stop();
    throw error;
  }
  return fleet;
}

async function emptyStore(store: RedisServer | RedisCluster | FleetDatabase): Promise<void> {
  if ("clear" in store) {
    await store.clear();
    return;
  }
  const servers = "nodes" in store ? store.nodes : [store];
  for (const { client } of servers) await client.flushall();
}

interface Pending {
  readonly resolve: (value: unknown) => void;
  readonly reject: (error: Error) => void;
}

function startWorker(url: string): Worker {
  const execArgv = [
    "--conditions=@tidegate/source",
    `--import=${RESOLVER}`,
    "--disable-warning=TIDEGATE_STORE_NOT_PERSISTENT",
    // Some tests empty the store between their cases.
    "--disable-warning=TIDEGATE_STORE_LOST_DATA",
  ];
  // Both outputs of the worker go to this process's standard error.
  const child = fork(WORKER, [url], { execArgv, stdio: ["ignore", 2, 2, "ipc"] });
  running.add(child);
  return new Worker(child);
}

/** One process, and its calls in flight. */
class Worker {
  readonly ready: Promise<void>;
  /** Resolves when the process has ended, with the number of its unanswered calls. */
  readonly gone: Promise<number>;
  readonly #child: ChildProcess;
  readonly #pending = new Map<number, Pending>();
  /** The calls of this tick, which are sent in one message. */
  #batch: Ask[] = [];
  #lastId = 0;
  #isGone = false;
  /** Set by a kill that waits for the next batch. */
  #afterSend = () => {};

  constructor(child: ChildProcess) {
    this.#child = child;

    // Read the last messages of the process first: their calls are answered.
    this.gone = Promise.all([once(child, "exit"), once(child, "disconnect")]).then(() => {
      running.delete(child);
      this.#isGone = true;
      for (const { reject } of this.#pending.values()) reject(killedError());
      return this.#pending.size;
    });

    // The worker's first message says that it is ready.
    this.ready = Promise.race([
      once(child, "message").then(() => {}),
      this.gone.then(() => Promise.reject(new Error("the worker ended before it was ready"))),
    ]);
    // A worker may be killed before it is ready. That is an error only for callers that wait for it.
    this.ready.catch(() => {});

    child.on("message", (answers: Answer[]) => {
      for (const answer of answers) this.#settle(answer);
    });
  }

  call(method: Method, args: readonly unknown[]): Promise<unknown> {
    if (this.#isGone) return Promise.reject(killedError());
    return new Promise((resolve, reject) => {
      this.#lastId += 1;
      this.#pending.set(this.#lastId, { resolve, reject });

      this.#batch.push({ id: this.#lastId, method, args });
      if (this.#batch.length === 1) setImmediate(() => this.#sendBatch());
    });
  }

  #sendBatch(): void {
    // If sending fails the worker is ending, and the calls stay unanswered.
    this.#child.send(this.#batch, () => {});
    this.#batch = [];
    this.#afterSend();
  }

  /** Resolves when the signal is sent. See Fleet.kill. */
  kill(amidUs?: number): Promise<void> {
    return new Promise((resolve) => {
      const kill = () => {
        this.#child.kill("SIGKILL");
        resolve();
      };
      if (amidUs === undefined) kill();
      else this.#afterSend = () => spin(amidUs, kill);
    });
  }

  #settle({ id, value, error }: Answer): void {
    const pending = this.#pending.get(id);
    this.#pending.delete(id);
    if (error === undefined) pending?.resolve(value);
    else if (error.code === "STORE_UNAVAILABLE") pending?.reject(new Unanswered(error.message));
    else pending?.reject(new Error(error.message));
  }
}

/** Calls `call` after some microseconds. Blocks the event loop, since the worker could finish within a tick. */
function spin(us: number, call: () => void): void {
  const endMs = performance.now() + us / 1_000;
  while (performance.now() < endMs);
  call();
}

function killedError(): Unanswered {
  return new Unanswered("the worker was killed");
}
