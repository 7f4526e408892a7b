// Starts the database's thread, and turns its messages into promises.

import type { Worker } from "node:worker_threads";
import { startWorker } from "../../base/start-worker.ts";
import type { Calls, Reply } from "./database-worker.ts";

const WORKER = new URL("./database-worker.ts", import.meta.url);

export class DatabaseThread {
  readonly #worker: Worker;
  /** Oldest first, since the thread replies in order. The thread keeps the process alive only while there are some. */
  readonly #pending: PromiseWithResolvers<unknown>[] = [];
  /** Once this is set, new calls reject with it. */
  #endReason: unknown;

  /** @param onReply receives each reply before its call settles. */
  constructor(onReply: (reply: Reply) => void) {
    this.#worker = startWorker(WORKER);
    this.#worker.on("message", (reply: Reply) => {
      onReply(reply);
      this.#settleOldest(reply);
    });

    // Replies may still arrive after an error, but not after the exit.
    this.#worker.on("error", (error) => {
      this.#endReason = error;
    });
    this.#worker.on("exit", () => {
      for (const call of this.#pending.splice(0)) call.reject(this.#endReason);
    });
  }

  call<Name extends keyof Calls>(name: Name, ...args: Parameters<Calls[Name]>) {
    if (this.#endReason) return Promise.reject(this.#endReason);

    const call = Promise.withResolvers();
    this.#pending.push(call);
    this.#worker.ref();
    this.#worker.postMessage([name, ...args]);
    return call.promise as Promise<ReturnType<Calls[Name]>>;
  }

  /** Closes the database, and ends the thread. Never rejects. */
  async close(options: { deletesFile: boolean }): Promise<void> {
    const closed = this.call("close", options);
    this.#endReason ??= new Error("the database is closed");
    await closed.catch(() => undefined);
    await this.#worker.terminate();
  }

  #settleOldest({ result, error }: Reply): void {
    const call = this.#pending.shift();
    if (this.#pending.length === 0) this.#worker.unref();

    if (error === undefined) call?.resolve(result);
    else call?.reject(new Error(error));
  }
}
