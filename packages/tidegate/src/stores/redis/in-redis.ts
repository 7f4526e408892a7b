// Implements the store with Redis commands. The commands of one turn of the event loop go out as one script call, one
// for each Cluster slot. Commands for one key keep their order. A call that Redis may have executed is never sent
// again.

import type { Decision } from "../../decision.ts";
import { messageOf, type TidegateError } from "../../errors.ts";
import type { Policy } from "../../policy/policy.ts";
import type { Clock } from "../../ports/clock.ts";
import { Listeners } from "../../ports/listeners.ts";
import type { Scheduler } from "../../ports/scheduler.ts";
import type { Command, Outcome, Part, Store, Thenable } from "../../ports/store.ts";
import type { Telemetry } from "../../ports/telemetry.ts";
import { type Timer, waitAtMost } from "../../ports/timer.ts";
import { ANNOUNCE } from "./announce.ts";
import { Batch } from "./batch.ts";
import type { RedisCommands } from "./client.ts";
import { type Pending, type PendingCheck, partsOf } from "./command.ts";
import { storeUnavailable } from "./faults.ts";
import { type KeyNames, slotOf } from "./key.ts";
import { CALL_TIMEOUT_MS } from "./open-ioredis.ts";
import { Probe } from "./probe.ts";
import type { Script } from "./script.ts";

/** Slot number of all batches if there is no Cluster. */
const ANY_SLOT = -1;

/** Maximum of commands in flight. One process makes fewer in a second, and they take tens of megabytes. */
const MAX_WAITING_COMMANDS = 100_000;
/** Maximum of calls in flight, about a kilobyte each. In a Cluster each command may need its own call. */
const MAX_WAITING_CALLS = 10_000;

/** Attempts for a call whose calendar windows do not contain Redis' time. */
const CALENDAR_TRIES = 3;

/** Maximum of Cluster nodes with a sample key for probes. */
const MAX_SAMPLES = 10_000;
/** Keys to try for a sample of each Cluster node. */
const SAMPLE_TRIES = 1_000;

export interface InRedisOptions {
  /** Prefix of all Redis keys. */
  readonly prefix: string;
  readonly nameOf: KeyNames;
  /** Maximum number of commands in one call. */
  readonly maxBatch: number;
  readonly scheduler: Scheduler;
  readonly timer: Timer;
  /** This node's clock. Until the first reply it also serves as an estimate of Redis' time. */
  readonly clock: Clock;
}

interface Call {
  /** Its name in the telemetry. */
  readonly operation: string;
  /** In microseconds. The call is not sent later than `deadlineMs` after it. */
  readonly askedAt: number;
  readonly deadlineMs: number;
  readonly isRepeated?: boolean;
}

/** The store over given commands. Tests pass their own script. */
export class InRedis implements Store {
  readonly #commands: RedisCommands;
  readonly #script: Script;
  readonly #options: InRedisOptions;
  readonly #listeners = new Listeners();
  /** Unsent batches by Cluster slot. Each flush starts a new map. */
  #batches = new Map<number, Batch>();
  /** Calls in flight. A set of them would keep answered ones alive, like the old tables in #flush(). */
  #waitingCalls = 0;
  /** Callbacks for the end of all calls in flight. */
  readonly #whenIdle: (() => void)[] = [];
  readonly #probe = new Probe();
  /** One key of each Cluster node, for probes. */
  readonly #samples = new Map<string, string>();
  /** Only in a Cluster: a single server needs no name. */
  readonly nodeOf?: (policy: Policy, key: string) => string;
  /** Servers to which a call is sending the script's text. */
  readonly #loading = new Set<string>();
  /** Redis' clock minus this node's clock, as of the last reply. */
  #aheadUs = 0;
  #waitingCommands = 0;
  #users = 0;
  /** Whether the last limiter has closed the connection. */
  closed = false;
  #hasCheckedEviction = false;
  /** The first connection; undefined before it begins. */
  #connection: Promise<void> | undefined;
  /** Whether the first connection is open or has failed. */
  #hasConnected = false;

