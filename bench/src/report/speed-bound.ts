import type { Bound } from "./section.ts";

/**
 * Returns the bound on our speed divided by a peer's, or none if the work has no target.
 * @param values what the table shows. Of times, the peer's is divided by ours.
 */
export function boundSpeed(
  work: string,
  { ours, other }: { readonly ours: string; readonly other: string },
  atLeast: number | undefined,
  values: "rates" | "times",
): Bound[] {
  if (atLeast === undefined) return [];

  const [contender, against] = values === "rates" ? [ours, other] : [other, ours];
  return [{ title: `${work}: speed ÷ ${other}`, contender, against, atLeast }];
}
