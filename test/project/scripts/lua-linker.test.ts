// Tests the linker in scripts/lua, which joins Lua files into the one script that Redis runs. The script has two
// stages. The first runs on every call, and has its functions inlined. The second begins at a `require` inside a block
// of main.lua, and defines each function on first use. scripts/lua/README.md describes the Lua that each accepts.

import assert from "node:assert/strict";
import { createRequire } from "node:module";
import { test } from "vitest";
import { SCRIPT } from "../../../packages/tidegate/src/stores/redis/script.ts";

const luaparse = createRequire(import.meta.url)("luaparse");
const { link } = await import(new URL("../../../scripts/lua/link.mjs", import.meta.url).href);
const { MAIN, USAGE, readSources } = await import(
  new URL("../../../scripts/lua/sources.mjs", import.meta.url).href
);

/** Puts other spaces and comments between all tokens. */
function reformat(code: string): string {
  const gaps = [" -- return end)\n", "\t", " --[=[ ' ]]\n ]=]", "\r\n", " "];
  const lexer = luaparse.parse(code, { wait: true });
  const parts: string[] = [];

  for (let token = lexer.lex(); token.type !== luaparse.tokenTypes.EOF; token = lexer.lex()) {
    const text = code.slice(...token.range);
    // Lua allows no line break before the arguments of a call.
    parts.push(("(+".includes(text) ? "" : gaps[parts.length % gaps.length]) + text);
  }
  return `${parts.join("")};`;
}

test("the layout and the comments of the files do not change the script", {
  tags: "long",
}, () => {
  const sources = Object.entries<string>(readSources());
  const reformatted = Object.fromEntries(sources.map(([path, code]) => [path, reformat(code)]));

  assert.equal(link(reformatted, MAIN, USAGE).text, SCRIPT.text);
});

test("the first stage has no function, and no table for a limit, a state or a mode", () => {
  // The second stage begins with the table F.
  const [firstStage] = SCRIPT.text.split("local F = ");
  assert.doesNotMatch(firstStage!, /\bfunction\b|\b(limit|state|mode|result)\d*[.[]/);
});

test("calls, constants, copies and named arguments cost nothing", () => {
  const code = `local WIDTH = 2
    local function f(key, mode) if mode.isShort then key = 1 end return key .. string.rep('d', WIDTH + 1) end
    local key = KEYS[1] local a = f(key, { isShort = WIDTH > 2 }) return a`;

  assert.equal(
    link({ "main.lua": code }, "main.lua").text,
    "local key = KEYS[1]\nlocal a = key .. 'ddd'\nreturn a",
  );
});

// Pieces of Lua for the cases below.
/** Returns "v0,v1,…". Lua allows a function 200 variables of its own, and 60 of the functions around it. */
const names = (count: number) => Array.from({ length: count }, (_, at) => `v${at}`).join();
const EMPTY_F = "local function f() end";
const MODULE = "local A = {} function A.f() end";
/** The directive `plainLimit` reads a limit from an array. Its kinds, here only `k`, are the algorithms. */
const KIND = `${EMPTY_F} local function k() return { arity = 0, create = f } end`;
const PLAIN = "local g, at = ARGV, 1 local kind, limit = plainLimit(g, at, { k = k })";

/** The text of a.lua, whose fault is in line 2, and a part of the error's message. */
type Rejected = [code: string, message: string];

const IN_FIRST_STAGE: Rejected[] = [
  // Syntax and globals.
  ["\nlocal a = 1 // 2", "Write Lua 5.1"],
  ["do local a end\nlocal b = a", "a is an unknown global"],
  ["local arg local function f(...)\nreturn arg end", "arg is an unknown global"],
  ["\nmath.max = nil", "changes the global math"],
  ["\nlocal a = ...", "has no arguments"],

  // Modules.
  ["\nlocal C = require('c')", "c.lua is missing"],
  ["local B = require('b')\ntype(B.other)", "b.lua has no field other"],
  ["local B = require('b')\ntype(B)", "B is no table"],
  ["\nreturn 1", "only its module"],
  ["\nif KEYS then return end", "cannot return early"],
  ["local B = require('b')\nB.late[1] = 1", "late does not exist yet"],

  // Functions that cannot be inlined, and too many variables.
  [`${EMPTY_F}\nif f() then end`, "cannot inline f here"],
  [`${EMPTY_F}\npcall(f)`, "cannot inline f here"],
  [`\n${EMPTY_F} f = nil`, "cannot inline a function here"],
  ["local function f()\nf() end f()", "recursive call"],
  ["\nlocal function f(...) end f()", "function with `...`"],
  ["local function f() repeat\nreturn until true end f()", "`return` in a loop"],
  [`\nlocal ${names(201)} = unpack(KEYS) type(v200)`, "over 200 variables"],

  // Directives.
  ["\ndo require('b') end", "require cannot stand here"],
  ["\nplainLimit()", "cannot expand"],
  [`${KIND} ${PLAIN}\ntype(kind)`, "kind is no table"],
  [`${KIND} ${PLAIN}\nkind.arity = 1`, "kind is no table"],
  [`local function k()\nlocal t = {} return t end ${PLAIN}`, "cannot read the kind k"],
  [`local function k() return {\nt = {} } end ${PLAIN}`, "cannot read the member t"],
  [`local function k()\nreturn {} end ${PLAIN}`, "needs `create` and `arity`"],
];

const IN_SECOND_STAGE: Rejected[] = [
  [`${MODULE}\ntype(1) return A`, "only declarations"],
  [`${MODULE}\nlocal a = A.f() return A`, "f is not defined yet"],
  [
    `local A = {}\nlocal ${names(61)} = unpack(KEYS) function A.f() return ${names(61)} end return A`,
    "over 60 variables",
  ],
];

/** By the text of main.lua, which puts a.lua into one of the stages. */
const REJECTED = {
  "require('a')": IN_FIRST_STAGE,
  "do local A = require('a') A.f() end": IN_SECOND_STAGE,
};

/** Such as "a.lua:2: The problem. The remedy." */
const PLACE_PROBLEM_AND_REMEDY = /^a\.lua:2: .+\. [A-Z].+\.$/;

for (const [main, cases] of Object.entries(REJECTED)) {
  test(`${main}: unsupported Lua is rejected with its file, its line and a remedy`, () => {
    for (const [code, part] of cases) {
      const files = {
        "main.lua": main,
        "b.lua": "local B = {} B.late = {} return B",
        "a.lua": code,
      };
      const matches = ({ message }: Error) =>
        PLACE_PROBLEM_AND_REMEDY.test(message) && message.includes(part);
      assert.throws(() => link(files, "main.lua"), matches, code);
    }
  });
}

test("the files that require a module share its fields", () => {
  const files = {
    "main.lua": "local A = require('a') local B = require('deep/b') B.add() return A.count",
    "a.lua": "local A = {} A.count = #KEYS return A",
    "deep/b.lua":
      "local A = require('a') local B = {} function B.add() A.count = A.count + 1 end return B",
  };

  assert.equal(
    link(files, "main.lua").text,
    "local count = #KEYS\ncount = count + 1\nreturn count",
  );
});
