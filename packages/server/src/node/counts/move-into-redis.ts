// A service that gets a Redis adds the counts and closed periods that it has saved without one, before it is ready.
// If several servers move, their counts add up.
//
// Versions before 0.4 ignored their saved counts once they had a Redis, and left them on the disk. Such counts may be
// from long ago, so a database of those versions moves only if its last run has saved counts.

import { hash } from "node:crypto";
import { type Limiter, TidegateError } from "tidegate";
import { messageOf } from "tidegate/internal/platform";
import { carryCounts, type Move, withLongTimeout } from "tidegate/internal/service";
import { drawBytes, toMs } from "tidegate-control/base";
import { LOSSES_ROW, type ProcessLosses, readSavedLosses } from "../billing/losses.ts";
import { type Database, type Owner, setMeta } from "../database/database.ts";
import type { SaveTimes } from "./restart-plan.ts";
import { type CountsOptions, SavedCounts } from "./saved-counts.ts";

/** The row of the table `meta`. Each backup has it too, so that Redis recognizes a database that moves again. */
const ROW = "move";
const ID_BYTES = 16;

function createMove(id = drawBytes(ID_BYTES).toHex()): Move {
  return { id, carried: [] };
}

/** Call it at each start without Redis. It never rejects, because the writer of counts reports a failing disk. */
export async function prepareMove(database: Database): Promise<void> {
  const saved = await readRow<Move>(database, ROW);
  await database.write(setMeta(ROW, createMove(saved?.id))).catch(() => undefined);
}

/** @throws TidegateError STORE_UNAVAILABLE if Redis fails. The next start goes on, and counts nothing twice. */
export async function moveIntoRedis(
  limiter: Limiter,
  losses: ProcessLosses,
  options: CountsOptions,
): Promise<void> {
  const { database, logger } = options;
  // Each save of counts also records its time in the row "times".
  const times = await readRow<SaveTimes>(database, "times");
  const move =
    (await readRow<Move>(database, ROW)) ?? (times && (await markIfCurrent(database, times)));
  if (move === undefined) {
    const message =
      "the saved counts are ignored, because a version before 0.4 has used Redis since; " +
      "to add them to Redis, start once without it, and they move at the next start";
    if (times) logger.warn({ file: database.path }, message);
    return;
  }

  // The record needs the time of the last save, which the move deletes.
  const nowMs = options.clock ? options.clock.now() / 1_000 : toMs(options.timers.timestamp());
  const hasRecord = Boolean(await readRow(database, LOSSES_ROW));
  const record = hasRecord ? await readSavedLosses(database, nowMs) : undefined;
  if (times) await moveCounts(limiter, move, options);
  if (record === undefined) return;

  losses.adopt(record, () => {
    database.write(["DELETE FROM meta WHERE name = ?", LOSSES_ROW]).catch((error) => {
      logger.warn(
        { file: database.path, reason: messageOf(error) },
        "the record of possible losses stays on the disk, so the next start sends it to Redis again",
      );
    });
  });
}

/** A row that cannot be read counts as missing. */
function readRow<Value>(database: Database, name: string): Promise<Value | undefined> {
  return database.readMeta<Value>(name).catch(() => undefined);
}

/** Marks a database of a version before 0.4, unless a service has started on it since its last save of counts. */
async function markIfCurrent(database: Database, times: SaveTimes): Promise<Move | undefined> {
  const { name, startedAt } = (await readRow<Owner>(database, "owner")) ?? {};
  if (startedAt === undefined || Date.parse(startedAt) > times.savedMs) return undefined;

  // A backup of its last run has no mark, but gets the same id.
  const move = createMove(hash("sha256", `${name} ${startedAt}`).slice(0, 2 * ID_BYTES));
  await database.writeDurably(setMeta(ROW, move));
  return move;
}

async function moveCounts(limiter: Limiter, move: Move, options: CountsOptions): Promise<void> {
  const { database, logger } = options;
  const counts = new SavedCounts(options);
  await counts.load();
  counts.clock.endLoad();
  if (counts.store.size === 0) {
    logger.warn(
      { file: database.path },
      "no saved counts can move into Redis; those of gossip never do",
    );
    return;
  }

  const backup = move.carried.length === 0 ? await database.copy(".backup") : undefined;
  const result = await carryCounts(counts.store, withLongTimeout(limiter), move).catch((cause) => {
    const message = `the counts in ${database.path} must move into Redis first, but ${messageOf(cause)}`;
    throw new TidegateError("STORE_UNAVAILABLE", message, { cause });
  });

  if (result.skippedPolicies.length === 0) {
    // Any counts that this database gets from now on are new to Redis.
    await database.writeDurably(
      ["DELETE FROM counts"],
      ["DELETE FROM meta WHERE name = 'times'"],
      setMeta(ROW, createMove()),
    );
  } else {
    const carried = [...move.carried, ...result.movedPolicies];
    await database.writeDurably(setMeta(ROW, { ...move, carried }));
    logger.warn(
      { policies: result.skippedPolicies, file: database.path },
      "the saved counts of these policies stay on the disk, until they use Redis at a start",
    );
  }
  if (result.moved > 0)
    logger.info({ keys: result.moved, backup }, "moved the saved counts into Redis");
}
