// Helpers for the tests of docs/coming-from. Each page there has tables that translate another rate limiter into
// Tidegate. A test runs one row with both tools, on the same fake time, and compares their answers.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { createLimiter, type Limit, type Limiter, type PolicyOptions } from "tidegate";
import { redisStore } from "tidegate/redis";
import { afterAll, beforeAll, type TestContext, test, vi } from "vitest";
import { ROOT } from "../tidy/repository-files.ts";
import { codeBlocks } from "./code-blocks.ts";
import { Terminal } from "./terminal.ts";

/** Three seconds after a whole hour, so that windows by the clock differ from those by a first request. */
export const START_MS = Date.UTC(2026, 0, 1, 0, 0, 3);

export const ADA = { policy: "api", key: "ada" };

/**
 * Returns a function that adds the test of a row in the tables of a page. A row without a test fails.
 * @param notRun the first cells of rows with nothing to run.
 */
export function rowsOf(page: string, notRun: readonly string[] = []) {
  const text = readFileSync(join(ROOT, page), "utf8");
  // A row is known by its first cell. One that is followed by a line of dashes is the head of its table.
  const rowsOfPage = [...text.matchAll(/^\| (.+?) \|.*\n(?!\|-)/gm)].map(([, cell]) => cell!);
  const tested = [...notRun];

  test(`each row of ${page} has a test`, async () => {
    // Runs when the file has added all its tests.
    await Promise.resolve();
    assert.deepEqual(tested.toSorted(), rowsOfPage.toSorted());
  });

  return (firstCells: string | string[], run: (t: TestContext) => Promise<void>) => {
    const rows = [firstCells].flat();
    tested.push(...rows);
    test(rows.join("; "), run);
  };
}

/** Imports the first code block of a page that exports something. */
export function importWrapper(page: string) {
  const wrapper = codeBlocks(page).find((block) => /^export /m.test(block.code))!;
  // A module in a data: URL can import only by absolute URLs.
  const code = wrapper.code.replace(/"(tidegate[\w/]*)"/g, (_, name) =>
    JSON.stringify(import.meta.resolve(name)),
  );
  return import(`data:text/javascript,${encodeURIComponent(code)}`);
}

/** Installs packages that the repository lacks. Returns their `require`. */
export function usePackages(...pins: string[]): NodeJS.Require {
  const terminal = new Terminal();
  beforeAll(() => terminal.run(`npm install --prefix . --ignore-scripts ${pins.join(" ")}`));
  afterAll(() => terminal.stop());
  return createRequire(join(terminal.directory, "package.json"));
}

/** Stops `Date` and the timers at START_MS. Returns a function that moves them, a millisecond at a time. */
export function fakeTime(): (ms: number) => Promise<void> {
  vi.useFakeTimers({
    toFake: ["Date", "setTimeout", "clearTimeout", "setInterval", "clearInterval"],
    now: START_MS,
  });
  return async (ms) => {
    // Promises settle before each millisecond, and once more after the last.
    for (let passed = 0; passed <= ms; passed += 1) {
      await new Promise((resolve) => setImmediate(resolve));
      if (passed < ms) vi.advanceTimersByTime(1);
    }
  };
}

/** Resolves after some milliseconds of fakeTime(). */
export function elapsed(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

/** Stops only `Date`, for tests with real connections. Returns a function that moves it. */
export function fakeDate(): (ms: number) => void {
  vi.useFakeTimers({ toFake: ["Date"], now: START_MS });
  return (ms) => vi.advanceTimersByTime(ms);
}

/** Creates a limiter in memory with the policy "api", whose clock reads `Date`. */
export function limiterOf(limits: readonly Limit[], options?: Partial<PolicyOptions>): Limiter {
  const clock = { now: () => 1_000 * Date.now() };
  return createLimiter<string>({ clock, policies: { api: { limits, ...options } } });
}

/** Creates a limiter on a Redis, with a timeout that a busy machine meets. */
export function sharedLimiterOf(t: TestContext, url: string, api: PolicyOptions): Limiter {
  const policies = { api: { timeout: "1s", ...api } };
  const limiter = createLimiter<string>({
    store: redisStore({ url }),
    policies,
    telemetry: { onWarning() {} },
  });
  t.onTestFinished(() => limiter.close());
  return limiter;
}

/** Makes calls one after the other, and returns their results. */
export async function inTurn<Input, Result>(
  inputs: readonly Input[],
  call: (input: Input) => Promise<Result>,
): Promise<Result[]> {
  const results: Result[] = [];
  for (const input of inputs) results.push(await call(input));
  return results;
}
