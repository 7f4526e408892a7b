// A service that gets a Redis adds the counts and closed periods that it has saved without one, before it is ready.
// If several servers move, their counts add up.
//
// Only a database that prepareMove() has marked moves. Versions before 0.4 ignored their saved counts once they had a
// Redis, so the counts in any other database may be from long ago.

import { type Limiter, TidegateError } from "tidegate";
import { messageOf } from "tidegate/internal/platform";
import { carryCounts, type Move, withLongTimeout } from "tidegate/internal/service";
import { drawBytes, toMs } from "tidegate-control/base";
import { LOSSES_ROW, type ProcessLosses, readSavedLosses } from "../billing/losses.ts";
import { type Database, setMeta } from "../database/database.ts";
import { type CountsOptions, SavedCounts } from "./saved-counts.ts";

/** The row of the table `meta`. Each backup has it too, so that Redis recognizes a database that moves again. */
const ROW = "move";

function createMove(id = drawBytes(16).toHex()): Move {
  return { id, carried: [] };
}

/** Call it at each start without Redis. It never rejects, because the writer of counts reports a failing disk. */
export async function prepareMove(database: Database): Promise<void> {
  const saved = await database.readMeta<Move>(ROW).catch(() => undefined);
  await database.write(setMeta(ROW, createMove(saved?.id))).catch(() => undefined);
}

/** @throws TidegateError STORE_UNAVAILABLE if Redis fails. The next start goes on, and counts nothing twice. */
export async function moveIntoRedis(
  limiter: Limiter,
  losses: ProcessLosses,
  options: CountsOptions,
): Promise<void> {
  const { database, logger } = options;
  const readMeta = <Value>(name: string) => database.readMeta<Value>(name).catch(() => undefined);
  // Each save of counts also records its time in the row "times".
  const hasCounts = Boolean(await readMeta("times"));
  const move = await readMeta<Move>(ROW);
  if (move === undefined) {
    const message =
      "the saved counts are ignored, because they are from gossip or from a version before 0.4; " +
      "if Redis lacks those of such a version, start once without it, and they move at the next start";
    if (hasCounts) logger.warn({ file: database.path }, message);
    return;
  }

  // The record needs the time of the last save, which the move deletes.
  const nowMs = options.clock ? options.clock.now() / 1_000 : toMs(options.timers.timestamp());
  const hasRecord = Boolean(await readMeta(LOSSES_ROW));
  const record = hasRecord ? await readSavedLosses(database, nowMs) : undefined;
  if (hasCounts) await moveCounts(limiter, move, options);
  if (record !== undefined) {
    const forget = () => database.write(["DELETE FROM meta WHERE name = ?", LOSSES_ROW]);
    losses.adopt(record, () => void forget().catch(() => undefined));
  }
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