  constructor(commands: RedisCommands, script: Script, options: InRedisOptions) {
    this.#commands = commands;
    this.#script = script;
    this.#options = options;
    if (commands.cluster && commands.nodeOf !== undefined) {
      this.nodeOf = (policy, key) => this.#sample(options.nameOf(policy.name, key));
    }
  }

  use(policy: Policy): void {
    this.#probe.use(policy);
  }

  decide(policy: Policy, key: string, cost: number, consume: boolean): Thenable<Decision> {
    const check: PendingCheck = {
      command: undefined,
      answer: undefined,
      resolve: undefined,
      reject: undefined,
      cost,
      consume,
      then,
    };
    try {
      this.#add(policy, key, check);
    } catch (error) {
      return Promise.reject(error);
    }
    return check;
  }

  run(command: Command): Promise<Outcome> {
    return new Promise((resolve, reject) => {
      const [{ policy, key }] = partsOf(command) as [Part];
      this.#add(policy, key, { command, answer: undefined, resolve, reject });
    });
  }

  /**
   * Adds a command to the batch of its slot, which is sent at the end of the turn, or once it is full.
   * @throws TidegateError STORE_UNAVAILABLE if too many commands or calls are in flight.
   */
  #add(policy: Policy, key: string, pending: Pending): void {
    if (this.#waitingCommands >= MAX_WAITING_COMMANDS) {
      throw this.#fault(`${MAX_WAITING_COMMANDS} checks are in flight already`);
    }
    if (this.#waitingCalls >= MAX_WAITING_CALLS) {
      throw this.#fault(`${MAX_WAITING_CALLS} calls are in flight already`);
    }
    const { nameOf, maxBatch, scheduler } = this.#options;
    const slot = this.#commands.cluster ? slotOf(nameOf(policy.name, key)) : ANY_SLOT;
    const last = this.#batches.get(slot);
    const before = last?.size ?? 0;
    let batch = last;
    if (batch === undefined || !batch.add(policy, key, pending)) {
      batch = new Batch(nameOf);
      batch.add(policy, key, pending);
      if (last !== undefined) this.#send(last);
      if (this.#batches.size === 0) scheduler.afterTurn(this.#flush);
      this.#batches.set(slot, batch);
    }
    this.#waitingCommands += batch === last ? batch.size - before : batch.size;
    if (batch.size < maxBatch) return;
    this.#batches.delete(slot);
    this.#send(batch);
  }

  /** Sends all batches. */
  readonly #flush = (): void => {
    if (this.#batches.size === 0) return;
    const batches = this.#batches;
    // Not clear(): V8 links the old table of a map to its next one. Once one table has reached the old generation, it
    // keeps every later batch alive through the collections of young garbage, which then took 10 ms each.
    this.#batches = new Map();
    for (const batch of batches.values()) this.#send(batch);
  };

