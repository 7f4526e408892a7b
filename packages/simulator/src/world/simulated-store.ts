// The store that the nodes of a simulation share: a memory store in virtual time, behind the simulated network. If an
// answer is lost on the way, the store has still executed the call.

import { type Decision, TidegateError } from "tidegate";
import type { Command, Outcome, Part, RemoteStore, RosterCounts } from "tidegate/internal";
import { nameOfPart } from "tidegate/internal";
import type { SimulatedNetwork } from "./simulated-network.ts";
import { SimulatedStoreState } from "./simulated-store-state.ts";
import { addTo } from "./sums.ts";
import type { VirtualTime } from "./virtual-time.ts";

/** How the store treats calls during an outage: rejects them, ignores them, or executes them after its end. */
export type Absence = "store-refuses" | "store-hangs" | "store-freezes";

/** Most operations in one call; the default of the Redis store. */
const MAX_BATCH = 128;

/** Timeout of a call, as in the Redis store. */
const GIVE_UP_US = 1_000_000;
/** No node uses its share of `maxOvershoot` earlier. */
const START_US = 2_000_000;

/** State of the store after an outage: unchanged, empty, or that of a replica that lacks the last writes. */
export type Return = "whole" | "empty" | "replica";

export interface SimulatedStoreOptions {
  readonly time: VirtualTime;
  readonly network: SimulatedNetwork;
  readonly seed: number;
  /** True if each region has its own store; false if a single store is in the region of the first node. */
  readonly isNear: boolean;
  /** For each planned failover, in order: the time of the last write that its replica receives. */
  readonly failovers: readonly { readonly keptUs: number }[];
}

/** The server that a planned failover promotes. */
interface StoreStandby {
  readonly keptUs: number;
  readonly state: SimulatedStoreState;
  /** By part, units that the server before it debited after `keptUs`. */
  readonly lostUnits: Map<string, number>;
}

/** The store, with counts of its calls. */
export class SimulatedStore {
  /** Number of calls. A call carries the operations that a node starts at the same instant. */
  calls = 0;
  /** Number of operations on keys in those calls. Probes and announcements are none. */
  keyUpdates = 0;
  /** By part, units that the store had debited and that failovers lost. */
  readonly lostUnits = new Map<string, number>();
  /** Adds 1/N for each node that joins or leaves N nodes, after the start. */
  movedShares = 0;
  readonly #members = new Map<string, number>();
  #firstAnnouncedUs: number | undefined;
  /** Whether the store has the Lua scripts cached and accepts calls by hash. False once its server was replaced. */
  hasScripts = true;
  /** "answers" in normal operation, else the kind of outage. */
  state: Absence | "answers" = "answers";
  readonly time: VirtualTime;
  readonly network: SimulatedNetwork;
  readonly isNear: boolean;
  readonly #seed: number;
  /** A chain: the first replica follows the store, each other one the replica before it. */
  #replicas: StoreStandby[];
  #primary: SimulatedStoreState;
  #frozen: (() => void)[] = [];

  constructor({ time, network, seed, isNear, failovers }: SimulatedStoreOptions) {
    this.time = time;
    this.network = network;
    this.isNear = isNear;
    this.#seed = seed;
    this.#replicas = failovers.map(({ keptUs }) => this.#createReplica(keptUs));
    this.#primary = new SimulatedStoreState(this.time, this.#seed);
  }

  /** Starts an outage. */
  leave(absence: Absence): void {
    this.state = absence;
  }

