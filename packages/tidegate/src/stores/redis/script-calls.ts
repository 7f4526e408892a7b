// Sends calls of Lua scripts to Redis, and reports each to the telemetry. A call is repeated only if Redis has
// certainly done nothing, which is so in three cases:
// - Redis does not have the script yet. The call then carries the script's text instead of its hash.
// - The call has the wrong calendar windows. Lua has no time zones, so a call brings the boundaries of days and months
//   around the time that it expects Redis to have. If Redis' clock is too far from that, the script does nothing.
// - Redis' clock was wrong, and it has dropped a timely call as too late. See call-deadlines.ts.

import { ARRIVED_LATE, isBug } from "../../errors.ts";
import { messageOf } from "../../platform/message-of.ts";
import { scaleTimeout } from "../../platform/timeout-scale.ts";
import type { Clock } from "../../ports/clock.ts";
import type { Listeners } from "../../ports/listeners.ts";
import type { Warning } from "../../ports/telemetry.ts";
import type { CallDeadlines } from "./call-deadlines.ts";
import { storeUnavailable } from "./faults.ts";
import type { DataWatch } from "./health/data-watch.ts";
import type { ScriptBatch } from "./protocol/batch.ts";
import { slotOf } from "./protocol/cluster-slot.ts";
import { readRawReply } from "./protocol/raw-reply.ts";
import type { RedisCommands } from "./redis-commands.ts";
import type { Script } from "./script.ts";
import { ScriptLoads } from "./script-loads.ts";
import { CALL_TIMEOUT_MS } from "./timeouts.ts";

/** Attempts for a call whose calendar windows, or whose deadline, do not fit Redis' time. */
const MAX_TRIES = 3;
/** The keys of a call follow the command, the script or its hash, and their number. */
const FIRST_KEY_INDEX = 3;
/** The script appends this to its reply if it has met a count that it cannot read. */
const UNREADABLE_COUNT_MARK = "!?";

const UNREADABLE_COUNT_WARNING: Warning = {
  code: "TIDEGATE_OTHER_VERSION",
  message:
    "Redis has a count that this version of Tidegate cannot read, such as one from a newer algorithm. That count " +
    "restarts from zero. Run one version on all nodes, and make sure no other program writes under this prefix.",
};

/** A tick of the event loop, in which batches are collected. */
export interface Tick {
  /** In microseconds; 0 while the tick lasts. */
  endedAt: number;
}

/** A call is not sent later than `timeoutMs` after `askedAt`, which is in microseconds. */
interface CallTimeout {
  readonly askedAt: number;
  readonly timeoutMs: number;
  /** If the call left before the end of its tick, its time begins with that end, like the timeout of its callers. */
  readonly tick: Readonly<Tick> | undefined;
}

interface ScriptCall extends CallTimeout {
  /** Its name in the telemetry; "evalsha" for a batch. */
  readonly operation: "evalsha" | "ping" | "announce";
  /** As last sent: EVALSHA and the hash, or EVAL and the text; then the number of keys, the keys, and the rest. */
  args: string[];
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
  /** Undefined while Redis is to run every call, however late. */
  deadlines: CallDeadlines | undefined;

  readonly #options: ScriptCallsOptions;
  readonly #loads = new ScriptLoads();
  /** Redis' clock minus this node's clock, as of the last reply. */
  #redisAheadUs = 0;
  #hasHadReply = false;
  #hasWarnedOfUnreadable = false;

  constructor(options: ScriptCallsOptions) {
    this.#options = options;
  }

  /**
   * Sends a batch, with the calendar windows around Redis' time. Returns the numbers of the reply.
   * @throws ARRIVED_LATE if Redis has dropped it.
   */
  async sendBatch(batch: ScriptBatch, askedAt: number, tick: Tick): Promise<readonly number[]> {
    const { commands, script } = this.#options;
    const { timeoutMs } = batch;
    const mayPack = commands.sendForBytes !== undefined;

    for (let tries = 1; ; tries += 1) {
      const deadlineMs = this.deadlines?.findDeadlineMs(batch, askedAt);
      const args = batch.write(script.sha, askedAt + this.#redisAheadUs, mayPack, deadlineMs);
      const call: ScriptCall = { operation: "evalsha", askedAt, timeoutMs, tick, args };
      const reply = this.#readBatchReply(call, await this.#send(call));

      // If Redis' time is outside of the windows or past the deadline, the script returns only that time.
      const hasOnlyTime = reply.length <= 1;
      if (!hasOnlyTime) return reply;

      const wasDropped = deadlineMs !== undefined && reply[0]! > deadlineMs * 1_000;
      if (wasDropped) this.#handleDrop(call);
      if (tries === MAX_TRIES) return reply;
      this.throwIfTimedOut(call);
    }
  }

  /** Returns only if the call was in time by our clock. Its next attempt then has no deadline. */
  #handleDrop({ askedAt, timeoutMs }: CallTimeout): void {
    const now = this.#options.clock.now();
    if (now - askedAt >= scaleTimeout(timeoutMs) * 1_000) throw ARRIVED_LATE;
    this.deadlines?.suspend(now);
  }