  /** Calls the script, and repeats the call only if Redis has done nothing. */
  async #send(batch: Batch): Promise<void> {
    this.#waitingCalls += 1;
    try {
      if (!this.#hasConnected) await this.connecting();
      const askedAt = this.#options.clock.now();
      const call = { operation: "evalsha", deadlineMs: batch.deadlineMs, askedAt };
      let reply: readonly number[] = [];
      // A reply with the time alone: it is outside of the calendar windows, and the script has done nothing.
      for (let tries = 0; reply.length <= 1 && tries < CALENDAR_TRIES; tries += 1) {
        if (tries > 0) this.#requireTime(call);
        const args = batch.write(this.#script.sha, askedAt + this.#aheadUs);
        reply = readReply(await this.#call(call, args));
        this.#aheadUs = reply[0]! - askedAt;
      }
      batch.resolve(reply);
    } catch (error) {
      // If write() has thrown, the check that filled the batch has not got its callbacks yet.
      await Promise.resolve();
      batch.reject(this.#fault(error));
    }
    this.#waitingCommands -= batch.size;
    this.#waitingCalls -= 1;
    if (this.#waitingCalls === 0) for (const resolve of this.#whenIdle.splice(0)) resolve();
  }

  /** Sends an EVAL or EVALSHA, whose first key is its fourth argument. */
  async #call(call: Call, args: string[]): Promise<unknown> {
    const { operation, deadlineMs } = call;
    try {
      const reply = await this.#commands.send(args[3]!, args, deadlineMs);
      for (const telemetry of this.#listeners.all) telemetry.storeCalled?.(operation, "ok");
      if (!this.#hasCheckedEviction) void this.#checkEviction(args[3]!);
      return reply;
    } catch (error) {
      for (const telemetry of this.#listeners.all) telemetry.storeCalled?.(operation, "error");
      if (args[0] !== "EVALSHA" || !messageOf(error).startsWith("NOSCRIPT")) throw error;
      return this.#loadScript(call, args);
    }
  }

  /**
   * Repeats a call after Redis has restarted, or lost its scripts; it has done nothing then. Only one call sends the
   * long text: the calls behind it on the same connection find the script loaded.
   */
  async #loadScript(call: Call, args: string[]): Promise<unknown> {
    this.#requireTime(call);
    const server = this.#serverOf(args[3]!);
    if (this.#loading.has(server) && !call.isRepeated)
      return this.#call({ ...call, isRepeated: true }, args);
    this.#loading.add(server);
    try {
      const operation = call.operation === "evalsha" ? "eval" : call.operation;
      return await this.#call(
        { ...call, operation },
        args.toSpliced(0, 2, "EVAL", this.#script.text),
      );
    } finally {
      this.#loading.delete(server);
    }
  }

  /** Returns the name of the server that has a Redis key; "" without a Cluster. */
  #serverOf(name: string): string {
    return (this.#commands.cluster && this.#commands.nodeOf?.(slotOf(name))) || "";
  }

  /** Throws if the deadline has passed: the caller has given up, so the call must not run now. */
  #requireTime({ askedAt, deadlineMs }: Call): void {
    const takenUs = this.#options.clock.now() - askedAt;
    if (takenUs >= 0 && takenUs < deadlineMs * 1_000) return;
    throw new Error(`the deadline of ${deadlineMs} ms passed before the call could be sent again`);
  }

  /** Warns if Redis deletes keys when its memory is full. Does nothing if the user may not call INFO. */
  async #checkEviction(key: string): Promise<void> {
    this.#hasCheckedEviction = true;
    const info = this.#commands.send(key, ["INFO", "memory"], CALL_TIMEOUT_MS);
    const text = String(await info.catch(() => ""));
    const policy = /^maxmemory_policy:(\S+)/m.exec(text)?.[1] ?? "noeviction";
    if (policy === "noeviction") return;
    const message =
      `Redis has maxmemory-policy ${policy}: if its memory is full, it deletes the counts of limited keys, which are ` +
      "then admitted again. Set maxmemory-policy to noeviction, on a Redis for Tidegate alone.";
    for (const telemetry of this.#listeners.all)
      telemetry.warned?.({ code: "TIDEGATE_REDIS_EVICTS", message });
  }

  #fault(error: unknown): TidegateError {
    return storeUnavailable(error, this.#commands.cluster);
  }

  split(parts: readonly Part[]): readonly (readonly Part[])[] {
    if (!this.#commands.cluster) return [parts];
    const { nameOf } = this.#options;
    const slots = Map.groupBy(parts, ({ policy, key }) => slotOf(nameOf(policy.name, key)));
    return [...slots.values()];
  }

  /** Returns the name of a key's server, and keeps the key as a sample to probe that server with. */
  #sample(name: string): string {
    const node = this.#serverOf(name);
    if (this.#samples.has(node)) return node;
    if (this.#samples.size >= MAX_SAMPLES) this.#samples.clear();
    this.#samples.set(node, name);
    return node;
  }

  connecting(): Promise<void> | undefined {
    if (this.#hasConnected) return undefined;
    this.#connection ??= this.#connect();
    return this.#connection;
  }

  async #connect(): Promise<void> {
    let failure: unknown = new Error(`no connection within ${CALL_TIMEOUT_MS} ms`);
    const open = async () => {
      const ping = () => this.ping();
      await (this.#commands.whenReady?.(ping) ?? ping());
      failure = undefined;
      await this.#connectToNodes();
    };
    const opened = open().catch((error: unknown) => {
      failure = error;
    });
    // Begins after the ping's own timeout, whose error has the reason.
    await waitAtMost(CALL_TIMEOUT_MS, this.#options.timer, opened);
    this.#hasConnected = true;
    if (failure !== undefined) throw this.#fault(failure);
  }

  /** Connects to all masters of a Cluster. Otherwise, ioredis connects to each with the first call to it. */
  async #connectToNodes(): Promise<void> {
    if (this.nodeOf === undefined) return;
    for (let tag = 0; tag < SAMPLE_TRIES; tag += 1) {
      this.#sample(`${this.#options.prefix}:{${tag}}`);
    }
    await Promise.allSettled([...this.#samples.keys()].map((node) => this.ping(node)));
  }

  async ping(node?: string): Promise<void> {
    const sample = node === undefined ? undefined : this.#samples.get(node);
    // The braces hold a hash tag, so all keys of the probe are in one slot: that of the sample.
    const name = sample === undefined ? `${this.#options.prefix}:{ping}` : `${sample}:ping`;
    await this.#callAlone("ping", this.#probe.write(this.#script.sha, name));
  }

  async announce(limiter: string, ttlMs: number): Promise<number> {
    const args = ["EVAL", ANNOUNCE, "1", `${this.#options.prefix}:nodes`, limiter, String(ttlMs)];
    return Number(await this.#callAlone("announce", args));
  }

  async #callAlone(operation: string, args: string[]): Promise<unknown> {
    const askedAt = this.#options.clock.now();
    try {
      return await this.#call({ operation, askedAt, deadlineMs: CALL_TIMEOUT_MS }, args);
    } catch (error) {
      throw this.#fault(error);
    }
  }

  attach(telemetry: Telemetry | undefined): void {
    this.#users += 1;
    this.#listeners.add(telemetry);
    // A client of the application connects by itself, or with the first call.
    if (this.#commands.close !== undefined) this.connecting()?.catch(() => undefined);
  }

  async detach(telemetry: Telemetry | undefined): Promise<void> {
    this.#flush();
    if (this.#waitingCalls > 0) {
      // A client may wait for ever.
      const idle = new Promise<void>((resolve) => this.#whenIdle.push(resolve));
      await waitAtMost(CALL_TIMEOUT_MS, this.#options.timer, idle);
    }
    this.#listeners.remove(telemetry);
    this.#users -= 1;
    if (this.#users > 0 || this.#commands.close === undefined) return;
    this.closed = true;
    this.#commands.close();
  }
}

/** @throws if the reply is not a list of numbers that starts with the time. */
function readReply(reply: unknown): readonly number[] {
  if (!Array.isArray(reply)) throw new Error(`the script returned ${typeof reply}, not a list`);
  // Some clients are configured to return numbers as strings.
  const numbers: readonly number[] = typeof reply[0] === "number" ? reply : reply.map(Number);
  if (!Number.isSafeInteger(numbers[0])) throw new Error("the script returned no time");
  return numbers;
}

function then(
  this: PendingCheck,
  resolve: PendingCheck["resolve"],
  reject: PendingCheck["reject"],
) {
  this.resolve = resolve;
  this.reject = reject;
}
