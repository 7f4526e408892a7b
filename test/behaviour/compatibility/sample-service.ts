// Starts a service on the rows of a recorded database, with the policies and the time of story.ts. When the service has
// stopped, its database can be dumped in the same form.

import { join } from "node:path";
import { crc32 } from "node:zlib";
import { manualClock } from "tidegate";
import { createClient } from "tidegate-client";
import type { Scope } from "tidegate-test-support/suite-scope";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { createClock } from "../../../packages/control/test/history/support.ts";
import { createConfiguration } from "../../../packages/server/src/configuration.ts";
import { Database } from "../../../packages/server/src/node/database/database.ts";
import type { History } from "../../../packages/server/src/node/history-resources.ts";
import { adminOf, startNode } from "../../../packages/server/test/frontends/admin/support.ts";
import { query } from "../../../packages/server/test/node/counts/support.ts";
import { ACCESS, TOKEN } from "../combinations/service-world.ts";
import { POLICIES, runningClock, START } from "./story.ts";

/** The rows of the database, by "table/key". */
export type DatabaseRows = Record<string, string>;

export interface StartedNode extends Awaited<ReturnType<typeof startNode>> {
  readonly directory: string;
  readonly url: string;
  readonly client: ReturnType<typeof createClient>;
  history(): Promise<History>;
  /** Stops the service, and returns the rows of its database, or of a copy whose name has this suffix. */
  stopAndDump(options?: { fileSuffix?: string }): Promise<DatabaseRows>;
}

/** Anybody may make the calls of the story. The admin API needs TOKEN. */
export const SAMPLE_ACCESS = {
  ...ACCESS,
  anonymous: { permissions: ["check", "hold", "choose", "reset", "block"] },
};

const SELECT_ALL_ROWS = `SELECT 'meta/' || name AS path, value FROM meta WHERE name NOT IN ('owner', 'move')
  UNION ALL SELECT 'counts/' || id, page FROM counts UNION ALL SELECT 'changes/' || id, page FROM changes
  UNION ALL SELECT 'history/' || name, step FROM history`;

/** A service with port 0 keeps its database in this folder of its directory. */
const NODE_FOLDER = "port-0";

/** Starts a service on a database that has the given rows, and connects a client. */
export async function startWith(
  context: Scope,
  rows: DatabaseRows = {},
  settings = {},
): Promise<StartedNode> {
  const directory = temporaryFolder("admin");
  await writeDatabase(directory, rows);

  // A node that reads rows must not start before the time at which they were written.
  const laterMs = Object.keys(rows).length > 0 ? 60_000 : 0;
  return startIn(context, directory, { settings, laterMs });
}

async function writeDatabase(directory: string, rows: DatabaseRows): Promise<void> {
  const database = await new Database().open(join(directory, NODE_FOLDER), "");
  for (const [path, text] of Object.entries(rows)) {
    const [table, key] = path.split("/") as [string, string];
    // Only the table of counts has a column for a checksum.
    const checksum = table === "counts" ? `${crc32(text)},` : "";
    await database.write([`INSERT INTO ${table} VALUES (?, ${checksum} ?)`, key, text]);
  }
  await database.close();
}

/** Starts a service on a data directory, and connects a client. With gossip, its clock starts `laterMs` after START. */
export async function startIn(
  context: Scope,
  directory: string,
  { settings = {}, laterMs = 0 } = {},
): Promise<StartedNode> {
  const configuration = await createConfiguration({
    ports: { http: 0, grpc: 0, admin: 0 },
    data: { directory },
    access: SAMPLE_ACCESS,
    policies: POLICIES,
    ...settings,
  });

  const clock = configuration.peers ? runningClock(laterMs) : manualClock(new Date(START));
  const { timers } = createClock(START);
  const started = await startNode(context, configuration, { clock, timers });
  const node = { ...started, ...adminOf(started.service.addresses.admin.port, TOKEN) };

  const url = `http://127.0.0.1:${node.service.addresses.http.port}`;
  const client = createClient({ url, timeout: "1m" });
  context.onTestFinished(() => client.close());
  const history = () => node.call<History>("GET", "/history");
  async function stopAndDump({ fileSuffix = "" } = {}): Promise<DatabaseRows> {
    await node.service.drain();
    const path = join(directory, NODE_FOLDER, `tidegate.db${fileSuffix}`);
    return Object.fromEntries(query(path, SELECT_ALL_ROWS).map(Object.values));
  }
  return { ...node, directory, url, client, history, stopAndDump };
}
