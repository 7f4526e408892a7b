// Makes a random list of limits valid. It draws no number, so the kept seeds stay valid.

import type { Limit } from "tidegate";
import { compileLimits } from "tidegate/internal/options";

/** Names each limit that has the id of an earlier one. */
export function nameTwins(limits: readonly Limit[]): Limit[] {
  const ids = limits.map((limit) => compileLimits([limit])[0]!.id);
  return limits.map((limit, index) => {
    const isTwin = ids.indexOf(ids[index]!) < index;
    return isTwin ? { ...limit, name: `twin-${index}` } : limit;
  });
}
