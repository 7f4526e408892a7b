// Sends calls of Lua scripts to Redis, and reports each to the telemetry. A call is repeated only if Redis has
// certainly done nothing, which is so in two cases:
// - Redis does not have the script yet. The call then carries the script's text instead of its hash.
// - The call describes the calendar windows for a time that is too far from Redis' own.

import { isBug } from "../../errors.ts";
import { messageOf } from "../../platform/message-of.ts";
import type { Clock } from "../../ports/clock.ts";
import type { Listeners } from "../../ports/listeners.ts";
import type { Warning } from "../../ports/telemetry.ts";
import { storeUnavailable } from "./faults.ts";
import type { DataWatch } from "./health/data-watch.ts";
import type { ScriptBatch } from "./protocol/batch.ts";
import { slotOf } from "./protocol/key.ts";
import type { RedisCommands } from "./redis-commands.ts";
import type { Script } from "./script.ts";
import { CALL_TIMEOUT_MS } from "./timeouts.ts";

/** Maximum of servers whose last load of the script is remembered. */
const MAX_SERVERS = 1_000;
/** Attempts for a call whose calendar windows do not contain Redis' time. */
const CALENDAR_TRIES = 3;
/** The script appends this to its reply if it has met a count that it cannot read. */
const UNREADABLE_COUNT_MARK = "!?";

const UNREADABLE_COUNT: Warning = {
  code: "TIDEGATE_OTHER_VERSION",
  message:
    "Redis has a count that this version of Tidegate cannot read, such as one from a newer algorithm. That count " +
    "restarts from zero. Run one version on all nodes, and make sure no other program writes under this prefix.",
};

/** One call with all its attempts. ScriptCalls updates `args` and `loads` for each attempt. */
export interface ScriptCall {
  /** Its name in the telemetry; "evalsha" for a batch. */
  readonly operation: "evalsha" | "ping" | "announce";
  /** In microseconds. The call is not sent later than `timeoutMs` after it. */
  readonly askedAt: number;
  readonly timeoutMs: number;
  /** If the call left before the end of its tick, its time begins with that end, like the timeout of its callers. */
  readonly tick?: { readonly endedAt: number };
  /** EVAL or EVALSHA, the script or its hash, the number of keys, the keys, and the other arguments. */
  args: string[];
  /** How many calls had carried the script's text when this one was sent. */
  loads: number;
}

export interface ScriptCallsOptions {
  readonly commands: RedisCommands;
  readonly script: Script;
  readonly clock: Clock;
  readonly listeners: Listeners;
  readonly dataWatch: DataWatch | undefined;
  /** Called once, with a Redis key of the server that has answered first. */
  readonly onFirstReply: (key: string) => void;
}

export class ScriptCalls {
  /** Whether the last call has failed. */
  isFailing = false;

  readonly #options: ScriptCallsOptions;
  /** Redis' clock minus this node's clock, as of the last reply. */
  #aheadUs = 0;
  /** Number of calls that have carried the script's text. */
  #loads = 0;
  /** By server, the value of #loads after the text was last sent to it. */
  readonly #lastLoads = new Map<string, number>();
  #hasHadReply = false;
  #hasWarnedOfUnreadable = false;

  constructor(options: ScriptCallsOptions) {
    this.#options = options;
  }

