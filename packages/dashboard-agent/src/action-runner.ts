// Carries out an operator's resets and unblocks for the keys that the dashboard cannot reach itself: those in the
// memory of the application, and those under a hashTag in Redis.

import type { CoordinationName, Limiter } from "tidegate";
import type { StoreLink } from "tidegate/internal";
import type { RedisCommands } from "tidegate/internal/redis";
import { type Change, MINUTE_MS, runAction, type SharedClock } from "tidegate-control";
import { toMs } from "tidegate-control/base";

/** A new process reads old actions too, and must not repeat them on shared counts. */
const MAX_AGE_MS = MINUTE_MS;
const LOCK_TTL_MS = 60 * MINUTE_MS;

interface ActionTarget {
  readonly limiter: Limiter;
  readonly link: StoreLink;
  readonly redis: RedisCommands;
  readonly clock: SharedClock;
}

/** Each process acts on its local counts. On shared counts, only the first process does. */
export async function runActionIfOurs(
  target: ActionTarget,
  change: Change,
  coordination: CoordinationName,
): Promise<void> {
  const { limiter, link, clock } = target;
  if (coordination !== "local") {
    const isDoneByDashboard = coordination !== "gossip" && !link.hasHashTag;
    if (isDoneByDashboard || clock.nowMs() - toMs(change.at) > MAX_AGE_MS) return;
    const isFirst = await tryLock(target, change);
    if (!isFirst) return;
  }
  await runAction(limiter, change);
}

async function tryLock({ redis, link }: ActionTarget, { id }: Change): Promise<boolean> {
  const key = `${link.prefix}:{admin}:reset:${id}`;
  return Boolean(await redis.send(key, ["SET", key, "1", "NX", "PX", `${LOCK_TTL_MS}`], 0));
}
