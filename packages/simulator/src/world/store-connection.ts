// A node's connection to the simulated store. Like the Redis store, it sends the operations of one instant as a batch.
// If a response is lost on the way, the node gets a timeout although the store has executed the batch.
//
// A batch takes these steps:
// 1. `#joinOrSendBatch` collects the operations, and `#transmit` carries them to the store.
// 2. `#arriveAtStore` executes, refuses or ignores them, by the state of the store.
// 3. `#respond` carries the results back, and the node's promises are settled.

import { type Decision, TidegateError } from "tidegate";
import {
  type Command,
  CountFeed,
  markNotRun,
  type Outcome,
  type Part,
  partsOf,
  type RemoteStore,
} from "tidegate/internal";
import type { Direction } from "./simulated-network.ts";
import type { SimulatedStore } from "./simulated-store.ts";

/** The largest batch and the timeout of a call are those of the Redis store. */
const MAX_BATCH = 128;
const TIMEOUT_US = 1_000_000;

export interface ConnectedStore extends RemoteStore {
  /** Returns when the store sent the latest response or refusal. Just after a decision arrives, that is its time. */
  lastResponseSentUs(): number;
  /** Returns the number of answers that have arrived within `timeoutMs`. */
  countTimelyAnswers(): number;
}

/**
 * Connects a node to the store over the simulated network.
 * @param run runs the node's callbacks: later if the node is paused, never if it has crashed.
 */
export function connect(
  store: SimulatedStore,
  node: number,
  run: (callback: () => void) => void,
  timeoutMs = TIMEOUT_US / 1_000,
): ConnectedStore {
  const connection = new BatchingConnection(store, node, run, timeoutMs);
  const counts = new CountFeed();
  /** The response brings the states of the keys as they were after the operation. */
  const callScript = <T>(parts: readonly Part[], execute: () => T) => {
    store.keyUpdates += 1;
    let states: ReturnType<SimulatedStore["readState"]>[] = [];
    const executeAndRead = () => {
      const result = execute();
      states = parts.map((part) => store.readState(part));
      return result;
    };
    const publish = () => {
      for (const [index, { policy, key }] of parts.entries())
        counts.publish(policy, key, states[index]!);
    };
    return connection.call("script", executeAndRead, publish);
  };

  return {
    // It acts like a single Redis server that is always connected: it never sleeps, and has no locks to wait for.
    isServerless: false,
    isCluster: false,
    restsWhenIdle: false,
    busyAnswers: 0,
    counts,
    connecting: () => undefined,
    nodeOf: () => "",
    lastResponseSentUs: () => connection.lastResponseSentUs,
    countTimelyAnswers: () => connection.timelyAnswers,
    check: (part) => callScript([part], () => executeCheck(store, part)),
    peek: (part) =>
      callScript([part], () => fromStore(store.execute(({ memory }) => memory.peek(part)))),
    run: (command) => callScript(partsOf(command), () => executeCommand(store, command)),
    ping: () => connection.call("plain", () => {}),
    announce: (limiter, ttlMs, roster) =>
      connection.call("plain", () => store.announce(limiter, ttlMs, roster)),
    attach() {},
    detach() {},
  };
}

function executeCheck(store: SimulatedStore, part: Part): Decision {
  const decision = store.execute(
    ({ memory }) => memory.check(part),
    ({ allowed }) => (allowed ? [part] : []),
  );
  return fromStore(decision);
}

function executeCommand(store: SimulatedStore, command: Command): Outcome {
  const outcome = store.execute(
    ({ memory }) => memory.run(command),
    ({ done }) => (command.kind === "take" && done ? command.parts : []),
  );
  const decisions = outcome.decisions.map((decision) => fromStore(decision!));
  return { ...outcome, decision: fromStore(outcome.decision), decisions };
}

function fromStore(decision: Decision): Decision {
  return { ...decision, source: "store" };
}

/** Hands the result of an operation to its caller on the node. */
type Delivery = () => void;

interface BatchedOperation {
  /** Runs in the store. */
  readonly execute: () => Delivery;
  readonly fail: (error: Error) => void;
}

interface SentBatch {
  readonly sentUs: number;
  readonly operations: BatchedOperation[];
  needsScripts: boolean;
}

