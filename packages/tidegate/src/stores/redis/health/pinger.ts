// Pings Redis, or one of its shards. A ping is a real check (see probe.ts), so it cannot be addressed to a server: it
// goes wherever its key lives. The pinger therefore remembers one sample key for each server.
//
// In a Cluster, a server is named by its address. A proxy hides its servers. There, each of many hash tags counts as a
// server, and together they reach all real ones.

import type { Policy } from "../../../policy/policy.ts";
import type { ScriptCalls } from "../script-calls.ts";
import { spreadTags } from "../shards.ts";
import { Probe } from "./probe.ts";

/** Bounds the memory, because the addresses of a Cluster's nodes can keep changing. */
const MAX_SAMPLES = 10_000;
/** Number of keys that are tried in order to find one on each node of a Cluster. */
const SAMPLE_TRIES = 1_000;
/** Hash tags for the ping of a whole Cluster: one in each quarter of the slots. */
const CLUSTER_PING_TAGS = ["ping0", "ping1", "ping2", "ping3"];

interface PingerOptions {
  readonly calls: ScriptCalls;
  /** The hash of the script. */
  readonly sha: string;
  /** Prefix of all Redis keys. */
  readonly prefix: string;
  readonly isCluster: boolean;
}

export class Pinger {
  readonly #options: PingerOptions;
  readonly #probe = new Probe();
  /** A Redis key on each server, by the name of that server. */
  readonly #sampleKeyByServer = new Map<string, string>();

  constructor(options: PingerOptions) {
    this.#options = options;
  }

  get knowsServers(): boolean {
    return this.#sampleKeyByServer.size > 0;
  }

  /** Makes later pings test the Redis commands that this policy needs. */
  use(policy: Policy): void {
    this.#probe.use(policy);
  }

  /** Returns the address of the Cluster node that has a Redis key. From then on, that node can be pinged. */
  registerServerOf(redisKey: string): string {
    const server = this.#options.calls.serverOf(redisKey);
    if (this.#sampleKeyByServer.has(server)) return server;

    if (this.#sampleKeyByServer.size >= MAX_SAMPLES) this.#sampleKeyByServer.clear();
    this.#sampleKeyByServer.set(server, redisKey);
    return server;
  }

  /** Pings a registered server; otherwise any server. */
  async ping(server?: string): Promise<void> {
    const sample = server === undefined ? undefined : this.#sampleKeyByServer.get(server);
    if (sample !== undefined) return this.#sendProbe(`${sample}:ping`);
    if (this.#options.isCluster) return this.#pingAnyNode();
    return this.#sendProbe(this.#keyWithTag("ping"));
  }

  /** Pings every node of a Cluster, or every shard behind a proxy. */
  pingAll(): Promise<PromiseSettledResult<void>[]> {
    this.#sampleAllServers();

    // The first ping may only find out that the old connection is dead.
    const pingWithRetry = (server: string) => this.ping(server).catch(() => this.ping(server));
    return Promise.allSettled([...this.#sampleKeyByServer.keys()].map(pingWithRetry));
  }

  #sampleAllServers(): void {
    if (this.#options.isCluster) {
      for (let tag = 0; tag < SAMPLE_TRIES; tag += 1) {
        this.registerServerOf(this.#keyWithTag(String(tag)));
      }
    } else {
      for (const tag of spreadTags()) {
        this.#sampleKeyByServer.set(tag, this.#keyWithTag(tag));
      }
    }
  }

  /** One answer shows that a Cluster is reachable. The pings go to slots, because the nodes may not be known yet. */
  async #pingAnyNode(): Promise<void> {
    try {
      await Promise.any(CLUSTER_PING_TAGS.map((tag) => this.#sendProbe(this.#keyWithTag(tag))));
    } catch (error) {
      throw (error as AggregateError).errors[0];
    }
  }

  /** @param redisKey has a hash tag in braces, so that all keys of the probe are in its slot. */
  async #sendProbe(redisKey: string): Promise<void> {
    const { calls, sha } = this.#options;
    await calls.sendAlone("ping", this.#probe.write(sha, redisKey));
  }

  #keyWithTag(tag: string): string {
    return `${this.#options.prefix}:{${tag}}`;
  }
}
