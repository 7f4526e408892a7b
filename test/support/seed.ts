// The seed of all random tests. It is fixed, so that an old fault cannot fail an innocent commit. `npm run explore`
// draws other seeds, and `npm test -- --seed 42 FILE` replays one.

/** A test that needs several seeds counts up from this one. */
export const SEED = Number(process.env.TIDEGATE_TEST_SEED ?? 1);
