// Adds the change log of one database to the log in Redis.

import { type ChangeLog, splitIntoPages } from "tidegate-control";
import type { ThroughRedis } from "tidegate-control/redis";

/**
 * Adds the changes to Redis, which ignores those that it already has. Returns their number, and the secret of the log
 * in Redis. If that has none yet, it gets the secret of `log`.
 */
export async function moveChanges(
  log: ChangeLog,
  redisLog: ThroughRedis,
  warn: (warning: string) => void,
): Promise<{ changes: number; secret: string }> {
  const head = await redisLog.read(log.digest, 0);
  const secret = head.secret || log.secret;
  if (head.secret === "")
    await redisLog.write({ head: { ...head, secret }, added: [], removed: [] });

  // The nodes would take changes from before the compaction for deleted ones.
  const changes = log.changes.filter(({ at }) => at > head.compactedAt);
  if (changes.length < log.changes.length) {
    warn(
      `changes before ${head.compactedAt} are skipped, because the log in Redis is compacted; reapply any that ` +
        "are missing",
    );
  }

  for (const added of splitIntoPages(changes)) {
    const isWritten = await redisLog.write({ added, removed: [] });
    if (!isWritten) throw new Error("the change log in Redis was replaced");
  }
  return { changes: changes.length, secret };
}
