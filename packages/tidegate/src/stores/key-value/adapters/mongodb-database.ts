// The adapter for MongoDB. A write compares the whole value, and a TTL index deletes expired documents.

import { messageOf } from "../../../platform/message-of.ts";
import { SECOND_US } from "../../../platform/time-units.ts";
import { asRecord } from "../../../platform/untyped.ts";
import { createSystemClock } from "../../../runtime/system-clock.ts";
import type { BuiltInDatabase } from "../built-in-database.ts";
import type { Change, Entry } from "../database.ts";
import { ExpiryProblem, ExpiryTask } from "../expiry-task.ts";

/** The part of a MongoClient that we use. */
export interface DriverClient {
  connect(): Promise<unknown>;
  close(): Promise<void>;
  on(event: string, listener: (heartbeat: Heartbeat) => void): unknown;
  off(event: string, listener: (heartbeat: Heartbeat) => void): unknown;
  db(name?: string): { collection(name: string, options: object): DriverCollection };
}

interface Heartbeat {
  readonly failure?: Error;
}

interface DriverCollection {
  findOne(filter: object, options: object): Promise<{ value: string } | null>;
  updateOne(
    filter: object,
    update: object,
    options: object,
  ): Promise<{ matchedCount: number; upsertedCount: number }>;
  indexes(options: object): Promise<{ key: object; expireAfterSeconds?: number }[]>;
  createIndex(key: object, options: object): Promise<unknown>;
}

interface Names {
  readonly database: string | undefined;
  readonly collection: string;
}

/** The version of an entry that we have written: it does not expire before this second of our own clock. */
type KeptUntil = number;

/** Whatever the URL says. Under the read concern "majority", even the primary returns values that are out of date. */
const READ_LATEST = { readPreference: "primary", readConcern: { level: "local" } };
const HEARTBEAT_EVENTS = ["serverHeartbeatFailed", "serverHeartbeatSucceeded"];
const ERROR_CODE = { unauthorized: 13, duplicateKey: 11_000 } as const;
/** A document is kept this much longer than it must be, so that most writes can leave its expiry as it is. */
const EXTRA_SECONDS = 60;
const INDEX_CHECK_SECONDS = 3_600;

export class MongodbDatabase implements BuiltInDatabase<KeptUntil> {
  readonly name = "MongoDB";
  /** A write has the old and the new value, and a command at most 16 MiB. */
  readonly longestValueBytes = 8_000_000;
  readonly client: DriverClient | undefined;
  readonly expiry = new ExpiryTask((signal) => this.#ensureIndex(signal));
  connectionProblem: string | undefined;
  readonly #source: DriverClient | (() => DriverClient);
  readonly #names: Names;
  readonly #clock = createSystemClock();
  #open: { readonly client: DriverClient; readonly counts: DriverCollection } | undefined;

  /** @param source the application's client, or a function that creates one for the store. */
  constructor(source: DriverClient | (() => DriverClient), names: Names) {
    this.client = typeof source === "function" ? undefined : source;
    this.#source = source;
    this.#names = names;
  }

  async get(key: string, signal?: AbortSignal): Promise<Entry<KeptUntil> | undefined> {
    const counts = await this.#connect();
    const document = await counts.findOne({ _id: key }, { signal });
    return document ? { value: document.value } : undefined;
  }

  async compareAndSet(
    key: string,
    change: Change<KeptUntil>,
    signal?: AbortSignal,
  ): Promise<Entry<KeptUntil> | false> {
    const { expected, value } = change;
    const filter = { _id: key, value: expected?.value ?? { $exists: false } };
    const { update, keptUntil } = this.#planUpdate(change);

    const counts = await this.#connect();
    try {
      const result = await counts.updateOne(filter, update, { upsert: !expected, signal });
      if (result.matchedCount + result.upsertedCount !== 1) return false;
    } catch (error) {
      if (asRecord(error).code === ERROR_CODE.duplicateKey) return false;
      throw error;
    }

    this.expiry.startIfDue();
    return { value, version: keptUntil };
  }

  async close(): Promise<void> {
    if (this.#open === undefined) return;

    const { client } = this.#open;
    this.#open = undefined;
    for (const event of HEARTBEAT_EVENTS) client.off(event, this.#recordHeartbeat);
    if (client !== this.client) await client.close().catch(() => {});
  }

  readonly #recordHeartbeat = ({ failure }: Heartbeat): void => {
    this.connectionProblem = failure?.message;
  };

  /**
   * Only a pipeline can read the server's clock. Together with the change of the TTL index, it takes the server much
   * longer than a plain $set. So a write sets the expiry only if the present one may be too early.
   */
  #planUpdate({ expected, value, ttlSeconds }: Change<KeptUntil>) {
    const neededUntil = this.#clock.now() / SECOND_US + ttlSeconds;
    if (expected?.version !== undefined && expected.version >= neededUntil) {
      return { update: { $set: { value } }, keptUntil: expected.version };
    }

    const expiresAt = { $add: ["$$NOW", 1_000 * (ttlSeconds + EXTRA_SECONDS)] };
    const update = [{ $set: { value: { $literal: value }, expiresAt } }];
    return { update, keptUntil: neededUntil + EXTRA_SECONDS };
  }

  async #connect(): Promise<DriverCollection> {
    if (this.#open === undefined) {
      const client = typeof this.#source === "function" ? this.#source() : this.#source;
      const { database, collection } = this.#names;
      this.#open = { client, counts: client.db(database).collection(collection, READ_LATEST) };
      for (const event of HEARTBEAT_EVENTS) client.on(event, this.#recordHeartbeat);
    }

    // The driver connects by itself, but never tries again if that fails. While it is connected, this does nothing.
    const { client, counts } = this.#open;
    await client.connect();
    return counts;
  }

  async #ensureIndex(signal: AbortSignal): Promise<number> {
    const counts = await this.#connect();
    try {
      // Creating an index needs a permission even if it exists.
      const indexes = await counts.indexes({ signal });
      const hasIndex = indexes.some(
        ({ key, expireAfterSeconds }) => "expiresAt" in key && expireAfterSeconds !== undefined,
      );
      if (!hasIndex) await counts.createIndex({ expiresAt: 1 }, { expireAfterSeconds: 0 });
      return INDEX_CHECK_SECONDS;
    } catch (error) {
      if (asRecord(error).code !== ERROR_CODE.unauthorized) throw error;

      const counts = `db.getCollection("${this.#names.collection}")`;
      const command = `${counts}.createIndex({ expiresAt: 1 }, { expireAfterSeconds: 0 })`;
      throw new ExpiryProblem(
        `give the user the role readWrite, or run ${command} (${messageOf(error)})`,
      );
    }
  }
}
