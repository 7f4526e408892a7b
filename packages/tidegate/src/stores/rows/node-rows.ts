// Counts the nodes that share a database. Each limiter announces itself every second, with a registration that soon
// expires. In a single row they would all queue for one lock, so the registrations are spread over several rows.

import { countRosters, type RosterCounts } from "../../ports/shared-store.ts";

export const NODE_ROWS = Array.from({ length: 16 }, (_, index) => `nodes:${index}`);

export interface Announcement {
  /** The id of the limiter: random, and in base 32. */
  readonly limiter: string;
  /** How long the registration lasts; 0 removes it. */
  readonly ttlMs: number;
  /** The names of its policies that depend on the number of nodes, as one string. */
  readonly roster: string;
}

/** A row is a list of these, in JSON. The expiry is in microseconds. */
type Registration = [limiter: string, expiresAt: number, roster: string];

export function rowOfNode(limiter: string): string {
  const lastDigit = Number.parseInt(limiter.slice(-1), 32) || 0;
  return NODE_ROWS[lastDigit % NODE_ROWS.length]!;
}

/** Returns the new text of a limiter's row: with its registration renewed, and without the expired ones. */
export function registerNode(
  text: string | undefined,
  { limiter, ttlMs, roster }: Announcement,
  now: number,
): string {
  const others = readLive(text, now).filter(([id]) => id !== limiter);
  const own: Registration = [limiter, now + 1_000 * ttlMs, roster];
  return JSON.stringify([...others, own]);
}

/** Counts the live nodes by their roster, from the texts of all NODE_ROWS. */
export function countNodes(texts: readonly (string | undefined)[], now: number): RosterCounts {
  const live = texts.flatMap((text) => readLive(text, now));
  return countRosters(live.map(([_limiter, _expiresAt, roster]) => roster));
}

function readLive(text: string | undefined, now: number): Registration[] {
  const registrations: Registration[] = JSON.parse(text ?? "[]");
  return registrations.filter(([_limiter, expiresAt]) => expiresAt > now);
}