  /** Sends a call that belongs to no batch. */
  async sendAlone(operation: "ping" | "announce", args: string[]): Promise<unknown> {
    const askedAt = this.#options.clock.now();
    const call = { operation, askedAt, timeoutMs: CALL_TIMEOUT_MS, tick: undefined, args };
    try {
      const reply = await this.#send(call);
      this.#recordResult(call, "ok");
      // The ping that opens a connection brings the time, so that the first checks need not be repeated.
      if (Array.isArray(reply)) {
        const aheadUs = Number(reply[0]) - askedAt;
        this.#redisAheadUs = Number.isNaN(aheadUs) ? 0 : aheadUs;
      }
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
  throwIfTimedOut({ askedAt, timeoutMs, tick }: CallTimeout): void {
    const elapsedUs = this.#options.clock.now() - Math.max(askedAt, tick?.endedAt ?? 0);
    if (elapsedUs >= 0 && elapsedUs < scaleTimeout(timeoutMs) * 1_000) return;
    throw new Error(`the timeout of ${timeoutMs} ms passed before the call could be sent again`);
  }

  /**
   * Sends a call, and repeats it while Redis lacks the script. Records each failure; the caller records the success.
   * @throws STORE_UNAVAILABLE for any other error of the client, even a TypeError.
   */
  async #send(call: ScriptCall): Promise<unknown> {
    const { commands, dataWatch } = this.#options;

    while (true) {
      // The inspection goes first, so that the call's answer is the last one: the process may be frozen right after it.
      if (!this.isFailing) dataWatch?.inspectIfDue(call.askedAt);

      const loadAtSend = this.#loads.latest;
      try {
        return await sendOnce(commands, call);
      } catch (error) {
        this.#recordResult(call, "error");
        dataWatch?.inspectSoon();
        if (!isScriptMissing(call, error)) throw storeUnavailable(error, commands.cluster);
      }

      // A late ping does no harm, and the process may have been frozen while it connected.
      if (call.operation !== "ping") this.throwIfTimedOut(call);

      // If another call has brought the script to this server meanwhile, the hash is enough for the next attempt.
      const server = this.serverOf(firstKeyOf(call));
      if (!this.#loads.hasLoadSince(server, loadAtSend)) {
        this.#loads.add(server);
        call.args = call.args.toSpliced(0, 2, "EVAL", this.#options.script.text);
      }
    }
  }

  /** Returns the numbers in the reply to a batch. The first is Redis' time. */
  #readBatchReply(call: ScriptCall, rawReply: unknown): readonly number[] {
    this.#recordResult(call, "ok");

    const reply = readRawReply(rawReply);
    if (!Number.isSafeInteger(reply[0])) throw new Error("the script returned no time");
    this.#redisAheadUs = Number(reply[0]) - call.askedAt;
    this.deadlines?.recordReply(call.askedAt, reply[0]!);

    const lastItem: unknown = reply[reply.length - 1];
    if (lastItem !== UNREADABLE_COUNT_MARK) return reply;

    if (!this.#hasWarnedOfUnreadable) this.#options.listeners.warn(UNREADABLE_COUNT_WARNING);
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

/** Only the reply to a batch is packed into bytes, and only for a client that can return them. */
function sendOnce(commands: RedisCommands, call: ScriptCall): Promise<unknown> {
  const { operation, args, timeoutMs } = call;
  if (operation === "evalsha" && commands.sendForBytes !== undefined) {
    return commands.sendForBytes(firstKeyOf(call), args, timeoutMs);
  }
  return commands.send(firstKeyOf(call), args, timeoutMs);
}

function isScriptMissing({ args }: ScriptCall, error: unknown): boolean {
  return args[0] === "EVALSHA" && messageOf(error).startsWith("NOSCRIPT");
}

function firstKeyOf({ args }: ScriptCall): string {
  return args[FIRST_KEY_INDEX]!;
}
