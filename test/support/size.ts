// `npm run test:long` runs the tests at their full size. `npm test` gives them fewer random
// cases, and leaves out tests that are slow at any size.

/** Whether tests run at their full size. */
export const isLong = process.env.TIDEGATE_TEST_LONG === "1";

/** The reason to skip a slow test, or false. scripts/test.mjs leaves out whole files. */
export const onlyLong = !isLong && "only in npm run test:long";

/** Returns `full` in the long run, else `short`: by default a tenth. */
export function sized(full: number, short = Math.ceil(full / 10)): number {
  return isLong ? full : short;
}

/** Whether `npm run test:release` runs the test. It takes each file that uses this, or `onlyRelease`. */
export const isRelease = process.env.TIDEGATE_TEST_RELEASE === "1";

/** The reason to skip a test that is too slow for each commit, or false. */
export const onlyRelease = !isRelease && "only in npm run test:release";
