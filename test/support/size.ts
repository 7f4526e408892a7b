// There are three runs, and each includes the one before: `npm test`, `npm test -- --long`, which CI runs, and
// `npm run test:release`. Only the last gives the tests their full size. A test that only a longer run should have gets
// the tag "long" or "release".

export const isLong = process.env.TIDEGATE_TEST_LONG === "1";

export const isRelease = process.env.TIDEGATE_TEST_RELEASE === "1";

/** Returns `full` in the run for a release, else `small`: by default a tenth. */
export function sized(full: number, small = Math.ceil(full / 10)): number {
  return isRelease ? full : small;
}