  /** Ends the outage. */
  comeBack(as: Return): void {
    this.state = "answers";
    if (as === "empty") {
      this.#primary = new SimulatedStoreState(this.time, this.#seed);
      this.#replicas = this.#replicas.map(({ keptUs }) => this.#createReplica(keptUs));
    } else if (as === "replica") {
      const { state, lostUnits } = this.#replicas.shift()!;
      this.#primary = state;
      for (const [key, units] of lostUnits) addTo(this.lostUnits, key, units);
    }
    if (as !== "whole") this.hasScripts = false;
    runAll(this.#frozen.splice(0));
  }

  /**
   * Executes an operation at once, in the store and in the replicas that still receive writes.
   * @param takenBy returns the units that the operation debited, given its result.
   */
  do<T>(
    operation: (state: SimulatedStoreState) => T,
    takenBy: (value: T) => readonly Part[] = () => [],
  ): T {
    const value = operation(this.#primary);
    for (const { keptUs, state, lostUnits } of this.#replicas) {
      if (this.time.nowUs > keptUs) {
        for (const part of takenBy(value)) addTo(lostUnits, nameOfPart(part), part.cost);
        break;
      }
      operation(state);
    }
    return value;
  }

  /** Returns the number of nodes, and records its changes. */
  announce(limiter: string, ttlMs: number, roster: string): RosterCounts {
    const { nowUs } = this.time;
    const members = this.#members;
    this.#firstAnnouncedUs ??= nowUs;
    const weight = nowUs - this.#firstAnnouncedUs < START_US ? 0 : 1;
    for (const [other, untilUs] of members)
      if (untilUs <= nowUs && members.delete(other))
        this.movedShares += weight / (members.size + 1);
    if (!members.has(limiter)) this.movedShares += weight / (members.size + 1);
    members.set(limiter, nowUs + 1_000 * ttlMs);
    return this.do((state) => state.announce(limiter, ttlMs, roster));
  }

  /** Queues a callback until the outage ends. */
  whenBack(callback: () => void): void {
    this.#frozen.push(callback);
  }

  #createReplica(keptUs: number): StoreStandby {
    return { keptUs, state: new SimulatedStoreState(this.time, this.#seed), lostUnits: new Map() };
  }
}

/** A batch of operations that a node sends in one call. */
interface StoreBatch {
  readonly atUs: number;
  /** Whether the batch calls a Lua script. */
  isScripted: boolean;
  /** Each runs in the store, and returns a callback that delivers its result. */
  readonly operations: (() => () => void)[];
  readonly refusals: (() => void)[];
}

/** A node's connection to the store. */
export interface ConnectedStore extends RemoteStore {
  /** Time at which the store executed the call that it answered last. */
  executedUs(): number;
}

/**
 * Connects a node to the store over the simulated network, which can delay or lose answers.
 * @param run runs the node's callbacks: later if the node is paused, never if it has crashed.
 */
export function connect(
  store: SimulatedStore,
  node: number,
  run: (callback: () => void) => void,
): ConnectedStore {
  const connection = new SimulatedConnection(store, node, run);
  return {
    isServerless: false,
    isCluster: false,
    restsWhenIdle: false,
    busyAnswers: 0,
    connecting: () => undefined,
    nodeOf: () => "",
    executedUs: () => connection.executedUs,
    check: (part) => {
      store.keyUpdates += 1;
      const taken = ({ allowed }: Decision) => (allowed ? [part] : []);
      return connection.callScript(() =>
        fromStore(store.do(({ memory }) => memory.check(part), taken)),
      );
    },
    peek: (part) => {
      store.keyUpdates += 1;
      return connection.callScript(() => fromStore(store.do(({ memory }) => memory.peek(part))));
    },
    run: (command) => {
      store.keyUpdates += 1;
      return connection.callScript(() => {
        const run = ({ memory }: SimulatedStoreState) => memory.run(command);
        const outcome = store.do(run, (value) => takenBy(command, value));
        const decisions = outcome.decisions.map((decision) => fromStore(decision!));
        return { ...outcome, decision: fromStore(outcome.decision), decisions };
      });
    },
    ping: () => connection.call(() => {}),
    announce: (limiter, ttlMs, roster) =>
      connection.call(() => store.announce(limiter, ttlMs, roster)),
    attach() {},
    detach() {},
  };
}

/** Returns the units that an operation debited. */
function takenBy(command: Command, { done }: Outcome): readonly Part[] {
  return command.kind === "take" && done ? command.parts : [];
}

/** Batches a node's operations into messages, and delivers the answers. */
class SimulatedConnection {
  executedUs = 0;
  readonly #store: SimulatedStore;
  readonly #node: number;
  readonly #run: (callback: () => void) => void;
  #message: StoreBatch | undefined;
  /** Arrival of the last message in each direction. */
  readonly #arrivalUs = { questions: 0, answers: 0 };

  constructor(store: SimulatedStore, node: number, run: (callback: () => void) => void) {
    this.#store = store;
    this.#node = node;
    this.#run = run;
  }

  /** Like `call`, for an operation that needs a Lua script in the store. */
  callScript<T>(decide: () => T): Promise<T> {
    const answer = this.call(decide);
    this.#message!.isScripted = true;
    return answer;
  }

  /**
   * Runs `decide` in the store, in one batch with other operations of the same instant.
   * @throws TidegateError STORE_UNAVAILABLE if the store rejects the call or does not answer in time.
   */
  call<T>(decide: () => T): Promise<T> {
    const { time } = this.#store;
    const last = this.#message;
    const joins = last?.atUs === time.nowUs && last.operations.length < MAX_BATCH;
    const message = joins ? last : this.#send();
    this.#message = message;
    return new Promise((resolve, reject) => {
      message.operations.push(() => {
        const value = decide();
        return () => resolve(value);
      });
      message.refusals.push(() => {
        reject(new TidegateError("STORE_UNAVAILABLE", "the simulated store gave no answer"));
      });
    });
  }

  #send(): StoreBatch {
    const { nowUs } = this.#store.time;
    const message: StoreBatch = { atUs: nowUs, isScripted: false, operations: [], refusals: [] };
    this.#carry(message, "questions", () => this.#arrive(message));
    return message;
  }

  /** Carries a message over the network. It cannot overtake an earlier one. */
  #carry(message: StoreBatch, direction: "questions" | "answers", arrive: () => void): void {
    const { time, network, isNear } = this.#store;
    if (direction === "questions") this.#store.calls += 1;
    const travelUs = network.travelUs(this.#node, direction, isNear);
    if (travelUs === undefined) {
      this.#giveUp(message);
      return;
    }
    this.#arrivalUs[direction] = Math.max(time.nowUs + travelUs, this.#arrivalUs[direction]);
    time.at(this.#arrivalUs[direction], arrive);
  }

  /** Sends a message again, with the full text of its scripts, because the store does not have them cached. */
  #sendText(message: StoreBatch): void {
    const arrive = () => {
      if (this.#store.state === "answers") this.#store.hasScripts = true;
      this.#arrive(message);
    };
    this.#answer(message, [() => this.#carry(message, "questions", arrive)]);
  }

  #arrive(message: StoreBatch): void {
    const { state, hasScripts } = this.#store;
    if (state === "answers" && message.isScripted && !hasScripts) this.#sendText(message);
    else if (state === "answers") this.#execute(message);
    else if (state === "store-refuses") this.#answer(message, message.refusals);
    else this.#giveUp(message);
    if (state === "store-freezes") this.#store.whenBack(() => this.#execute(message));
  }

  #execute(message: StoreBatch): void {
    const answers = message.operations.map((operation) => operation());
    this.#answer(message, answers);
  }

  #answer(message: StoreBatch, answers: readonly (() => void)[]): void {
    const executedUs = this.#store.time.nowUs;
    const deliver = () => {
      this.executedUs = executedUs;
      runAll(answers);
    };
    this.#carry(message, "answers", () => this.#run(deliver));
  }

  #giveUp({ atUs, refusals }: StoreBatch): void {
    this.#store.time.at(atUs + GIVE_UP_US, () => this.#run(() => runAll(refusals)));
  }
}

function fromStore(decision: Decision): Decision {
  return { ...decision, source: "store" };
}

function runAll(callbacks: readonly (() => void)[]): void {
  for (const callback of callbacks) callback();
}
