import { isBug } from "../../errors.ts";
import { messageOf } from "../../platform/message-of.ts";
import type { Clock } from "../../ports/clock.ts";
import type { Listeners } from "../../ports/listeners.ts";
import type { Warning } from "../../ports/telemetry.ts";
import { CALL_TIMEOUT_MS } from "./connection/open-ioredis.ts";
import { storeUnavailable } from "./faults.ts";
import type { DataWatch } from "./health/data-watch.ts";
import type { ScriptBatch } from "./protocol/batch.ts";
import { slotOf } from "./protocol/key.ts";
import type { RedisCommands } from "./redis-commands.ts";
import type { Script } from "./script.ts";

/** Maximum of servers whose last load of the script is remembered. */
const MAX_SERVERS = 1_000;
/** Attempts for a call whose calendar windows do not contain Redis' time. */
const CALENDAR_TRIES = 3;

const SKIPPED: Warning = {
  code: "TIDEGATE_OTHER_VERSION",
  message:
    "Redis has a count that this version of Tidegate cannot read, such as one from a newer algorithm. That count " +
    "restarts from zero. Run one version on all nodes, and make sure no other program writes under this prefix.",
};

interface ScriptCall {
  /** Its name in the telemetry; "evalsha" for a batch. */
  readonly operation: string;
  /** In microseconds. The call is not sent later than `timeoutMs` after it. */
  readonly askedAt: number;
  readonly timeoutMs: number;
  /** If the call left before the end of its tick, its time begins with that end, like the timeout of its callers. */
  readonly tick?: { readonly endedAt: number };
  /** An EVAL or EVALSHA, whose first key is its fourth argument. */
  args: string[];
  /** The number of loads of the script when the call was sent. */
  loads: number;
}

export interface ScriptCallsOptions {
  readonly commands: RedisCommands;
  readonly script: Script;
  readonly clock: Clock;
  readonly listeners: Listeners;
  readonly data: DataWatch | undefined;
  /** Called after the first answer, with a key of its server. */
  readonly afterFirst: (key: string) => void;
}

export class ScriptCalls {
  /** Whether the last call has failed. */
  isFailing = false;
  /** Redis' clock minus this node's clock, as of the last reply. */
  #aheadUs = 0;
  readonly #options: ScriptCallsOptions;
  /** Number of calls that have carried the script's text, and by server the number of the last one. */
  #loads = 0;
  readonly #lastLoads = new Map<string, number>();
  #afterFirst: ScriptCallsOptions["afterFirst"] | undefined;
  #hasSkipped = false;

  constructor(options: ScriptCallsOptions) {
    this.#options = options;
    this.#afterFirst = options.afterFirst;
  }

  /** Sends a batch, with the calendar windows around Redis' time. Returns the numbers of the reply. */
  async sendBatch(call: ScriptCall, batch: ScriptBatch): Promise<readonly number[]> {
    const mayPack = this.#options.commands.sendForBytes !== undefined;
    for (let tries = 1; ; tries += 1) {
      call.args = batch.write(this.#options.script.sha, call.askedAt + this.#aheadUs, mayPack);
      const reply = this.#read(call, await this.#send(call));
      // A reply with the time alone: it is outside of the calendar windows, and the script has done nothing.
      if (reply.length > 1 || tries === CALENDAR_TRIES) return reply;
      this.requireTime(call);
    }
  }

  /** Returns the numbers in the reply to a batch, which begin with the time. */
  #read(call: ScriptCall, got: unknown): readonly number[] {
    this.#report(call, "ok");
    const reply = Array.isArray(got) ? got : unpack(got);
    // Strings may be Buffers, and some clients are configured to return numbers as strings.
    for (let at = 0; at < reply.length; at += 1) {
      if (typeof reply[at] === "number") continue;
      const text = String(reply[at]);
      reply[at] = text[0] === "!" ? text : Number(text);
    }
    if (!Number.isSafeInteger(reply[0])) throw new Error("the script returned no time");
    this.#aheadUs = reply[0]! - call.askedAt;
    if (reply[reply.length - 1] !== "!?") return reply;
    if (!this.#hasSkipped) this.#options.listeners.warn(SKIPPED);
    this.#hasSkipped = true;
    return reply.slice(0, -1);
  }

  async #send(call: ScriptCall): Promise<unknown> {
    const { operation, args, timeoutMs, askedAt } = call;
    const { commands, data } = this.#options;
    // Before the call, so that its answer is the last one: the process may be frozen right after it.
    if (!this.isFailing) data?.inspectIfDue(askedAt);
    call.loads = this.#loads;
    try {
      return await (operation === "evalsha" && commands.sendForBytes !== undefined
        ? commands.sendForBytes(args[3]!, args, timeoutMs)
        : commands.send(args[3]!, args, timeoutMs));
    } catch (error) {
      return this.#recover(call, error);
    }
  }

