// Finds the name that was probably meant by a misspelt one, for the "did you mean" of error messages.

/** Returns the candidate with the fewest edits from `name`, ignoring case; undefined if all need over `maxEdits`. */
export function nearest(
  name: string,
  candidates: readonly string[],
  maxEdits = Math.min(2, Math.ceil(name.length / 3)),
): string | undefined {
  let best: string | undefined;
  let bestDistance = maxEdits + 1;

  for (const candidate of candidates) {
    // The distance is at least the difference of the lengths. This also keeps very long names out of the recursion.
    if (Math.abs(candidate.length - name.length) >= bestDistance) continue;

    const distance = editDistance(name.toLowerCase(), candidate.toLowerCase(), bestDistance - 1);
    if (distance < bestDistance) {
      best = candidate;
      bestDistance = distance;
    }
  }
  return best;
}

/**
 * Returns the number of edits from `a` to `b`: insertions, deletions, substitutions, and swaps of two neighbours. The
 * result is exact up to `max`; beyond that, it is only some larger number.
 */
function editDistance(a: string, b: string, max: number): number {
  let commonLength = 0;
  while (commonLength < a.length && a[commonLength] === b[commonLength]) commonLength += 1;

  const from = a.slice(commonLength);
  const to = b.slice(commonLength);
  if (from === "" || to === "") return from.length + to.length;
  if (max <= 0) return 1;

  // The first characters differ, so try each kind of edit on them.
  const withOneEdit = (restFrom: string, restTo: string) =>
    1 + editDistance(restFrom, restTo, max - 1);
  const byDeletion = withOneEdit(from.slice(1), to);
  const byInsertion = withOneEdit(from, to.slice(1));
  const bySubstitution = withOneEdit(from.slice(1), to.slice(1));
  const isSwapped = from[0] === to[1] && from[1] === to[0];
  const bySwap = isSwapped ? withOneEdit(from.slice(2), to.slice(2)) : max + 1;
  return Math.min(byDeletion, byInsertion, bySubstitution, bySwap);
}
