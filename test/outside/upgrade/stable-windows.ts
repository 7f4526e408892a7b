// The story's numbers hold on a real clock only while none of its windows ends.

import assert from "node:assert/strict";
import { eventually } from "tidegate-test-support/eventually";
import { HOUR_MS } from "../../behaviour/compatibility/story.ts";

/** Each window of the story ends at a multiple of half an hour. */
const HALF_HOUR_MS = HOUR_MS / 2;
/** A test takes a few seconds, and less than this on a busy machine. */
const LONGEST_TEST_MS = 90_000;

/** Waits until no window can end during a test. */
export function awaitStableWindows(): Promise<void> {
  const isEarlyEnough = () => HALF_HOUR_MS - (Date.now() % HALF_HOUR_MS) > LONGEST_TEST_MS;
  return eventually(() => assert.ok(isEarlyEnough()), 2 * LONGEST_TEST_MS, 1_000);
}
