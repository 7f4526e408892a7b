// The linker in scripts/lua accepts only a part of Lua, which scripts/lua/README.md describes. It rejects the rest with
// the file, the line and a remedy. A file belongs to the first stage, whose functions are inlined, unless main.lua
// requires it inside a block. Each case here is a file a.lua of two lines, with its fault in the second.

import assert from "node:assert/strict";
import { describe, test } from "vitest";

const { link } = await import(new URL("../../../scripts/lua/link.mjs", import.meta.url).href);

interface Case {
  /** The first line. Default: empty. */
  readonly after?: string;
  readonly fault: string;
  /** A part of the error's message. */
  readonly problem: string;
}

const MAIN_BY_STAGE = {
  first: "require('a')",
  second: "do local A = require('a') A.f() end",
};
const MODULE_B = "local B = {} B.late = {} return B";
/** Such as "a.lua:2: The problem. The remedy." */
const PLACE_PROBLEM_AND_REMEDY = /^a\.lua:2: .+\. [A-Z].+\.$/;

/** Lua allows a function so many variables of its own, and so many of the functions around it. */
const MAX_LOCALS = 200;
const MAX_UPVALUES = 60;

/** Returns "v0,v1,…". */
const names = (count: number) => Array.from({ length: count }, (_, at) => `v${at}`).join();

function assertRejected(stage: keyof typeof MAIN_BY_STAGE, cases: readonly Case[]): void {
  for (const { after = "", fault, problem } of cases) {
    const code = `${after}\n${fault}`;
    const files = { "main.lua": MAIN_BY_STAGE[stage], "b.lua": MODULE_B, "a.lua": code };
    const matches = ({ message }: Error) =>
      PLACE_PROBLEM_AND_REMEDY.test(message) && message.includes(problem);

    assert.throws(() => link(files, "main.lua"), matches, code);
  }
}

describe("the first stage rejects", () => {
  test("newer syntax, and globals that are unknown or changed", () => {
    assertRejected("first", [
      { fault: "local a = 1 // 2", problem: "Write Lua 5.1" },
      { after: "do local a end", fault: "local b = a", problem: "a is an unknown global" },
      {
        after: "local arg local function f(...)",
        fault: "return arg end",
        problem: "arg is an unknown global",
      },
      { fault: "math.max = nil", problem: "changes the global math" },
      { fault: "local a = ...", problem: "has no arguments" },
    ]);
  });

  test("wrong uses of a module", () => {
    const after = "local B = require('b')";
    assertRejected("first", [
      { fault: "local C = require('c')", problem: "c.lua is missing" },
      { fault: "do require('b') end", problem: "require cannot stand here" },
      { after, fault: "type(B.other)", problem: "b.lua has no field other" },
      { after, fault: "type(B)", problem: "B is no table" },
      { after, fault: "B.late[1] = 1", problem: "late does not exist yet" },
    ]);
  });

  test("a file that returns early, or something other than its module", () => {
    assertRejected("first", [
      { fault: "return 1", problem: "only its module" },
      { fault: "if KEYS then return end", problem: "cannot return early" },
    ]);
  });

  test("functions that cannot be inlined", () => {
    const after = "local function f() end";
    assertRejected("first", [
      { after, fault: "if f() then end", problem: "cannot inline f here" },
      { after, fault: "pcall(f)", problem: "cannot inline f here" },
      { fault: "local function f() end f = nil", problem: "cannot inline a function here" },
      { after: "local function f()", fault: "f() end f()", problem: "recursive call" },
      { fault: "local function f(...) end f()", problem: "function with `...`" },
      {
        after: "local function f() repeat",
        fault: "return until true end f()",
        problem: "`return` in a loop",
      },
    ]);
  });

  test("more variables than Lua allows", () => {
    const fault = `local ${names(MAX_LOCALS + 1)} = unpack(KEYS) type(v${MAX_LOCALS})`;
    assertRejected("first", [{ fault, problem: "over 200 variables" }]);
  });
});

// The directive reads a limit from an array. Each kind of limit, here only k, is a function that returns its members.
describe("the directive plainLimit rejects", () => {
  const validKind =
    "local function f() end local function k() return { arity = 0, create = f } end";
  const readLimit = "local g, at = ARGV, 1 local kind, limit = plainLimit(g, at, { k = k })";

  test("a call without arguments", () => {
    assertRejected("first", [{ fault: "plainLimit()", problem: "cannot expand" }]);
  });

  test("a use of the kind as a table", () => {
    const after = `${validKind} ${readLimit}`;
    assertRejected("first", [
      { after, fault: "type(kind)", problem: "kind is no table" },
      { after, fault: "kind.arity = 1", problem: "kind is no table" },
    ]);
  });

  test("a kind whose members it cannot read", () => {
    assertRejected("first", [
      {
        after: "local function k()",
        fault: `local t = {} return t end ${readLimit}`,
        problem: "cannot read the kind k",
      },
      {
        after: "local function k() return {",
        fault: `t = {} } end ${readLimit}`,
        problem: "cannot read the member t",
      },
      {
        after: "local function k()",
        fault: `return {} end ${readLimit}`,
        problem: "needs `create` and `arity`",
      },
    ]);
  });
});

describe("the second stage rejects", () => {
  test("calls at the top level of a file", () => {
    const after = "local A = {} function A.f() end";
    assertRejected("second", [
      { after, fault: "type(1) return A", problem: "only declarations" },
      { after, fault: "local a = A.f() return A", problem: "f is not defined yet" },
    ]);
  });

  test("a function that uses more outer variables than Lua allows", () => {
    const tooMany = names(MAX_UPVALUES + 1);
    const fault = `local ${tooMany} = unpack(KEYS) function A.f() return ${tooMany} end return A`;
    assertRejected("second", [{ after: "local A = {}", fault, problem: "over 60 variables" }]);
  });
});