class BatchingConnection {
  lastResponseSentUs = 0;
  timelyAnswers = 0;
  readonly #timeoutUs: number;
  readonly #store: SimulatedStore;
  readonly #node: number;
  readonly #run: (callback: () => void) => void;
  #lastBatch: SentBatch | undefined;
  readonly #lastArrivalUs: Record<Direction, number> = { request: 0, response: 0 };

  constructor(
    store: SimulatedStore,
    node: number,
    run: (callback: () => void) => void,
    timeoutMs: number,
  ) {
    this.#timeoutUs = 1_000 * timeoutMs;
    this.#store = store;
    this.#node = node;
    this.#run = run;
  }

  /**
   * Runs `execute` when the call reaches the store, and resolves when the response is back.
   * @param kind "script" if Redis would need a Lua script for it.
   * @throws TidegateError STORE_UNAVAILABLE if the store rejects the call or does not respond in time.
   */
  call<T>(kind: "script" | "plain", execute: () => T, onResponse?: () => void): Promise<T> {
    const batch = this.#joinOrSendBatch();
    if (kind === "script") batch.needsScripts = true;

    return new Promise((resolve, reject) => {
      batch.operations.push({
        execute() {
          const result = execute();
          return () => {
            onResponse?.();
            resolve(result);
          };
        },
        fail: reject,
      });
    });
  }

  /** A batch is sent empty. Operations can still join it until the virtual time moves on. */
  #joinOrSendBatch(): SentBatch {
    const { nowUs } = this.#store.time;
    const last = this.#lastBatch;
    if (last?.sentUs === nowUs && last.operations.length < MAX_BATCH) return last;

    const batch: SentBatch = { sentUs: nowUs, operations: [], needsScripts: false };
    this.#lastBatch = batch;
    this.#transmit(batch, "request", () => this.#arriveAtStore(batch));
    return batch;
  }

  #arriveAtStore(batch: SentBatch): void {
    switch (this.#store.state) {
      case "up":
        if (batch.needsScripts && !this.#store.hasScripts) this.#askForScripts(batch);
        else this.#execute(batch);
        break;
      case "store-refuses":
        this.#respond(batch, () => failAll(batch, markNotRun(createFailure())));
        break;
      case "store-hangs":
        this.#failAtTimeout(batch);
        break;
      case "store-freezes":
        this.#failAtTimeout(batch);
        this.#store.afterOutage(() => this.#execute(batch));
        break;
    }
  }

  #execute(batch: SentBatch): void {
    const deliveries = batch.operations.map(({ execute }) => execute());
    this.#respond(batch, () => {
      if (this.#store.time.nowUs - batch.sentUs <= this.#timeoutUs) this.timelyAnswers += 1;
      for (const deliver of deliveries) deliver();
    });
  }

  /** As after Redis' NOSCRIPT error, the node sends the batch again with the full text of its scripts. */
  #askForScripts(batch: SentBatch): void {
    const arriveWithScripts = () => {
      if (this.#store.state === "up") this.#store.hasScripts = true;
      this.#arriveAtStore(batch);
    };
    this.#respond(batch, () => this.#transmit(batch, "request", arriveWithScripts));
  }

  #respond(batch: SentBatch, onResponse: () => void): void {
    const sentUs = this.#store.time.nowUs;
    const arriveAtNode = () => {
      this.lastResponseSentUs = sentUs;
      onResponse();
    };
    this.#transmit(batch, "response", () => this.#run(arriveAtNode));
  }

  /** Carries a message over the network. As in TCP, it cannot overtake an earlier one. */
  #transmit(batch: SentBatch, direction: Direction, onArrival: () => void): void {
    const { time, network, isRegional } = this.#store;
    if (direction === "request") this.#store.calls += 1;

    const travelUs = network.travelUs(this.#node, direction, { isRegional });
    if (travelUs === undefined) {
      this.#failAtTimeout(batch);
      return;
    }
    const arrivalUs = Math.max(time.nowUs + travelUs, this.#lastArrivalUs[direction]);
    this.#lastArrivalUs[direction] = arrivalUs;
    time.at(arrivalUs, onArrival);
  }

  #failAtTimeout(batch: SentBatch): void {
    this.#store.time.at(batch.sentUs + TIMEOUT_US, () =>
      this.#run(() => failAll(batch, createFailure())),
    );
  }
}

function createFailure(): Error {
  return new TidegateError("STORE_UNAVAILABLE", "the simulated store gave no answer");
}

function failAll({ operations }: SentBatch, error: Error): void {
  for (const { fail } of operations) fail(error);
}
