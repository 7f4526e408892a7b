// Sends the store's commands through a client of @upstash/redis, each as one HTTP request.

import { messageOf } from "../../../platform/message-of.ts";
import { afterSteps } from "../../../ports/timer.ts";
import { systemTimer } from "../../../runtime/system.ts";
import type { RedisCommands } from "../redis-commands.ts";
import { CALL_TIMEOUT_MS } from "../timeouts.ts";

/** A client of @upstash/redis. */
export interface UpstashLike {
  /** Never read. It only lets TypeScript recognise the client, whose field `client` is not public. */
  readYourWritesSyncToken: string | undefined;
}

/**
 * The HTTP layer of the client, in its field `client`. Tidegate uses it directly: the methods above it parse strings as
 * JSON, so "123" becomes 123, and may join the commands of several requests.
 */
interface UpstashRequester {
  request(request: {
    body: string[];
    signal: AbortSignal;
  }): Promise<{ result?: unknown; error?: string }>;
}

/** The end of the client's errors. It is cut off, because it has the keys of callers, and maybe a whole script. */
const QUOTED_COMMAND = /, command was: .*/s;

export function isUpstash(client: unknown): client is UpstashLike {
  return typeof requesterOf(client)?.request === "function";
}

function requesterOf(client: unknown): UpstashRequester | undefined {
  return (client as { client?: UpstashRequester } | undefined)?.client;
}

export function adaptUpstash(client: UpstashLike): RedisCommands {
  const requester = requesterOf(client)!;
  // By default, the client repeats a request whose reply was lost, which would charge it again. The application's own
  // commands keep their retries.
  const withoutRetries: UpstashRequester = Object.create(requester, {
    retry: { value: { attempts: 0 } },
  });

  return {
    cluster: false,
    ordered: false,
    isServerless: true,
    async send(_key, body) {
      const timeout = new AbortController();
      // The request leaves only after this tick. A timeout in steps does not expire just because the tick is long.
      const cancel = afterSteps(systemTimer, CALL_TIMEOUT_MS, () => {
        timeout.abort(new Error(`no answer within ${CALL_TIMEOUT_MS} ms`));
      });

      try {
        const { result, error } = await withoutRetries.request({ body, signal: timeout.signal });
        // The client returns the result null for an aborted request.
        timeout.signal.throwIfAborted();
        if (error !== undefined) throw new Error(error);
        return result;
      } catch (error) {
        // Node's fetch() has the reason in its cause.
        throw new Error(messageOf((error as Error).cause ?? error).replace(QUOTED_COMMAND, ""));
      } finally {
        cancel();
      }
    },
  };
}
