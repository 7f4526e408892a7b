// A service that gets a Redis adds the counts and closed periods that it has saved without one, before it is ready.
// If several servers move, their counts add up.

import { hash } from "node:crypto";
import { type Limiter, TidegateError } from "tidegate";
import { messageOf } from "tidegate/internal/platform";
import { carryCounts, withLongTimeout } from "tidegate/internal/service";
import { LOSSES_ROW, type ProcessLosses, readSavedLosses } from "../billing/losses.ts";
import { type CountsOptions, SavedCounts } from "./saved-counts.ts";

/** @throws TidegateError STORE_UNAVAILABLE if Redis fails. The next start goes on, and counts nothing twice. */
export async function moveIntoRedis(
  limiter: Limiter,
  losses: ProcessLosses,
  options: CountsOptions,
): Promise<void> {
  const { database, logger } = options;
  // Each save of counts also records its time in this row.
  const times = await database.readMeta("times").catch(() => undefined);
  if (!times) return;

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

  const id = hash("sha256", `${database.path} ${JSON.stringify(times)}`, "base64url");
  const result = await carryCounts(counts.store, withLongTimeout(limiter), id).catch((cause) => {
    const message = `the counts in ${database.path} must move into Redis first, but ${messageOf(cause)}`;
    throw new TidegateError("STORE_UNAVAILABLE", message, { cause });
  });
  losses.adopt(await readSavedLosses(database, counts.clock.now() / 1_000));

  const backup = await database.copy(".backup");
  await database.writeDurably(
    ["DELETE FROM counts"],
    ["DELETE FROM meta WHERE name IN ('times', ?)", LOSSES_ROW],
  );
  logger.info({ keys: result.moved, backup }, "moved the saved counts into Redis");
  if (result.skippedPolicies.length > 0) {
    const fields = { policies: result.skippedPolicies, backup };
    logger.warn(
      fields,
      "the saved counts of these policies were not moved, because none uses Redis",
    );
  }
}
