// Counts, for each wait queue, the running jobs that hold permits of a concurrency limit. If this limiter holds all
// permits of a key, each release wakes the next job, which therefore rarely needs to poll the store.

export class PermitHolders {
  readonly #countByQueue = new Map<string, number>();

  count(queueName: string): number {
    return this.#countByQueue.get(queueName) ?? 0;
  }

  /** Adds a job that has come from these queues. */
  add(queueNames: readonly string[]): void {
    for (const name of queueNames) this.#countByQueue.set(name, this.count(name) + 1);
  }

  remove(queueNames: readonly string[]): void {
    for (const name of queueNames) {
      const count = this.count(name) - 1;
      if (count > 0) {
        this.#countByQueue.set(name, count);
      } else {
        this.#countByQueue.delete(name);
      }
    }
  }
}
