// The soak runs traffic for a long time, while nodes are killed and stores fail over. Its callers book every call in an
// account for its key. This file calculates from those bookings which counts the nodes may show, and whether more was
// allowed than the documentation permits. A round is the time between two audits, with one such event.

/** Units that one call has taken, or given back if negative. */
export interface Booking {
  readonly units: number;
  /** The node that got the call. */
  readonly position: number;
  readonly sentMs: number;
  readonly endedMs: number;
  /** Gossip: the node has counted all units that its peers allowed before this time. Default: none. */
  readonly knowsUntilMs?: number | undefined;
  /** "unknown": the call had no answer, or a degraded one. It may have been carried out. */
  readonly outcome: "done" | "denied" | "unknown";
}

/** One key, since its last audit. */
export interface KeyAccount {
  /** Without credit, "hybrid" must keep the bounds of "central". With it, see findCreditExcess(). */
  readonly coordination: "central" | "gossip";
  /** The count at the last audit. */
  readonly base: number;
  readonly bookings: readonly Booking[];
}

/** The ways in which a round may have disturbed the counts. */
export interface Disturbance {
  /** A killed node. */
  readonly killed?: { readonly position: number; readonly atMs: number };
  /** From the last write that the replica has confirmed, until the old primary is gone. */
  readonly failover?: { readonly fromMs: number; readonly toMs: number };
  /** The duration of the slowest call. A busy machine stretches the spans of the documentation by as much. */
  readonly slowestMs: number;
}

/** A crash loses the last second at most. */
const CRASH_MS = 1_000;

const sumOf = (bookings: readonly Booking[]) => bookings.reduce((sum, { units }) => sum + units, 0);

/** Whether the stated bounds allow that the count lacks this booking. */
function mayBeLost({ coordination }: KeyAccount, booking: Booking, round: Disturbance): boolean {
  const { killed, slowestMs } = round;
  if (coordination === "central") return isDuringFailover(booking, round);

  // Under gossip, a killed node loses what it allowed just before.
  return (
    killed?.position === booking.position &&
    booking.sentMs <= killed.atMs &&
    booking.endedMs >= killed.atMs - CRASH_MS - slowestMs
  );
}

function isDuringFailover(booking: Booking, { failover }: Disturbance): boolean {
  if (failover === undefined) return false;
  return booking.endedMs >= failover.fromMs && booking.sentMs <= failover.toMs;
}

/** Returns the count that the callers saw, and the least and the most that `usage` may show. */
export function rangeOf(account: KeyAccount, round: Disturbance) {
  const counted =
    account.base + sumOf(account.bookings.filter((booking) => booking.outcome === "done"));

  let min = account.base;
  let max = account.base;
  for (const booking of account.bookings) {
    if (booking.outcome === "denied") continue;
    const isSure = booking.outcome === "done" && !mayBeLost(account, booking, round);
    // An unsure take can only raise the count, and an unsure refund only lower it.
    min += isSure ? booking.units : Math.min(booking.units, 0);
    max += isSure ? booking.units : Math.max(booking.units, 0);
  }
  return { counted, min, max };
}

/** Compares the allowed requests of a new key, which gets only checks, with its limit. Returns the first breach. */
export function findExcess(account: KeyAccount, limit: number, round: Disturbance) {
  const allowed = account.bookings.filter(({ outcome }) => outcome === "done");
  const sureBookings = allowed.filter((booking) => !mayBeLost(account, booking, round));
  // Under gossip, a node cannot be blamed for the units of a peer that it has not heard of yet.
  const isUnseenBy = (other: Booking, by: Booking) =>
    account.coordination === "gossip" &&
    other.position !== by.position &&
    other.endedMs >= (by.knowsUntilMs ?? Number.NEGATIVE_INFINITY);

  for (const booking of sureBookings) {
    const known = sureBookings.filter(
      (other) => other.endedMs <= booking.endedMs && !isUnseenBy(other, booking),
    );
    const units = sumOf(known);
    if (units > limit) return `${units} units were allowed, and the bound is ${limit}`;
  }
  return undefined;
}

/** A bucket under "hybrid", whose nodes may together run up a debt of `maxOvershoot` times its capacity. */
export interface CreditBucket {
  readonly capacity: number;
  readonly perSecond: number;
  readonly maxOvershoot: number;
  readonly nodes: number;
}

/** Compares each span of a key's allowed requests with the bound of a bucket on credit. Returns the first breach. */
export function findCreditExcess(
  bookings: readonly Booking[],
  { capacity, perSecond, maxOvershoot, nodes }: CreditBucket,
  round: Disturbance,
): string | undefined {
  const maxDebt = maxOvershoot * capacity;
  // One node may have left and joined, in this round or just before it.
  const restartUnits = (2 * maxDebt) / nodes;
  // Besides the requests of its own time, a failover can lose the payments for earlier ones.
  const lostPayments = round.failover === undefined ? 0 : maxDebt;
  const burst = capacity + maxDebt + restartUnits + lostPayments;

  const allowed = bookings
    .filter((booking) => booking.outcome === "done" && !isDuringFailover(booking, round))
    .toSorted((left, right) => left.endedMs - right.endedMs);

  for (const { sentMs: fromMs } of allowed) {
    let units = 0;
    for (const booking of allowed.filter(({ sentMs }) => sentMs >= fromMs)) {
      units += booking.units;
      const seconds = (booking.endedMs - fromMs) / 1_000;
      const bound = Math.floor(burst + (1 + maxOvershoot) * perSecond * seconds);
      if (units > bound) return `${units} units were allowed, and the bound is ${bound}`;
    }
  }
  return undefined;
}
