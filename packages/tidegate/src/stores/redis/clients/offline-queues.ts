// An application's client queues commands while it has no connection, and sends them after the outage. By then, the
// callers of those checks have got another answer, so the commands must expire in the queue. Each package needs its own
// way: ioredis cannot remove a command, so a harmless one is written in its place; `redis` takes an abort signal.

import type { Cluster, Command, Redis } from "ioredis";
import { afterSteps } from "../../../ports/timer.ts";
import { systemTimer } from "../../../runtime/system.ts";
import { NO_OP_COMMAND } from "../connection/abandonable-command.ts";

/** Makes a command expire after `waitMs` in the offline queue. Call it before ioredis gets the command. */
export function expireInIoredis(client: Redis | Cluster, command: Command, waitMs: number): void {
  // A command that is written at once needs no timer, which would slow it down.
  const node = client.isCluster ? findClientOfSlot(client as Cluster, command) : (client as Redis);
  const isWrittenAtOnce =
    client.status === "ready" && node?.status === "ready" && node.stream?.writable;
  if (isWrittenAtOnce) return;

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

function findClientOfSlot(cluster: Cluster, command: Command): Redis | undefined {
  // biome-ignore lint/complexity/useLiteralKeys: the public nodes() would create a list for each command.
  return cluster["connectionPool"]?.getInstanceByKey?.(cluster.slots[command.getSlot()!]?.[0]);
}

/**
 * Sends a command through a client of the package `redis`, with options that remove it from the queue after `waitMs`.
 * @param connection the connection that will carry it, if that is known.
 */
export function expireInNodeRedis(
  connection: { readonly isReady?: boolean } | undefined,
  waitMs: number,
  send: (options?: never) => Promise<unknown>,
): Promise<unknown> {
  if (connection?.isReady) return send();

  // Version 4 reads the option `signal`, and later versions read `abortSignal`.
  const timeout = new AbortController();
  const version4 = imitateSignal(timeout.signal);
  const options = { abortSignal: timeout.signal, signal: version4.signal };
  const cancel = afterSteps(systemTimer, waitMs, () => {
    timeout.abort();
    version4.notify();
  });

  return send(options as never)
    .catch((error) => {
      throw error?.message === "The command was aborted" ? expiredError(waitMs) : error;
    })
    .finally(cancel);
}

/**
 * The abort listener of version 4 throws if the command has been sent already. With a real signal, that error would end
 * the process. So it gets an imitation, whose listener `notify` calls.
 */
function imitateSignal(realSignal: AbortSignal) {
  let onAbort: (() => void) | undefined;
  return {
    signal: {
      get aborted() {
        return realSignal.aborted;
      },
      addEventListener(_event: string, listener: () => void) {
        onAbort = listener;
      },
      removeEventListener() {},
    },
    notify() {
      try {
        onAbort?.();
      } catch {
        // The command has left the queue, so there is nothing to remove.
      }
    },
  };
}

function expiredError(waitMs: number): Error {
  return new Error(`the application's client had no connection for ${waitMs} ms`);
}
