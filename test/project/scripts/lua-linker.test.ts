// Tests the linker in scripts/lua, which joins Lua files into the one script that Redis runs. The script has two
// stages. The first runs on every call, and has its functions inlined. The second begins at a `require` inside a block
// of main.lua, and defines each function on first use. scripts/lua/README.md describes the Lua that each accepts.

import assert from "node:assert/strict";
import { createRequire } from "node:module";
import { NAMED_SCRIPT } from "tidegate-test-support/manual-redis";
import { test } from "vitest";
import { SCRIPT } from "../../../packages/tidegate/src/stores/redis/script.ts";

const luaparse = createRequire(import.meta.url)("luaparse");
const { link } = await import(new URL("../../../scripts/lua/link.mjs", import.meta.url).href);
const { MAIN, USAGE, readSources } = await import(
  new URL("../../../scripts/lua/sources.mjs", import.meta.url).href
);

/** Lua allows no line break before the arguments of a call. */
const TOKENS_WITHOUT_GAP = ["(", "+"];

/** Puts other spaces and comments between all tokens. */
function reformat(code: string): string {
  const gaps = [" -- return end)\n", "\t", " --[=[ ' ]]\n ]=]", "\r\n", " "];
  const lexer = luaparse.parse(code, { wait: true });
  const parts: string[] = [];

  for (let token = lexer.lex(); token.type !== luaparse.tokenTypes.EOF; token = lexer.lex()) {
    const text = code.slice(...token.range);
    const gap = TOKENS_WITHOUT_GAP.includes(text) ? "" : gaps[parts.length % gaps.length];
    parts.push(gap + text);
  }
  return `${parts.join("")};`;
}

test("the layout and the comments of the files do not change the script", {
  tags: "release",
}, () => {
  const sources = Object.entries<string>(readSources());
  const reformatted = Object.fromEntries(sources.map(([path, code]) => [path, reformat(code)]));

  assert.equal(link(reformatted, MAIN, USAGE).short, SCRIPT.text);
});

test("in the first stage, all functions are inlined and the known tables have become variables", () => {
  const startOfSecondStage = "local F = ";
  const firstStage = NAMED_SCRIPT.split(startOfSecondStage)[0]!;
  // The sources keep these in tables. The linker numbers a name that occurs twice, as in `limit2.size` or `state[1]`.
  const fieldOfKnownTable = /\b(limit|state|mode|result)\d*[.[]/;

  assert.doesNotMatch(firstStage, /\bfunction\b/);
  assert.doesNotMatch(firstStage, fieldOfKnownTable);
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
