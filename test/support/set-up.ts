// Runs before each test file.

import { afterAll, aroundAll, beforeEach, vi } from "vitest";
import { TOKEN_ENVIRONMENT } from "./admin-token.ts";
import { watchLimiters } from "./open-limiters.ts";

Object.assign(process.env, TOKEN_ENVIRONMENT);

// A test may replace `console.warn`.
const { warn } = console;
const printWarning = (warning: Error) => warn(String(warning));

process.on("warning", printWarning);
afterAll(() => {
  process.off("warning", printWarning);
});

// The check runs after all of the file's own hooks, which may close its limiters.
const assertLimitersClosed = watchLimiters();
aroundAll(async (runFile) => {
  await runFile();
  assertLimitersClosed();
});

beforeEach(({ task, onTestFinished }) => {
  // This would also undo the mocks of the tests that run beside it.
  if (task.concurrent) return;

  // These hooks run in reverse order, so the test's own ones still see its mocks.
  onTestFinished(() => {
    vi.useRealTimers();
    vi.restoreAllMocks();
  });
});
