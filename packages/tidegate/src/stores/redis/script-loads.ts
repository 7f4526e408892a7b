// Decides whether a call that Redis has rejected with NOSCRIPT is repeated with the script's long text, or with its
// hash. After a restart, Redis rejects all calls in flight, but only one of them needs to carry the text.
//
// The loads are numbered. For example, calls A and B leave after load 3, and both are rejected. A is repeated with the
// text, which is load 4. B sees that its server has had a load since 3, and tries the hash again. That also works
// behind a proxy: all its servers have the name "", and each round trip loads the script into one more of them.

/** Bounds the memory, because the addresses of a Cluster's nodes can keep changing. */
const MAX_SERVERS = 1_000;

export class ScriptLoads {
  /** The number of the latest load into any server; 0 before the first. */
  latest = 0;
  readonly #latestByServer = new Map<string, number>();

  hasLoadSince(server: string, load: number): boolean {
    return (this.#latestByServer.get(server) ?? 0) > load;
  }

  /** Records that the text is being sent to a server. */
  add(server: string): void {
    if (this.#latestByServer.size >= MAX_SERVERS) this.#latestByServer.clear();
    this.latest += 1;
    this.#latestByServer.set(server, this.latest);
  }
}
