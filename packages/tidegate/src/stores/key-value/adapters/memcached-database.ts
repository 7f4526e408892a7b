// The adapter for Memcached. A write compares the key's CAS value, which Memcached raises with each change.

import { isConnectTimeout } from "../../../errors.ts";
import type { BuiltInDatabase } from "../built-in-database.ts";
import type { Change, Entry } from "../database.ts";
import { CLOSED } from "../database-client.ts";
import { MemcachedConnection, type Reply, type Server } from "./memcached-connection.ts";

/** CAS values begin anew when Memcached restarts. So one is valid only on the connection that has returned it. */
interface Version {
  readonly cas: string;
  readonly connectionId: number;
}

/** Memcached takes a larger ttl for a date. */
const MAX_TTL_SECONDS = 30 * 86_400;
/** Memcached then keeps the key until it needs the memory. */
const NO_EXPIRY = 0;

export class MemcachedDatabase implements BuiltInDatabase<Version> {
  readonly name = "Memcached";
  /** By default, an item has at most 1 MiB. */
  readonly longestValueBytes = 1_000_000;
  readonly client = undefined;
  readonly expiry = undefined;
  readonly #server: Server;
  #connection: MemcachedConnection | undefined;
  #connectionId = 0;

  constructor(server: Server) {
    this.#server = server;
  }

  async get(key: string, signal?: AbortSignal): Promise<Entry<Version> | undefined> {
    const reply = await this.#send(`mg ${key} v c`, signal);
    return reply.code === "VA" ? this.#toEntry(reply.value, reply) : undefined;
  }

  async compareAndSet(
    key: string,
    { expected, value, ttlSeconds }: Change<Version>,
    signal?: AbortSignal,
  ): Promise<Entry<Version> | false> {
    let version = expected?.version;
    if (expected !== undefined && !this.#isCurrent(version)) {
      const entry = await this.get(key, signal);
      if (entry?.value !== expected.value) return false;
      version = entry.version;
    }

    // The flag C compares the CAS value, and the mode E adds a key only if it does not exist.
    const condition = version === undefined ? "ME" : `C${version.cas}`;
    const ttl = ttlSeconds > MAX_TTL_SECONDS ? NO_EXPIRY : ttlSeconds;
    const command = `ms ${key} ${value.length} c T${ttl} ${condition}\r\n${value}`;

    const reply = await this.#send(command, signal);
    return reply.code === "HD" ? this.#toEntry(value, reply) : false;
  }

  async close(): Promise<void> {
    this.#connection?.close(new Error(CLOSED));
  }

  #isCurrent(version: Version | undefined): boolean {
    return version?.connectionId === this.#connectionId && this.#connection?.isClosed === false;
  }

  #toEntry(value: string, { cas }: Reply): Entry<Version> {
    if (Number(cas) === 0)
      throw new Error("the server keeps no CAS values; start it without the option -C");

    return { value, version: { cas, connectionId: this.#connectionId } };
  }

  async #send(command: string, signal: AbortSignal | undefined): Promise<Reply> {
    for (;;) {
      if (this.#connection === undefined || this.#connection.isClosed) {
        this.#connection = new MemcachedConnection(this.#server);
        this.#connectionId += 1;
      }

      try {
        return await this.#connection.send(command, signal);
      } catch (error) {
        // The command was not sent, and the cause may be that this process was busy.
        if (!isConnectTimeout(error)) throw error;
      }
    }
  }
}
