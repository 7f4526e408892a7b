// The profile of the benchmarks: each sample belongs to one part.

import assert from "node:assert/strict";
import { test } from "node:test";
import { sharesOf } from "../../../bench/src/process/profile.ts";

test("a sample belongs to the nearest caller of a known part", () => {
  const frames = [
    ["(root)", "", [2, 3]],
    ["(idle)", "", []],
    ["check", "file:///app/packages/tidegate/src/calls/checks.ts", [4, 5]],
    ["setTimeout", "node:timers", []],
    ["sendCommand", "file:///app/node_modules/ioredis/built/Redis.js", [6]],
    ["Socket._write", "node:net", [7]],
    ["writeUtf8String", "", []],
  ] as const;
  const nodes = frames.map(([functionName, url, children], index) => {
    const callFrame = { functionName, url, scriptId: "", lineNumber: 0, columnNumber: 0 };
    return { id: index + 1, callFrame, children: [...children] };
  });
  const samples = [1, 2, 2, 3, 4, 4, 5, 7];
  assert.deepEqual(sharesOf({ nodes, samples, startTime: 0, endTime: 8 }), {
    limiter: 3 / 8,
    ioredis: 1 / 8,
    socket: 1 / 8,
    garbage: 0,
    other: 1 / 8,
    waiting: 2 / 8,
  });
});
