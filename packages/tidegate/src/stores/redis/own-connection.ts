// A connection that Tidegate opens with ioredis for a URL. Every call settles within a deadline, and is never sent
// after it. A call that Redis may have executed is never sent again.

import type { Cluster, Redis } from "ioredis";
import { parseRedisUrl } from "../../policy/redis-url.ts";
import { systemRandom, systemTimer } from "../../runtime/system.ts";
import type { RedisCommands } from "./client.ts";
import { slotOf } from "./key.ts";
import { CALL_TIMEOUT_MS, openIoredis } from "./open-ioredis.ts";
import { createOwnCallClass, type OwnCall } from "./own-call.ts";
import { watchSetUp } from "./own-set-up.ts";
import { type RedisTls, readTls } from "./redis-tls.ts";

export class OwnConnection implements RedisCommands {
  readonly cluster: boolean;
  readonly ordered = true;
  readonly #client: Redis | Cluster;
  readonly #Call: ReturnType<typeof createOwnCallClass>;
  /** Calls that wait for a connection. ioredis' own queues ignore deadlines, and that of its Cluster has no bound. */
  readonly #waiting = new Set<OwnCall>();
  /** Last connection error. ioredis rejects waiting commands with an error that has only the number of attempts. */
  #lastError: unknown;
  #closed = false;

  /** @throws TidegateError INVALID_OPTION if the URL or a certificate is malformed, or ioredis is not installed. */
  constructor(url: string, tls: RedisTls | undefined, random = systemRandom) {
    const address = parseRedisUrl(url);
    const client = openIoredis(address, readTls(tls, address), random);
    this.cluster = address.kind === "cluster";
    this.#client = client;
    this.#Call = createOwnCallClass();
    // Without a listener, ioredis prints each error.
    client.on("error", (error) => {
      this.#lastError = error;
    });
    if (this.cluster) client.on("+node", (link) => watchSetUp(link, systemTimer));
    else watchSetUp(client, systemTimer);
    client.on("ready", () => this.#sendWaiting());
    client.on("close", () => this.#rejectWaiting());
  }

  nodeOf(slot: number): string {
    return (this.#client as Cluster).slots?.[slot]?.[0] ?? "";
  }

  async send(key: string, args: string[], waitMs: number): Promise<unknown> {
    if (this.#closed) throw new Error("the connection is closed");
    const call = new this.#Call(args[0]!, args.slice(1), { replyEncoding: "utf8" });
    // A command without a key, such as WAIT, would go to any node.
    if (this.cluster) call.getSlot = () => slotOf(key);
    let cancel = systemTimer.after(Math.min(waitMs, CALL_TIMEOUT_MS), () => {
      // A call that was sent gets the full CALL_TIMEOUT_MS, even if its caller gives up earlier: a slow reply must not
      // cost the connection. The second timer also lets data be read that arrived while this process was busy.
      if (this.#waiting.has(call)) this.#abandon(call, waitMs);
      else {
        cancel = systemTimer.after(Math.max(CALL_TIMEOUT_MS - waitMs, 0), () => {
          this.#abandon(call, CALL_TIMEOUT_MS);
        });
      }
    });
    if (this.#client.status === "ready") this.#client.sendCommand(call);
    else this.#waiting.add(call);
    call.atOnce = false;
    try {
      return await call.promise;
    } catch (error) {
      throw withoutConnection(error) ? connectionError(this.#lastError ?? error) : error;
    } finally {
      cancel();
    }
  }

  close(): void {
    this.#closed = true;
    this.#client.disconnect();
    this.#rejectWaiting();
  }

  #abandon(call: OwnCall, waitedMs: number): void {
    const waited = this.#waiting.delete(call);
    call.abandon(
      waited && this.#lastError !== undefined
        ? connectionError(this.#lastError)
        : new Error(`no ${waited ? "connection" : "answer"} within ${waitedMs} ms`),
    );
  }

  #sendWaiting(): void {
    this.#lastError = undefined;
    const calls = [...this.#waiting];
    this.#waiting.clear();
    for (const call of calls) this.#client.sendCommand(call);
  }

  #rejectWaiting(): void {
    const error = connectionError(this.#lastError ?? new Error("the connection is closed"));
    for (const call of this.#waiting) call.reject(error);
    this.#waiting.clear();
  }
}

/** Whether ioredis gave up on a command because it had no connection. */
function withoutConnection(error: unknown): boolean {
  return (
    error instanceof Error &&
    (error.name === "MaxRetriesPerRequestError" ||
      error.name === "ClusterAllFailedError" ||
      error.message.startsWith("Connection is closed"))
  );
}

function connectionError(cause: unknown): Error {
  const { lastNodeError } = cause as { lastNodeError?: unknown };
  const error = lastNodeError ?? cause;
  // A host with several addresses fails with an AggregateError, which has a code but no message.
  const { message, code } = error as { message?: string; code?: string };
  return new Error(`no connection (${message || code || String(error)})`, { cause });
}
