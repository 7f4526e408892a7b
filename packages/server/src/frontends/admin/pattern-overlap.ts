// Compares the keys that two patterns or IP ranges match.

import { hasWildcard } from "tidegate/internal/options";

/** A pattern of these characters may match an IP address. */
const ADDRESS_PATTERN = /^[\da-f.:/*]+$/i;

/** Whether two patterns may have keys in common, while neither has all keys of the other. */
export function overlapInPart(a: string, b: string): boolean {
  // Two ranges are either apart, or one is inside the other.
  if (!hasWildcard(a) || !hasWildcard(b)) {
    const pattern = [a, b].find(hasWildcard);
    return pattern !== undefined && pattern !== "*" && ADDRESS_PATTERN.test(pattern);
  }
  return isCrossing(a, b) || isCrossing(b, a);
}

/** Whether `a` has a longer start than `b`, and `b` a longer end than `a`, as "org7:*" and "*:admin" have. */
function isCrossing(a: string, b: string): boolean {
  const [startOfA, endOfA] = a.split("*") as [string, string];
  const [startOfB, endOfB] = b.split("*") as [string, string];
  const hasLongerStart = startOfA !== startOfB && startOfA.startsWith(startOfB);
  const hasLongerEnd = endOfB !== endOfA && endOfB.endsWith(endOfA);
  return hasLongerStart && hasLongerEnd;
}
