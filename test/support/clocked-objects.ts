// A Worker whose Durable Objects decide at the time that each request names, for tests on a manual clock. The path is
// the name of the object. Like the store that they are compared with, they delete no expired rows.

import {
  answerCalls,
  type ObjectStorage,
} from "../../packages/tidegate/src/stores/cloudflare/counts-object.ts";
import {
  SQLITE_TABLE,
  SWEEP_ROWS,
} from "../../packages/tidegate/src/stores/rows/sqlite-statements.ts";

export class TidegateCounts {
  readonly #storage: ObjectStorage;

  constructor({ storage }: { storage: ObjectStorage }) {
    const { sql } = storage;
    sql.exec(SQLITE_TABLE);
    this.#storage = {
      sql: {
        exec: (query, ...values) =>
          query === SWEEP_ROWS ? sql.exec("SELECT 1") : sql.exec(query, ...values),
      },
      transactionSync: (work) => storage.transactionSync(work),
    };
  }

  async fetch(request: Request): Promise<Response> {
    const now = Number(request.headers.get("now"));
    return new Response(answerCalls(this.#storage, await request.text(), now));
  }
}

// biome-ignore lint/style/noDefaultExport: a Worker needs one
export default {
  fetch(request: Request, env: { COUNTS: { getByName(name: string): TidegateCounts } }) {
    if (request.method === "GET") return new Response();
    return env.COUNTS.getByName(new URL(request.url).pathname).fetch(request);
  },
};
