// The samples of the table of postgresStore(), on a real PostgreSQL.

import { createPool, startPostgres } from "tidegate-test-support/postgres-server";
import { describe, test } from "vitest";
import { listSamples, readSample, recordSample } from "../../behaviour/compatibility/samples.ts";
import { openPostgres, runOn } from "../../behaviour/compatibility/sql-formats.ts";
import { expectStory } from "../../behaviour/compatibility/story.ts";

const NAME = "postgres-table";
const INSERT_ROW = "INSERT INTO tidegate.counts (name, state, expires) VALUES ($1, $2, $3)";

describe(NAME, { tags: "release" }, () => {
  test("a sample of this version can be recorded and read", (context) =>
    recordSample(context, NAME));

  for (const { version } of listSamples().filter(({ name }) => name === NAME)) {
    test(`the sample of ${version} is read`, async (context) => {
      const { schema, rows } = readSample(NAME, version);
      const server = await startPostgres();
      context.onTestFinished(() => server.stop());

      const pool = createPool(server.url);
      await pool.query(schema);
      for (const { name, state, expires } of rows)
        await pool.query(INSERT_ROW, [name, state, expires]);
      await pool.end();

      await runOn(openPostgres(server.url), expectStory);
    });
  }
});
