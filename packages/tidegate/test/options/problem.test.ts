// A FieldProblem describes a wrong field as data: the path to the field, and what is wrong with it. The message of the
// error is built from it. So an outer layer can rename the field with withPath(), or put it under a parent with
// within(), and the message follows.

import assert from "node:assert/strict";
import { createLimiter, type FieldProblem, fixedWindow, TidegateError } from "tidegate";
import { describeProblem, invalid, parseRedisUrl, withPath } from "tidegate/internal/options";
import { test } from "vitest";
import { within } from "../../src/options/problem.ts";

const TEXTS: readonly (readonly [problem: FieldProblem, text: string])[] = [
  [{ path: ["cost"], expected: "a number", got: '"x"' }, 'cost must be a number, got "x"'],
  [
    { path: ["a", 0, "b c"], wrong: "is missing", remark: "why", remedy: "write it" },
    'a[0]["b c"] is missing (why); write it',
  ],
  [{ path: ["x"], unknown: "option", owner: "gossip" }, 'unknown option "x" of gossip'],
  [{ path: ["a", 1, "x"], unknown: "field", owner: "gossip" }, 'unknown field "x" of a[1]'],
  [{ path: ["policy"], sentence: "no such policy" }, "no such policy"],
  [{ path: ["a", "policy"], sentence: "no such policy" }, "a.policy: no such policy"],
];

test("the message is built from the problem", () => {
  for (const [problem, text] of TEXTS) assert.equal(describeProblem(problem), text);
});

test("a problem moves to another path, with its code and its cause", () => {
  const error = invalid({ path: ["ttl"], expected: "short" }, "INVALID_REQUEST", "cause");
  const rename = () => {
    throw withPath(error, ["ttl_ms"]);
  };

  assert.throws(() => within(["requests", 3], rename), {
    code: "INVALID_REQUEST",
    cause: "cause",
    field: "requests[3].ttl_ms",
    message: "requests[3].ttl_ms must be short",
  });
});

test("an error without a problem is not moved", () => {
  const closed = new TidegateError("LIMITER_CLOSED", "closed");
  assert.equal(withPath(closed, ["ttl"]), closed);
});

test("a name with dots stays one name of the path", () => {
  const limits = [fixedWindow({ limit: 1, window: "1s" })];
  assert.throws(
    () => createLimiter({ policies: { "a.b": { limits, idTtl: "soon" } } }),
    ({ problem }: TidegateError) => problem?.path.join() === "policies,a.b,idTtl",
  );
});

test("a problem has no password", () => {
  assert.throws(
    () => parseRedisUrl("redis://user:hunter2@host:0"),
    ({ problem }: TidegateError) => {
      const json = JSON.stringify(problem);
      return json.includes("***@host") && !json.includes("hunter2");
    },
  );
});
