// `npm run test:long` runs every test at its full size. `npm test` runs the same tests with fewer random cases, and
// leaves out those that are slow at any size.

/** Whether tests run at their full size. */
export const isLong = process.env.TIDEGATE_TEST_LONG === "1";

/** The reason to skip a slow test, or false. `npm test` must still have another test of the same promise. */
export const onlyLong = !isLong && "only in npm run test:long";

/** Returns `full` in the long run, else `short`: by default a tenth. */
export function sized(full: number, short = Math.ceil(full / 10)): number {
  return isLong ? full : short;
}
