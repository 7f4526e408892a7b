// An application's client queues commands while it has no connection, and sends them after the outage. By then, the
// callers of those checks have got another answer, so the commands must expire in the queue. Each package needs its own
// way: ioredis cannot remove a command, so a harmless one is written in its place; `redis` takes an abort signal.
//
// Both packages also queue commands while they report that they are ready. That happens if the server has announced a
// move, as Redis Cloud does before its maintenance, and lasts until the client has connected to the new address.

import type { Cluster, Command, Redis } from "ioredis";
import { markNotRun } from "../../../errors.ts";
import { memoize } from "../../../platform/memoize.ts";
import { afterSteps } from "../../../ports/timer.ts";
import { systemTimer } from "../../../runtime/system.ts";
import { NO_OP_COMMAND } from "../redis-commands.ts";

/** Makes a command expire after `waitMs` in the offline queue. Call it before ioredis gets the command. */
export function expireInIoredis(client: Redis | Cluster, command: Command, waitMs: number): void {
  // A command that is written at once needs no timer, which would slow it down.
  const node = client.isCluster ? findClientOfSlot(client as Cluster, command) : (client as Redis);
  if (client.status === "ready" && node !== undefined && writesAtOnce(node)) return;

  const cancel = afterSteps(systemTimer, waitMs, () => {
    // ioredis calls toWritable() when it takes the command out of the queue, and only then is it rejected. If it were
    // rejected now, the store's next ping would follow it into the queue, and a long outage would fill that with pings.
    command.toWritable = () => {
      command.reject(expiredError(waitMs));
      return NO_OP_COMMAND;
    };
  });
  command.promise.then(cancel, cancel);
}

function writesAtOnce(node: Redis): boolean {
  // biome-ignore lint/complexity/useLiteralKeys: only this private member shows a move. Older versions lack it.
  const isMoving = node["maintenanceManager"]?.isWritePaused?.();
  return node.status === "ready" && node.stream?.writable && !isMoving;
}

function findClientOfSlot(cluster: Cluster, command: Command): Redis | undefined {
  // biome-ignore lint/complexity/useLiteralKeys: the public nodes() would create a list for each command.
  return cluster["connectionPool"]?.getInstanceByKey?.(cluster.slots[command.getSlot()!]?.[0]);
}

interface NodeRedisConnection {
  readonly isReady?: boolean;
  readonly options?: { readonly maintNotifications?: string };
}

/** Counts the commands that have left the queue of a connection. */
interface Progress {
  written: number;
}

const progressOf = memoize((_connection: NodeRedisConnection): Progress => ({ written: 0 }));

/**
 * Sends a command through a client of the package `redis`, with options that remove it from the queue after `waitMs`.
 * @param connection the connection that will carry it, if that is known.
 */
export function expireInNodeRedis(
  connection: NodeRedisConnection | undefined,
  waitMs: number,
  send: (options?: never) => Promise<unknown>,
): Promise<unknown> {
  const isReady = connection?.isReady === true;
  if (isReady && !mayMove(connection)) return send();

  // The client does not show whether it is moving, but its queue then stands still. In a burst, the queue is long but
  // advances. So a command expires only if no other has left the queue for `waitMs`.
  const progress = isReady ? progressOf(connection) : { written: 0 };
  const signal = new CommandSignal(progress);

  // Version 4 reads the option `signal`, and later versions read `abortSignal`.
  const reply = send({ signal, abortSignal: signal } as never);
  signal.abortAfterStandstill(waitMs);

  return reply.then(
    (answer) => {
      signal.cancel();
      return answer;
    },
    (error) => {
      signal.cancel();
      throw error?.message === "The command was aborted" ? expiredError(waitMs) : error;
    },
  );
}

/** Older versions lack this option, and never move. */
function mayMove({ options }: NodeRedisConnection): boolean {
  return (options?.maintNotifications ?? "disabled") !== "disabled";
}

/**
 * Imitates the AbortSignal of one command. A real signal is slower, and could end the process: the listener of version
 * 4 throws if the command has been sent already.
 */
class CommandSignal {
  aborted = false;
  readonly #progress: Progress;
  #listener: (() => void) | undefined;
  #cancelTimer: (() => void) | undefined;

  constructor(progress: Progress) {
    this.#progress = progress;
  }

  addEventListener(_event: string, listener: () => void): void {
    this.#listener = listener;
  }

  /** The client calls this when the command leaves its queue. That is no progress if the command has expired. */
  removeEventListener(): void {
    this.#listener = undefined;
    if (!this.aborted) this.#progress.written += 1;
  }

  abortAfterStandstill(waitMs: number): void {
    const { written } = this.#progress;
    this.#cancelTimer = afterSteps(systemTimer, waitMs, () => {
      const hasAdvanced = this.#progress.written > written;
      if (hasAdvanced && this.#listener !== undefined) this.abortAfterStandstill(waitMs);
      else this.#abort();
    });
  }

  cancel(): void {
    this.#cancelTimer?.();
  }

  #abort(): void {
    this.aborted = true;
    try {
      this.#listener?.();
    } catch {
      // The command has left the queue, so there is nothing to remove.
    }
  }
}

function expiredError(waitMs: number): Error {
  return markNotRun(new Error(`the application's client had no connection for ${waitMs} ms`));
}
