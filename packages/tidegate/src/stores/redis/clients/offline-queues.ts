// An application's client queues commands while it has no connection, and sends them after the outage. By then, the
// callers of those checks have got another answer, so the commands must expire in the queue.

import type { Cluster, Command, Redis } from "ioredis";
import { afterSteps } from "../../../ports/timer.ts";
import { systemTimer } from "../../../runtime/system.ts";
import { NOTHING } from "../connection/abandonable-command.ts";

const expired = (waitMs: number) =>
  new Error(`the application's client had no connection for ${waitMs} ms`);

/** Call it before ioredis gets a command. One that can be written at once needs no guard, which would slow it down. */
export function expireInIoredis(client: Redis | Cluster, command: Command, waitMs: number): void {
  const link = client.isCluster ? linkOf(client as Cluster, command) : (client as Redis);
  if (client.status === "ready" && link?.status === "ready" && link.stream?.writable) return;
  const cancel = afterSteps(systemTimer, waitMs, () => {
    // An earlier rejection would let the probes of a long outage fill the queue.
    command.toWritable = () => {
      command.reject(expired(waitMs));
      return NOTHING;
    };
  });
  command.promise.then(cancel, cancel);
}

function linkOf(cluster: Cluster, command: Command): Redis | undefined {
  // biome-ignore lint/complexity/useLiteralKeys: the public nodes() would create a list for each command.
  return cluster["connectionPool"]?.getInstanceByKey?.(cluster.slots[command.getSlot()!]?.[0]);
}

/**
 * Sends a command through the client `redis`, with options that remove it from the queue after `waitMs`.
 * @param link its connection, if that is known.
 */
export function expireInNodeRedis(
  link: { readonly isReady?: boolean } | undefined,
  waitMs: number,
  send: (options?: never) => Promise<unknown>,
): Promise<unknown> {
  if (link?.isReady) return send();
  const timeout = new AbortController();
  const abortSignal = timeout.signal;
  let abortInVersion4: (() => void) | undefined;
  const signal = {
    get aborted() {
      return abortSignal.aborted;
    },
    addEventListener(_event: string, listener: () => void) {
      abortInVersion4 = listener;
    },
    removeEventListener() {},
  };
  const cancel = afterSteps(systemTimer, waitMs, () => {
    timeout.abort();
    try {
      abortInVersion4?.();
    } catch {
      // Version 4 throws if it has sent the command. With a real signal, that would end the process.
    }
  });
  return send({ abortSignal, signal } as never)
    .catch((error) => {
      throw error?.message === "The command was aborted" ? expired(waitMs) : error;
    })
    .finally(cancel);
}