  /**
   * Repeats a call after Redis has restarted, or lost its scripts; it has done nothing then. If another call has sent
   * the long text since this one was sent, it tries the hash again. So each server gets the text once, also behind a
   * proxy: there all servers have the name "", and each round trip loads one more.
   * @throws STORE_UNAVAILABLE for any other error of the client, even a TypeError.
   */
  async #recover(call: ScriptCall, error: unknown): Promise<unknown> {
    this.#report(call, "error");
    this.#options.data?.failed();
    if (call.args[0] !== "EVALSHA" || !messageOf(error).startsWith("NOSCRIPT"))
      throw storeUnavailable(error, this.#options.commands.cluster);
    // A late ping does no harm, and the process may have been frozen while it connected.
    if (call.operation !== "ping") this.requireTime(call);
    const server = this.serverOf(call.args[3]!);
    if ((this.#lastLoads.get(server) ?? 0) <= call.loads) {
      if (this.#lastLoads.size >= MAX_SERVERS) this.#lastLoads.clear();
      this.#loads += 1;
      this.#lastLoads.set(server, this.#loads);
      call.args = call.args.toSpliced(0, 2, "EVAL", this.#options.script.text);
    }
    return this.#send(call);
  }

  #report({ operation, args }: ScriptCall, result: "ok" | "error"): void {
    const name = operation === "evalsha" && args[0] === "EVAL" ? "eval" : operation;
    for (const telemetry of this.#options.listeners.all) telemetry.storeCalled?.(name, result);
    this.isFailing = result === "error";
    if (this.isFailing) return;
    this.#afterFirst?.(args[3]!);
    this.#afterFirst = undefined;
  }

  /** Returns the name of the server that has a Redis key; "" without a Cluster. */
  serverOf(name: string): string {
    return (this.#options.commands.cluster && this.#options.commands.nodeOf?.(slotOf(name))) || "";
  }

  /** Throws if the timeout has passed: the caller has given up, so the call must not run now. */
  requireTime({ askedAt, timeoutMs, tick }: ScriptCall): void {
    const takenUs = this.#options.clock.now() - Math.max(askedAt, tick?.endedAt ?? 0);
    if (takenUs >= 0 && takenUs < timeoutMs * 1_000) return;
    throw new Error(`the timeout of ${timeoutMs} ms passed before the call could be sent again`);
  }

  /** Sends a call that belongs to no batch. */
  async sendAlone(operation: string, args: string[]): Promise<unknown> {
    const askedAt = this.#options.clock.now();
    const call = { operation, askedAt, timeoutMs: CALL_TIMEOUT_MS, args, loads: 0 };
    try {
      const reply = await this.#send(call);
      this.#report(call, "ok");
      // The ping that opens a connection brings the time, so that the first checks need not be repeated.
      if (Array.isArray(reply)) this.#aheadUs = Number(reply[0]) - askedAt || 0;
      return reply;
    } catch (error) {
      throw isBug(error) ? error : storeUnavailable(error, this.#options.commands.cluster);
    }
  }
}

/** Returns the numbers of a packed reply. */
function unpack(reply: unknown): number[] {
  // Under jsdom, a Buffer is no instance of the global Uint8Array.
  if (!ArrayBuffer.isView(reply))
    throw new Error(`the script returned ${typeof reply}, not a list`);
  if (reply.byteLength % 8 !== 0)
    throw new Error(`the script returned ${reply.byteLength} bytes, not numbers`);
  const numbers = new Array<number>(reply.byteLength / 8);
  // Redis cuts off the fractions in a list too. Only a damaged value has any.
  for (let at = 0; at < numbers.length; at += 1)
    numbers[at] = Math.trunc((reply as Buffer).readDoubleLE(8 * at));
  return numbers;
}