  /** Sends a batch, with the calendar windows around Redis' time. Returns the numbers of the reply. */
  async sendBatch(call: ScriptCall, batch: ScriptBatch): Promise<readonly number[]> {
    const { commands, script } = this.#options;
    const mayPack = commands.sendForBytes !== undefined;

    for (let tries = 1; ; tries += 1) {
      call.args = batch.write(script.sha, call.askedAt + this.#aheadUs, mayPack);
      const reply = this.#readBatchReply(call, await this.#send(call));

      // If Redis' time is outside of the windows, the script returns only that time. The next attempt uses it.
      const hasOnlyTime = reply.length <= 1;
      if (!hasOnlyTime || tries === CALENDAR_TRIES) return reply;
      this.requireTime(call);
    }
  }

  /** Sends a call that belongs to no batch. */
  async sendAlone(operation: "ping" | "announce", args: string[]): Promise<unknown> {
    const askedAt = this.#options.clock.now();
    const call = { operation, askedAt, timeoutMs: CALL_TIMEOUT_MS, args, loads: 0 };
    try {
      const reply = await this.#send(call);
      this.#recordResult(call, "ok");
      // The ping that opens a connection brings the time, so that the first checks need not be repeated.
      if (Array.isArray(reply)) this.#aheadUs = Number(reply[0]) - askedAt || 0;
      return reply;
    } catch (error) {
      throw isBug(error) ? error : storeUnavailable(error, this.#options.commands.cluster);
    }
  }

  /** Returns the name of the server that has a Redis key; "" without a Cluster. */
  serverOf(redisKey: string): string {
    const { commands } = this.#options;
    if (!commands.cluster) return "";
    return commands.nodeOf?.(slotOf(redisKey)) || "";
  }

  /** Throws if the timeout has passed: the caller has given up, so the call must not run now. */
  requireTime({ askedAt, timeoutMs, tick }: ScriptCall): void {
    const elapsedUs = this.#options.clock.now() - Math.max(askedAt, tick?.endedAt ?? 0);
    if (elapsedUs >= 0 && elapsedUs < timeoutMs * 1_000) return;
    throw new Error(`the timeout of ${timeoutMs} ms passed before the call could be sent again`);
  }

  async #send(call: ScriptCall): Promise<unknown> {
    const { operation, args, timeoutMs, askedAt } = call;
    const { commands, dataWatch } = this.#options;

    // The inspection goes first, so that the call's answer is the last one: the process may be frozen right after it.
    if (!this.isFailing) dataWatch?.inspectIfDue(askedAt);

    call.loads = this.#loads;
    try {
      if (operation === "evalsha" && commands.sendForBytes !== undefined) {
        return await commands.sendForBytes(firstKeyOf(call), args, timeoutMs);
      }
      return await commands.send(firstKeyOf(call), args, timeoutMs);
    } catch (error) {
      return this.#retryIfScriptIsMissing(call, error);
    }
  }

  /**
   * After a restart, Redis rejects all calls in flight with NOSCRIPT. Only the first of them is repeated with the long
   * text. The others see that the text was sent after they left, and try the hash again. That also works behind a
   * proxy: all its servers have the name "", and each round trip loads the script into one more of them.
   * @throws STORE_UNAVAILABLE for any other error of the client, even a TypeError.
   */
  async #retryIfScriptIsMissing(call: ScriptCall, error: unknown): Promise<unknown> {
    const { commands, dataWatch, script } = this.#options;
    this.#recordResult(call, "error");
    dataWatch?.inspectSoon();

    const isScriptMissing = call.args[0] === "EVALSHA" && messageOf(error).startsWith("NOSCRIPT");
    if (!isScriptMissing) throw storeUnavailable(error, commands.cluster);

    // A late ping does no harm, and the process may have been frozen while it connected.
    if (call.operation !== "ping") this.requireTime(call);

    const server = this.serverOf(firstKeyOf(call));
    const wasLoadedSince = (this.#lastLoads.get(server) ?? 0) > call.loads;
    if (!wasLoadedSince) {
      if (this.#lastLoads.size >= MAX_SERVERS) this.#lastLoads.clear();
      this.#loads += 1;
      this.#lastLoads.set(server, this.#loads);
      call.args = call.args.toSpliced(0, 2, "EVAL", script.text);
    }
    return this.#send(call);
  }

  /** Returns the numbers in the reply to a batch. The first is Redis' time. */
  #readBatchReply(call: ScriptCall, rawReply: unknown): readonly number[] {
    this.#recordResult(call, "ok");

    const reply = Array.isArray(rawReply) ? normalizeList(rawReply) : unpack(rawReply);
    if (!Number.isSafeInteger(reply[0])) throw new Error("the script returned no time");
    this.#aheadUs = Number(reply[0]) - call.askedAt;

    const lastItem: unknown = reply[reply.length - 1];
    if (lastItem !== UNREADABLE_COUNT_MARK) return reply;

    if (!this.#hasWarnedOfUnreadable) this.#options.listeners.warn(UNREADABLE_COUNT);
    this.#hasWarnedOfUnreadable = true;
    return reply.slice(0, -1);
  }

  #recordResult(call: ScriptCall, result: "ok" | "error"): void {
    const { operation, args } = call;
    const name = operation === "evalsha" && args[0] === "EVAL" ? "eval" : operation;
    for (const telemetry of this.#options.listeners.all) {
      telemetry.storeCalled?.(name, result);
    }

    this.isFailing = result === "error";
    if (result === "ok" && !this.#hasHadReply) {
      this.#options.onFirstReply(firstKeyOf(call));
      this.#hasHadReply = true;
    }
  }
}

function firstKeyOf({ args }: ScriptCall): string {
  return args[3]!;
}

/**
 * Converts the items of a reply to numbers, because some clients return Buffers or strings. An item that begins with
 * "!" is a note of the script, and stays a string, which its reader tests for. For speed, the list is changed in place.
 */
function normalizeList(reply: unknown[]): number[] {
  for (let index = 0; index < reply.length; index += 1) {
    if (typeof reply[index] === "number") continue;
    const text = String(reply[index]);
    reply[index] = text[0] === "!" ? text : Number(text);
  }
  return reply as number[];
}

/** Returns the numbers of a packed reply, which is a string of doubles. */
function unpack(reply: unknown): number[] {
  // Not `instanceof`: under jsdom, a Buffer is no instance of the global Uint8Array.
  if (!ArrayBuffer.isView(reply)) {
    throw new Error(`the script returned ${typeof reply}, not a list`);
  }
  if (reply.byteLength % 8 !== 0) {
    throw new Error(`the script returned ${reply.byteLength} bytes, not numbers`);
  }

  const numbers = new Array<number>(reply.byteLength / 8);
  for (let index = 0; index < numbers.length; index += 1) {
    // Only a damaged value has a fraction. Cut it off, as Redis does in a reply that is a list.
    numbers[index] = Math.trunc((reply as Buffer).readDoubleLE(8 * index));
  }
  return numbers;
}
