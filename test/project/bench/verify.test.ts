// The trial that every contender of a benchmark must pass before it is timed.

import { RateLimiterMemory, RateLimiterUnion } from "rate-limiter-flexible";
import { describe, expect, test } from "vitest";
import { measureInTurn } from "../../../bench/src/process/contender.ts";
import {
  type Check,
  isAllowed,
  TRIAL_LIMIT,
  verifyLimiter,
  verifyScheduler,
  verifyTotals,
  wasAllowed,
} from "../../../bench/src/verify.ts";

const createPeer = (keyPrefix: string) =>
  new RateLimiterMemory({ keyPrefix, points: TRIAL_LIMIT, duration: 0 });

/** Returns a limiter whose first request is allowed, and whose later requests get the answer of `later`. */
function allowOnce(later: Check): Check {
  let requests = 0;
  return (key) => {
    requests += 1;
    return requests === 1 || later(key);
  };
}

describe("the trial of a limiter", () => {
  test("passes if the limiter allows and then denies", async () => {
    for (const peer of [createPeer("a"), new RateLimiterUnion(createPeer("a"), createPeer("b"))]) {
      await verifyLimiter("peer", (key) => wasAllowed(peer.consume(key)));
    }
  });

  test.each<[string, Check, string]>([
    ["always allows", () => true, "denied no request"],
    ["always denies", () => false, "denied the first request"],
    [
      "rejects with an error",
      allowOnce(() => wasAllowed(Promise.reject(new Error("down")))),
      "down",
    ],
  ])("fails if the limiter %s", async (_, check, message) => {
    await expect(verifyLimiter("peer", check)).rejects.toThrow(message);
  });

  test("does not take the error of a union's member for a denial", async () => {
    const reason = { first: new Error("down") };
    await expect(wasAllowed(Promise.reject(reason))).rejects.toBe(reason);
  });

  test.each(["fail-open", "fail-closed", "fallback", "overload"] as const)(
    "fails on a decision from %s",
    async (source) => {
      const check = allowOnce(() => isAllowed({ allowed: false, source }));
      await expect(verifyLimiter("Tidegate", check)).rejects.toThrow(source);
    },
  );

  test.each([0, 100, Number.NaN])("fails if %d of 100 requests were denied", (denied) => {
    expect(() => verifyTotals("replay", { requests: 100, denied })).toThrow("of 100 requests");
  });
});

describe("the trial of a scheduler", () => {
  test("fails if it starts every job", async () => {
    await expect(verifyScheduler("peer", (job) => job())).rejects.toThrow("held back no job");
  });

  test("fails if it drops a job, or rejects it", async () => {
    await expect(verifyScheduler("peer", async () => {})).rejects.toThrow("dropped a job");
    await expect(verifyScheduler("peer", () => Promise.reject(new Error("down")))).rejects.toThrow(
      "down",
    );
  });
});

test("a contender without a trial is not measured", async () => {
  const file = new URL("./contender-without-trial.ts", import.meta.url);
  const measuring = measureInTurn({ file, names: ["new"], args: [], rounds: 1, request: {} });
  await expect(measuring).rejects.toThrow("passes no trial");
});
