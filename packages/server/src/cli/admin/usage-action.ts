// The admin command that writes the usage of many keys. It prints nothing until it has read them all, so that nobody
// bills from half a file.

import { setTimeout } from "node:timers/promises";
import { writeCsvLine } from "../../base/csv.ts";
import { formatNumber, printable } from "../../base/words.ts";
import type { KeyList, UsageReport, UsageRow } from "../../node/reports/usage-resources.ts";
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
const CLOSED_COLUMNS = [...COLUMNS, "closedBy", "unknown"] as const;

/** The service accepts 1,000 keys and 1 MiB in a request. In JSON, a character takes up to six bytes. */
const MAX_BATCH_KEYS = 1_000;
const MAX_BATCH_LENGTH = 150_000;

/** To list the keys, the service scans its whole store. */
const LIST_TIMEOUT_MS = 600_000;

/** Writes the rows itself, because all of them together may not fit into a string. */
export async function usage(client: AdminClient, policy: string): Promise<string> {
  const { keys: file, from, to, previous, json } = client.options;
  const { stdout, stderr } = client.context;
  const columns = previous || from !== undefined ? CLOSED_COLUMNS : COLUMNS;
  const writeRows = json
    ? writeJsonRows
    : (rows: readonly UsageRow[]) => writeCsvRows(rows, columns);
  const readBatch = (keys: string[]) =>
    client.read<UsageReport>(`${policyPath(policy)}/usage`, { keys, from, to, previous });

  // This rejects a wrong range before a long search for keys.
  let first = await readBatch([]);
  while (first.finalInMs) {
    stderr.write(`waiting ${Math.ceil(first.finalInMs / 1_000)} s, until the range is final\n`);
    await setTimeout(first.finalInMs);
    first = await readBatch([]);
  }
  const { omitted = [] } = first;
  const range = { from: first.from, to: first.to };
  const keys =
    file === undefined ? await listKeys(client, policy) : await readKeyFile(file, client.context);

  // Buffers lie outside the heap, so its size does not limit the output.
  const parts: Buffer[] = [];
  const losses = new Map(first.losses?.map((loss) => [loss.detail, loss]));
  await withProgress(stderr, async (reportProgress) => {
    let done = 0;
    for (const batch of splitIntoBatches(keys)) {
      const report = await readBatch(batch);
      if (report.to !== range.to) throw new Error("a period has ended meanwhile; export it again");

      for (const loss of report.losses ?? []) losses.set(loss.detail, loss);
      if (report.rows.length > 0) parts.push(Buffer.from(writeRows(report.rows)));
      done += batch.length;
      reportProgress(`reading ${formatNumber(keys.length)} keys`, done / keys.length);
    }
  });

  if (omitted.length > 0) {
    stderr.write(
      `warning: ${omitted.join(", ")} is left out, because its periods are not kept for so long\n`,
    );
  }

  for (const detail of losses.keys()) stderr.write(`possible loss: ${printable(detail)}\n`);

  const ofRange = range.to === undefined ? {} : { ...range, losses: [...losses.values()] };
  const head = printable(JSON.stringify({ policy, ...ofRange })).slice(0, -1);
  stdout.write(json ? `${head},"rows":[` : writeCsvLine(columns));
  for (const [index, part] of parts.entries()) {
    stdout.write((json && index > 0 ? "," : "") + part.toString());
  }
  return json ? "]}\n" : "";
}

async function listKeys(client: AdminClient, policy: string): Promise<string[]> {
  const { keys } = await client.get<KeyList>(`${policyPath(policy)}/keys`, LIST_TIMEOUT_MS);
  return keys.toSorted();
}

/** Returns the items of a list, without its brackets. */
function writeJsonRows(rows: readonly UsageRow[]): string {
  return printable(JSON.stringify(rows).slice(1, -1));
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
  if (batch.length > 0) yield batch;
}

function writeCsvRows(
  rows: readonly UsageRow[],
  columns: readonly (typeof CLOSED_COLUMNS)[number][],
): string {
  const lines = rows.map((row) => {
    const cells = row.unlimited ? { ...row, limit: "unlimited" } : row;
    return writeCsvLine(columns.map((column) => cells[column]));
  });
  return lines.join("");
}
