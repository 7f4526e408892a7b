// The linker of the Redis script ignores layout, optimizes, and rejects the Lua that it cannot translate.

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
const names = (count: number) => Array.from({ length: count }, (_, at) => `v${at}`).join();
const EMPTY_F = "local function f() end";
const MODULE = "local A = {} function A.f() end";
const KIND = `${EMPTY_F} local function k() return { arity = 0, create = f } end`;
const PLAIN = "local g, at = ARGV, 1 local kind, limit = plainLimit(g, at, { k = k })";

/** By the text of main.lua: the text of a.lua, with a fault in line 2, and a part of the message. */
const REJECTED: Record<string, [code: string, message: string][]> = {
  "require('a')": [
    ["\nlocal a = 1 // 2", "Write Lua 5.1"],
    ["do local a end\nlocal b = a", "a is an unknown global"],
    ["local arg local function f(...)\nreturn arg end", "arg is an unknown global"],
    ["\nmath.max = nil", "changes the global math"],
    ["\nlocal a = ...", "has no arguments"],
    ["\nlocal C = require('c')", "c.lua is missing"],
    ["local B = require('b')\ntype(B.other)", "b.lua has no field other"],
    ["local B = require('b')\ntype(B)", "B is no table"],
    ["\nreturn 1", "only its module"],
    ["\nif KEYS then return end", "cannot return early"],
    ["local B = require('b')\nB.late[1] = 1", "late does not exist yet"],
    [`${EMPTY_F}\nif f() then end`, "cannot inline f here"],
    [`${EMPTY_F}\npcall(f)`, "cannot inline f here"],
    [`\n${EMPTY_F} f = nil`, "cannot inline a function here"],
    ["local function f()\nf() end f()", "recursive call"],
    ["\nlocal function f(...) end f()", "function with `...`"],
    ["local function f() repeat\nreturn until true end f()", "`return` in a loop"],
    [`\nlocal ${names(201)} = unpack(KEYS) type(v200)`, "over 200 variables"],
    ["\ndo require('b') end", "require cannot stand here"],
    ["\nplainLimit()", "cannot expand"],
    [`${KIND} ${PLAIN}\ntype(kind)`, "kind is no table"],
    [`${KIND} ${PLAIN}\nkind.arity = 1`, "kind is no table"],
    [`local function k()\nlocal t = {} return t end ${PLAIN}`, "cannot read the kind k"],
    [`local function k() return {\nt = {} } end ${PLAIN}`, "cannot read the member t"],
    [`local function k()\nreturn {} end ${PLAIN}`, "needs `create` and `arity`"],
  ],
  "do local A = require('a') A.f() end": [
    [`${MODULE}\ntype(1) return A`, "only declarations"],
    [`${MODULE}\nlocal a = A.f() return A`, "f is not defined yet"],
    [
      `local A = {}\nlocal ${names(61)} = unpack(KEYS) function A.f() return ${names(61)} end return A`,
      "over 60 variables",
    ],
  ],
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
