// Sends the commits of a store, and makes sure that only one is running on the server.
//
// No timeout ends a commit that waits for a standby or a disk, and neither does closing its connection. Each further
// transaction would leave one more behind, until the server has no connection left. So after a commit without an
// answer, we terminate its session, and begin no transaction until it has gone.

import { createSystemId } from "../../runtime/system.ts";
import type { PostgresSession, Statement } from "./postgres-session.ts";
import { terminateSessions } from "./postgres-statements.ts";

export class PostgresCommits {
  /** A comment in each COMMIT, by which this store finds its own session in pg_stat_activity. */
  readonly #tag = `/* tidegate ${createSystemId()} */`;
  #isUnconfirmed = false;

  /** Whether the last commit has not succeeded, so that the server may still be working on it. */
  get isUnconfirmed(): boolean {
    return this.#isUnconfirmed;
  }

  /** Runs the last statements of a transaction, and commits it. */
  async commit(session: PostgresSession, statements: readonly Statement[]): Promise<void> {
    this.#isUnconfirmed = true;
    await session.commit(statements, this.#tag);
    this.#isUnconfirmed = false;
  }

  /** Records that the server has rolled the transaction back, so that no commit can be running. */
  confirmRollback(): void {
    this.#isUnconfirmed = false;
  }

  /** @throws Error if the unconfirmed commit was still running. It may have ended by the next call. */
  async endUnconfirmed(session: PostgresSession): Promise<void> {
    const [rows] = await session.run(terminateSessions(this.#tag));
    const stillRunning = Number(rows![0]![0]);
    if (stillRunning > 0) {
      throw new Error(
        "the last commit has not finished; check the disk and the synchronous standbys of the database",
      );
    }
    this.#isUnconfirmed = false;
  }
}
