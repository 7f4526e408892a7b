// There are three runs, and each includes the one before: `npm test`, `npm test -- --long`, which CI runs, and
// `npm run test:release`. Only the last gives the tests their full size.

export const isLong = process.env.TIDEGATE_TEST_LONG === "1";

/** The reason to skip a test that takes over half a second, or false. scripts/test.mjs leaves out whole files. */
export const onlyLong = !isLong && "only in npm test -- --long";

export const isRelease = process.env.TIDEGATE_TEST_RELEASE === "1";

/** The reason to skip a test that is too slow for each commit, or false. */
export const onlyRelease = !isRelease && "only in npm run test:release";

/** Returns `full` in the run for a release, else `small`: by default a tenth. */
export function sized(full: number, small = Math.ceil(full / 10)): number {
  return isRelease ? full : small;
}
