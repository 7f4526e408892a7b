// Runs in the process of each test file, before the file is loaded.

import asyncHooks from "node:async_hooks";
import "./resolve-sources.mjs";

// Otherwise, --test-force-exit cuts off the end of a long report.
process.stdout._handle?.setBlocking?.(true);

// Node's test runner follows every promise, so that it can blame a test for an uncaught error. That takes a quarter of
// the time of a simulation. Without it, such an error still fails the file. TIDEGATE_TEST_BLAME=1 finds the test.
if (process.env.TIDEGATE_TEST_BLAME !== "1") {
  const { createHook } = asyncHooks;
  asyncHooks.createHook = (callbacks) => createHook({ ...callbacks, trackPromises: false });
  process.getBuiltinModule("node:test");
  asyncHooks.createHook = createHook;
}
