// Chooses where a list across several stores or Cluster slots begins. Units that a denied call has taken are missing
// for others until its rollback, so it must begin with the limit that will deny it.
//
// The size of a limit does not tell which one that is: a user with 1,000 a day may share 100 a minute with all others.
// So we read the counts first. If the user has 3 units left and sends 300 requests at once, its own limit comes first
// and lets 3 of them go on, for which the shared limit has room.

import type { Decision } from "../../decisions/decision.ts";
import type { Awaitable } from "../../ports/awaitable.ts";
import type { CallPart, Group } from "../../ports/store.ts";

/** The room of a group that would deny the call. */
const NO_ROOM = -1;

/** Returns the groups that would deny the call, or else the one with the least room. It changes nothing. */
export async function findFirstGroups(groups: readonly Group[]): Promise<readonly Group[]> {
  const candidates = groups.filter((group) => group.some(canDeny));
  if (candidates.length <= 1) return candidates;

  // A caller who keeps sending after a denial must not cost the server a read each time.
  const knownRooms = await measureRooms(candidates, peekInMemory);
  const rooms = knownRooms.includes(NO_ROOM)
    ? knownRooms
    : await measureRooms(candidates, (part) => part.store.peek(part));

  const leastRoom = Math.min(...rooms);
  const tightest = candidates.filter((_, index) => rooms[index] === leastRoom);
  return leastRoom === NO_ROOM ? tightest : tightest.slice(0, 1);
}

/** Returns for each group how many more calls like this one it would allow. */
function measureRooms(
  groups: readonly Group[],
  peek: (part: CallPart) => Awaitable<Decision | undefined>,
): Promise<number[]> {
  const measurePart = async (part: CallPart) => {
    const decision = await peek(part);
    if (decision === undefined) return Number.POSITIVE_INFINITY;
    return decision.allowed ? decision.remaining / part.cost : NO_ROOM;
  };
  const measureGroup = async (group: Group) =>
    Math.min(...(await Promise.all(group.filter(canDeny).map(measurePart))));
  return Promise.all(groups.map(measureGroup));
}

function peekInMemory(part: CallPart): Awaitable<Decision | undefined> {
  const { store } = part;
  return store.findCachedDenial ? store.findCachedDenial(part) : store.peek(part);
}

/** `maxCost` is infinite if all limits are soft. */
function canDeny({ policy, cost }: CallPart): boolean {
  return !policy.shadow && cost !== 0 && Number.isFinite(policy.maxCost);
}
