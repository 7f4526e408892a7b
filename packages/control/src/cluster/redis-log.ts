// The copy of the log of changes in Redis. lua/modules/log-head.lua describes its keys. Even reads use a script, so
// that a proxy sends them to the same server as the writes.

import type { AdminKeyspace } from "./admin-keyspace.ts";
import { DIGEST_RANGE, type LogPage, type LogWrite, PAGE_BYTES } from "./cluster.ts";
import { DISCARD_LOG, READ_LOG, WRITE_LOG } from "./lua/scripts.ts";

/** The third key is the flag by which a dashboard asks for reports. Reading it with the log saves a call. */
const KEY_NAMES = ["head", "log", "watched"];

/** How a node uses its Redis. DeploymentGuard needs this to recognise the server. */
export interface RedisUsage {
  /** The URL of Redis without credentials, if the node may save its changes in a file. */
  readonly store?: string;
  /** Whether the node is a dashboard. */
  readonly onlyWatches?: boolean | undefined;
}

type ReadReply = [
  state: [
    digest: string,
    secret: string,
    compactedAt: string,
    lastAt: string,
    createdMs: string,
    runId: string,
    uptimeSeconds: string,
  ],
  time: [seconds: string, microseconds: string],
  lastPosition: number,
  entries: string[],
  continueAfter: string,
  isWatched: number,
];

export class RedisLog {
  readonly #keyspace: AdminKeyspace;
  readonly #usage: RedisUsage;
  /** The secret that Redis had at the last contact. A write fails if it differs: that may be another server. */
  #secret = "";

  constructor(keyspace: AdminKeyspace, usage: RedisUsage) {
    this.#keyspace = keyspace;
    this.#usage = usage;
  }

  /** See LogReplica.read(). Also returns whether a dashboard is asking for reports. */
  async read(knownDigest: number, after: number): Promise<{ page: LogPage; isWatched: boolean }> {
    const args = [knownDigest, after, PAGE_BYTES];
    const reply = await this.#keyspace.runScript<ReadReply>(READ_LOG, KEY_NAMES, args);
    const [state, [seconds, microseconds], lastPosition, entries, continueAfter, isWatched] = reply;
    const [digest, secret, compactedAt, lastAt, createdMs, runId = "", uptimeSeconds] = state;
    this.#secret = secret;

    const { store = "", onlyWatches } = this.#usage;
    const isLast = continueAfter === "";
    const page = {
      digest: Number(digest),
      secret,
      compactedAt,
      lastAt,
      entries,
      position: Number(isLast ? lastPosition : continueAfter),
      isLast,
      wallMs: 1_000 * Number(seconds) + Number(microseconds) / 1_000,
      redis: {
        address: `${store} ${this.#keyspace.prefix}`,
        createdMs: Number(createdMs),
        runId,
        uptimeMs: 1_000 * Number(uptimeSeconds),
        onlyWatches,
      },
    };
    return { page, isWatched: Number(isWatched) === 1 };
  }

  /** See LogReplica.write(). */
  async write({ head, added, removed }: LogWrite): Promise<boolean> {
    const { digest = "", secret = "", compactedAt = "", lastAt = "" } = head ?? {};
    const reply = await this.#keyspace.runScript(WRITE_LOG, KEY_NAMES, [
      digest,
      secret,
      compactedAt,
      lastAt,
      this.#secret,
      DIGEST_RANGE,
      // One argument for each list, because ElastiCache Serverless accepts fewer than 4,000 in a call.
      JSON.stringify(added),
      JSON.stringify(removed),
    ]);

    const isStored = Number(reply) === 1;
    if (isStored && head !== undefined) this.#secret = secret;
    return isStored;
  }

  /** See LogReplica.discard(). */
  async discard(digest: number): Promise<void> {
    await this.#keyspace.runScript(DISCARD_LOG, KEY_NAMES, [digest]);
  }
}
