// The database of SQLite in which a node keeps its counts, its changes and its history. See
// docs/design/saved-counts.md.

import { existsSync } from "node:fs";
import type { Worker } from "node:worker_threads";
import { TidegateError } from "tidegate";
import { messageOf } from "tidegate/internal/platform";
import type { Logger } from "tidegate-control/base";
import { startWorker } from "../../base/start-worker.ts";
import type { Owner } from "./database-files.ts";
import type { Calls, Statement } from "./database-worker.ts";

export type { Owner, Statement };

const WORKER = new URL("./database-worker.ts", import.meta.url);

export const setMeta = (name: string, value: unknown): Statement => [
  "REPLACE INTO meta VALUES (?, ?)",
  name,
  JSON.stringify(value),
];

/** Returns the remedy for a failed write. */
export function remedyFor(cause: unknown): string {
  return messageOf(cause) === "database is locked"
    ? "close the other program that has it open"
    : "set data.directory to a writable directory with free space";
}

export class Database {
  path = "";
  /** Rises when the file was deleted, replaced or damaged. The database is then empty: write everything again. */
  generation = 0;
  /** Why its data was incomplete at the start; undefined if there is no sign of that. */
  loss: string | undefined;
  /** The databases of replicas in the same folder. */
  others: readonly string[] = [];
  /** Whether it was opened by its path, and another process has it. Only read it then. */
  isInUse = false;
  /** Whether it was created beside others, for a service that may yet fail to start. */
  #isSpare = false;
  #owner: Owner = {};
  /** Each durable write repeats the owner, so that a new generation gets it too. */
  #ownerRow: Statement[] = [];
  #ended: Error | undefined;
  readonly #worker: Worker;
  readonly #logger: Logger | undefined;
  /** The thread answers in order. */
  readonly #calls: PromiseWithResolvers<unknown>[] = [];

  constructor(logger?: Logger) {
    this.#logger = logger;
    this.#worker = startWorker(WORKER, { execArgv: ["--disable-warning=ExperimentalWarning"] });
    this.#worker.on("message", ({ result, error, generation, path = this.path }) => {
      if (generation !== this.generation)
        logger?.warn(
          { file: path },
          "the database was deleted, replaced or damaged, so its history is lost; saving the counts and changes " +
            "from memory to a new one. To restore a backup, stop the service first",
        );
      this.generation = generation;
      this.path = path;
      const call = this.#calls.shift()!;
      if (this.#calls.length === 0) this.#worker.unref();
      if (error === undefined) call.resolve(result);
      else call.reject(new Error(error));
    });
    this.#worker.on("error", (error) => {
      this.#ended = error;
    });
    // Answers may still arrive after an error, but not after the exit.
    this.#worker.on("exit", () => {
      for (const call of this.#calls.splice(0)) call.reject(this.#ended);
    });
  }

  /**
   * Waits until no other service is starting in the folder, and holds up others until setOwner(). Otherwise a second
   * one, which has no counts to load, would take the port from the first.
   */
  takeTurn(folder: string): Promise<void> {
    return this.#call("takeTurn", folder);
  }

  /**
   * Locks a database in a folder. A folder that cannot be written is no error: each write then fails.
   * @param name tells apart the services that share the folder. Without it, `place` is the path of a database.
   * @param isAlone whether neither Redis nor a peer has its counts and changes, so that a second database is no use.
   * @throws TidegateError INVALID_OPTION if it cannot be read: without it, a node would lift blocks and overrides.
   */
  async open(place: string, name?: string, isAlone = false): Promise<this> {
    this.path = place;
    const opened = await this.#call("open", place, name, isAlone).catch(async (cause) => {
      await this.close();
      throw this.unreadable(cause);
    });
    if (opened === undefined) {
      await this.close();
      const message =
        `another service is running with the counts in ${place}. Stop it before you start this one, or give this ` +
        "one another data.directory. To run both on the same counts, use Redis or gossip";
      throw new TidegateError("INVALID_OPTION", message, { field: "data.directory" });
    }
    const { others, isInUse, isNew, loss } = opened;
    this.others = others;
    this.loss = loss;
    this.isInUse = isInUse;
    this.#owner = { name: name ?? "" };
    this.#isSpare = isNew && others.length > 0;
    if (this.#isSpare)
      this.#logger?.warn(
        { file: this.path },
        "starting without saved counts and history: they are in use by another service",
      );
    return this;
  }

  unreadable(cause: unknown): TidegateError {
    const remedy = /^EACCES/.test(messageOf(cause))
      ? "Give the folder and its files to the user of the service"
      : "Restore it, or remove it to start without its data";
    const message = `${this.path} cannot be read: ${messageOf(cause)}. ${remedy}`;
    return new TidegateError("INVALID_OPTION", message, { field: "data.directory", cause });
  }

  /** Records that the service has started, or is stopping. A service that cannot start must not leave its name. */
  async setOwner(state: Owner): Promise<void> {
    this.#isSpare = false;
    this.#owner = { ...this.#owner, ...state };
    this.#ownerRow = [setMeta("owner", this.#owner)];
    // Each user of the database reports its own failures.
    await this.writeDurably().catch(() => undefined);
    await this.#call("takeTurn").catch(() => undefined);
  }

  read<Row>(...statement: Statement): Promise<Row[]> {
    return this.#call("read", statement) as Promise<Row[]>;
  }

  async readMeta<Value>(name: string): Promise<Value | undefined> {
    const [row] = await this.read<{ value: string }>("SELECT value FROM meta WHERE name = ?", name);
    return row && JSON.parse(row.value);
  }

  /** Reads one of `others`. Returns no rows if that fails. */
  peek<Row>(path: string, sql: string): Promise<Row[]> {
    return this.#call("peek", path, sql) as Promise<Row[]>;
  }

  /** Runs a transaction that outlasts a kill. Without statements, it only updates `generation`. */
  write(...statements: Statement[]): Promise<void> {
    return this.#call("write", statements, false);
  }

  /** Runs a transaction that also outlasts a loss of power. */
  writeDurably(...statements: Statement[]): Promise<void> {
    return this.#call("write", [...statements, ...this.#ownerRow], true);
  }

  /** Removes the saved counts from the disk, and reports the files that may still have their keys. Never rejects. */
  async eraseCounts(): Promise<void> {
    if (!existsSync(this.path)) return;
    const files = [".backup", ".damaged", ".replaced"]
      .map((ending) => this.path + ending)
      .filter(existsSync);
    for (const other of this.others)
      if ((await this.peek(other, "SELECT 1 FROM counts LIMIT 1")).length > 0) files.push(other);
    const reason = await this.#call("eraseCounts").catch(messageOf);
    if (reason) files.push(this.path);
    if (files.length > 0)
      this.#logger?.warn(
        { files, reason },
        "data.counts is false, but these files may still contain keys that were saved earlier",
      );
  }

  /** Makes a backup beside the database, and returns its path. */
  copy(ending: string): Promise<string> {
    return this.#call("copy", ending);
  }

  async close(): Promise<void> {
    const closed = this.#call("close", this.#isSpare);
    this.#ended ??= new Error("the database is closed");
    await closed.catch(() => undefined);
    await this.#worker.terminate();
  }

  #call<Name extends keyof Calls>(name: Name, ...args: Parameters<Calls[Name]>) {
    if (this.#ended) return Promise.reject(this.#ended);
    const call = Promise.withResolvers();
    this.#calls.push(call);
    this.#worker.ref();
    this.#worker.postMessage([name, ...args]);
    return call.promise as Promise<ReturnType<Calls[Name]>>;
  }
}
