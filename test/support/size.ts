// There are three runs, and each includes the one before: `npm test`, `npm test -- --long`, which CI runs, and
// `npm run test:release`. A test that only a longer run should have gets the tag "long" or "release". All three search
// at the small size. The full size is for `npm run explore`, which has a budget of time, and for the option `--full`.

export const isLong = process.env.TIDEGATE_TEST_LONG === "1";

export const isRelease = process.env.TIDEGATE_TEST_RELEASE === "1";

export const isFullSize = process.env.TIDEGATE_TEST_FULL === "1";

/** Returns the size of a search: `full` at the full size, else `small`, which is a tenth by default. */
export function sized(full: number, small = Math.ceil(full / 10)): number {
  return isFullSize ? full : small;
}
