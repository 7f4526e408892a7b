// Merges trees of plain objects.

type Tree = Record<string, unknown>;

function isTree(value: unknown): value is Tree {
  return value?.constructor === Object;
}

/** Returns `top` with the entries of `below` that it lacks, at any depth. Lists are not merged. */
export function merge(top: unknown, below: unknown): unknown {
  if (!isTree(top) || !isTree(below)) return top === undefined ? below : top;
  const added = Object.entries(below).map(([key, value]) => [
    key,
    Object.hasOwn(top, key) ? merge(top[key], value) : value,
  ]);
  return { ...top, ...Object.fromEntries(added) };
}
