// The problems of a node.

import assert from "node:assert/strict";
import { test } from "vitest";
import { createLogLines } from "../../../server/test/service-support.ts";
import { Problems } from "../../src/changes/problems.ts";

test("the problems date from the oldest one that lasts", () => {
  let time = "01:00";
  const problems = new Problems(createLogLines(), { now: () => 0, timestamp: () => time });
  problems.set("file", ["old"]);
  time = "02:00";
  problems.set("save", ["new"]);
  time = "03:00";
  problems.set("file", ["old"]);
  assert.equal(problems.since, "01:00");

  problems.set("file", []);
  assert.equal(problems.since, "02:00");

  problems.set("save", []);
  assert.equal(problems.since, undefined);
});
