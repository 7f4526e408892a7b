// Pauses and crashes of a PostgreSQL. None of them may lose a count that was committed.

import { startPostgres } from "tidegate-test-support/postgres-server";
import type { SeededRandom } from "tidegate-test-support/seeded-random";
import { pass } from "../faults/run-fault.ts";
import type { SoakEvent } from "./audit.ts";
import { type Gauges, MIB } from "./growth.ts";

/** The connections of the nodes, without the one that asks. */
const CLIENTS =
  "pg_stat_activity WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()";

export async function startFailingPostgres(random: SeededRandom) {
  const server = await startPostgres();
  const events: Record<string, SoakEvent> = {
    async pause() {
      server.signal("SIGSTOP");
      await pass(random.between(300, 3_000));
      server.signal("SIGCONT");
      return undefined;
    },
    async crash() {
      await server.crash();
      await pass(random.below(2_000));
      await server.start();
      return undefined;
    },
    async disconnect() {
      await server.query(`SELECT pg_terminate_backend(pid) FROM ${CLIENTS}`);
      return undefined;
    },
  };
  return {
    url: server.url,
    events,
    /** Not the size on disk: each crash resets the statistics that would start a vacuum. */
    async readGauges(): Promise<Gauges> {
      const [row] = await server.query(
        `SELECT sum(pg_column_size(counts)) AS bytes, (SELECT count(*) FROM ${CLIENTS}) FROM tidegate.counts`,
      );
      return { "rows, MiB": Number(row!.bytes) / MIB, connections: Number(row!.count) };
    },
    stop: server.stop,
  };
}
