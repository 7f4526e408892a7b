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
  const files = Object.entries<string>(readSources()).map(([path, code]) => [path, reformat(code)]);
  assert.equal(link(Object.fromEntries(files), MAIN, USAGE).text, SCRIPT.text);
});

test("the first stage has no function, and no table for a limit, a state or a mode", () => {
  const [firstStage] = SCRIPT.text.split("local F = ");
  assert.doesNotMatch(firstStage!, /\bfunction\b|\b(limit|s|mode)\d*[.[]/);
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

const names = (count: number) => Array.from({ length: count }, (_, at) => `v${at}`).join();
const F = "local function f() end";
const KIND = `${F} local function k() return { arity = 0, create = f } end`;
const PLAIN = "local g, at = ARGV, 1 local kind, limit = plainLimit(g, at, { k = k })";

/** By the text of main.lua: the text of a.lua, with a fault in line 2, and a part of the message. */
const REJECTED: Record<string, [code: string, message: string][]> = {
  "link('a')": [
    ["\nlocal a = 1 // 2", "Write Lua 5.1"],
    ["do local a end\nlocal b = a", "a is an unknown global"],
    ["local arg local function f(...)\nreturn arg end", "arg is an unknown global"],
    ["\nmath.max = nil", "changes the global math"],
    ["\nlocal a = ...", "no file returns a"],
    ["local a\nlocal b = ...", "one list of inputs"],
    ["\nreturn 1", "only its own variables"],
    ["\nif KEYS then return end", "cannot return early"],
    ["\nlocal late return late", "also an output at b.lua:1"],
    ["local late = ...\nlate[1] = 1", "late does not exist yet"],
    [`${F}\nif f() then end`, "cannot inline f here"],
    [`${F}\npcall(f)`, "cannot inline f here"],
    [`\n${F} f = nil`, "cannot inline a function here"],
    ["local function f()\nf() end f()", "recursive call"],
    ["\nlocal function f(...) end f()", "function with `...`"],
    ["local function f() repeat\nreturn until true end f()", "`return` in a loop"],
    [`\nlocal ${names(201)} = unpack(KEYS) type(v200)`, "over 200 variables"],
    ["\nlink('b')", "link cannot stand here"],
    ["\nplainLimit()", "cannot expand"],
    [`${KIND} ${PLAIN}\ntype(kind)`, "kind is no table"],
    [`${KIND} ${PLAIN}\nkind.arity = 1`, "kind is no table"],
    [`local function k()\nlocal t = {} return t end ${PLAIN}`, "cannot read the kind k"],
    [`local function k() return {\nt = {} } end ${PLAIN}`, "cannot read the member t"],
    [`local function k()\nreturn {} end ${PLAIN}`, "needs `create` and `arity`"],
  ],
  "local f = linkOthers() f()": [
    [`${F}\ntype(1) return f`, "only declarations"],
    [`${F}\nlocal a = f() return f`, "f is not defined yet"],
    [
      `\nlocal ${names(61)} = unpack(KEYS) local function f() return ${names(61)} end return f`,
      "over 60 variables",
    ],
  ],
};

for (const [main, cases] of Object.entries(REJECTED)) {
  test(`${main}: unsupported Lua is rejected with its file, its line and a remedy`, () => {
    for (const [code, part] of cases) {
      const files = { "main.lua": main, "b.lua": "local late = {} return late", "a.lua": code };
      const matches = ({ message }: Error) =>
        /^a\.lua:2: .+\. [A-Z].+\.$/.test(message) && message.includes(part);
      assert.throws(() => link(files, "main.lua"), matches, code);
    }
  });
}

test("main.lua must name a file and its outputs correctly", () => {
  const linkWith = (main: string) => () =>
    link({ "main.lua": main, "a.lua": "local x, y return x, y" }, "main.lua");
  assert.throws(linkWith("link('b')"), /main.lua:1: b.lua is missing/);
  assert.throws(linkWith("local y = link('a')"), /main.lua:1: y is not output 1 of a.lua/);
});
