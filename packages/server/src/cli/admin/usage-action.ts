// The admin command that writes the usage of many keys. It prints nothing until it has read them all, so that nobody
// bills from half a file.

import { writeCsvLine } from "../../base/csv.ts";
import { formatNumber, printable } from "../../base/words.ts";
import type { KeyList, UsageReport, UsageRow } from "../../node/reports/usage-resources.ts";
import { requireRoomForUsage } from "../command-room.ts";
import { withProgress } from "../progress.ts";
import { type AdminClient, policyPath } from "./admin-client.ts";
import { readKeyFile } from "./key-file.ts";

const COLUMNS = [
  "key",
  "plan",
  "name",
  "unit",
  "used",
  "limit",
  "granted",
  "periodStart",
  "periodEnd",
] as const;

/** The service accepts 1,000 keys and 1 MiB in a request. In JSON, a character takes up to six bytes. */
const MAX_BATCH_KEYS = 1_000;
const MAX_BATCH_LENGTH = 150_000;

const NO_TOTALS =
  "warning: no key has a total in the previous period. If keepPrevious was set after that period had ended, its " +
  "totals are lost, and these zeros are wrong\n";

export async function usage(client: AdminClient, policy: string): Promise<string> {
  const { keys: file, previous, json } = client.options;
  const keys =
    file === undefined
      ? await listKeysWithOverrides(client, policy)
      : await readKeyFile(file, client.context);

  // Rows take several times the memory of their text, so each batch is written at once.
  const parts: string[] = [];
  const unknownTotals: string[] = [];
  let hasUsage = false;
  await withProgress(client.context.stderr, async (reportProgress) => {
    let done = 0;
    let length = 0;
    for (const batch of splitIntoBatches(keys)) {
      const path = `${policyPath(policy)}/usage`;
      const report = await client.read<UsageReport>(path, { keys: batch, previous });
      const part = json ? writeJsonRows(report.rows) : report.rows.map(writeRow).join("");
      parts.push(part);
      unknownTotals.push(...report.rows.flatMap(({ unknown }) => unknown ?? []));
      hasUsage ||= report.rows.some(({ used }) => Boolean(used));
      done += batch.length;
      length += part.length;
      requireRoomForUsage(keys.length, (length / done) * keys.length);
      reportProgress(`reading ${formatNumber(keys.length)} keys`, done / keys.length);
    }
  });

  if (unknownTotals.length > 0) {
    // The list lets the user export the other keys. If those have no totals either, one example is enough.
    const listed = hasUsage ? unknownTotals : unknownTotals.slice(0, 1);
    client.context.stderr.write(listed.map((reason) => `${printable(reason)}\n`).join(""));
    const share = `${formatNumber(unknownTotals.length)} of ${formatNumber(keys.length)} keys`;
    const remedy = hasUsage ? "; to export the others, pass them with --keys" : "";
    throw new Error(`the previous period is unknown for ${share}${remedy}`);
  }

  // If a deployment has set keepPrevious, a total that was not kept may leave no trace.
  if (previous && !hasUsage) client.context.stderr.write(NO_TOTALS);

  if (json) return `{"policy":${printable(JSON.stringify(policy))},"rows":[${parts.join()}]}\n`;
  return writeCsvLine(COLUMNS) + parts.join("");
}

/** Returns the items of a list, without its brackets. Each key has at least one row. */
function writeJsonRows(rows: readonly UsageRow[]): string {
  return printable(JSON.stringify(rows).slice(1, -1));
}

async function listKeysWithOverrides(client: AdminClient, policy: string): Promise<string[]> {
  const { keys, patterns } = await client.get<KeyList>(`${policyPath(policy)}/keys`);
  if (keys.length === 0) {
    throw new Error(
      `no single key of ${policy} has a plan or an override; pass the keys with --keys FILE, or --keys - for a pipe`,
    );
  }

  if (patterns > 0) {
    client.context.stderr.write(
      `warning: the keys that only match a pattern or an IP range (${formatNumber(patterns)} in ${policy}) are ` +
        "left out; pass them with --keys\n",
    );
  }
  return keys.toSorted();
}

function* splitIntoBatches(keys: readonly string[]): Generator<string[]> {
  let batch: string[] = [];
  let length = 0;
  for (const key of keys) {
    const isFull = batch.length === MAX_BATCH_KEYS || length + key.length > MAX_BATCH_LENGTH;
    if (isFull && batch.length > 0) {
      yield batch;
      batch = [];
      length = 0;
    }
    batch.push(key);
    length += key.length;
  }
  yield batch;
}

function writeRow(row: UsageRow): string {
  const cells = row.unlimited ? { ...row, limit: "unlimited" } : row;
  return writeCsvLine(COLUMNS.map((column) => cells[column]));
}
