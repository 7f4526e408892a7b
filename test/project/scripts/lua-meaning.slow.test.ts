// The linker in scripts/lua rewrites Lua in two ways: it inlines the functions of a script's first stage, and defines
// those of the second stage on first use. Neither may change what a program means. So each program here runs in a real
// Redis as written and as linked, and the results must be equal. The programs compute nothing useful: each packs the
// constructs of its title that a rewrite could get wrong.

import assert from "node:assert/strict";
import { fc } from "tidegate-test-support/fast-check";
import { type RedisServer, startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { sized } from "tidegate-test-support/size";
import { afterAll, beforeAll, describe, test } from "vitest";

const { link } = await import(new URL("../../../scripts/lua/link.mjs", import.meta.url).href);

/** Declarations at the top level of a file, and the statements that use them. */
type Program = readonly [declarations: string, statements: string];

const PROGRAMS: Record<string, Program> = {
  "comments and semicolons": [
    "local function f(--[[ a, ]] x) if x then return 1 -- it fits\n end; --[==[\nreturn 3 ]] ]==] return 2; end;",
    "local a = f(KEYS); local b = f(\n); return a, b",
  ],
  "strings with code": [
    String.raw`local function f(x) if x then return 'end', "x -- f(x)", '\0001\'\\\x41é', ')' end end`,
    "local a, b, c, d = f(1) return a, b, c, d, [[\r\n  return x\r\n]], 'a\\\nb', #{ '}', type '=' }",
  ],
  "hidden and captured names": [
    "local n = #KEYS local function f(a, b) local x = a .. n do local a = b .. x x = a end return x, type(a) end",
    "local n, a, b, type = n + 1, n + 2, n + 3, n + 4 local x, x2 = f(b, a) local x = f(x, n) return x, x2, type",
  ],
  "assigned parameters": [
    "local function f(x, y) x = x or y y = 0 return x end",
    "local a, b = KEYS[1], #KEYS + 5 local c = f(a, b) return a, b, c",
  ],
  "an argument that the function changes": [
    "local n = 1 local function g() n = n + 1 end local function f(x) local y = x g() return y + n end",
    "local a = f(n) return a, n",
  ],
  "arguments with effects, also unused and surplus ones": [
    "local t, pop = { 1, 2, 3, 4, 5, 6 }, table.remove local function f(a, _, c) return c .. a .. a, pop(t) end",
    "local a = f(pop(t), pop(t), pop(t), pop(t)) return a, #t",
  ],
  "precedence and numbers": [
    "local N, Z = -2, 0 local function f(x) return x * 3, x ^ 2, -x, 1 - (x - 1) end",
    "local a, b, c, d = f(N - 1) return a, b, c, d, (2 ^ 3) ^ 2, 2 ^ N, N % 3, 1 / -Z, 1 / Z, 0x10, 1e21, 1 .. 2",
  ],
  "too many and too few results": [
    "local function f(x) if x == 1 then return elseif x == 2 then return unpack({ 7, 8, 9 }) end end",
    "local s = '' for i = 1, 3 do local _, b = f(i) s = s .. tostring(b) end local c, d = (f(2)) return s, c, d",
  ],
  "parentheses that keep one value": [
    "local t = { 1, 2 } local function f(_, b) return b end",
    "local a = f((unpack(t) --[[ ( ]] )) local b = f(unpack(t) --[[)]]) return a, b, #{ (unpack(t)) }, 1 and unpack(t)",
  ],
  "keys and methods named like a parameter": [
    "local function f(len) return { len = len, [len] = len:len(), ['end'] = 1 } end",
    "local t = f('ab'); ('x'):len() return t.len, t.ab, t['end']",
  ],
  "tables that are shared, or have unknown keys": [
    "local function f(s, at) s[at+1] = s[at] end",
    `local a = { 1 } local b = { 2 } local c = { 3, [1] = 4 } local d = { a } f(a, 1) f(b, #KEYS + 1) f(c, 1)
     local e = { 5 } f(e, 1) return d[1][2], b[2], c[2], unpack(e, 1, 3)`,
  ],
  "formulas in expressions": [
    "local n = #KEYS local function twice(x) return x + x end local function f(a, b) return twice(a) - b * n end",
    "local a = 2 n = n + 3 return f(a - 1, a + 1) * 2, not f(n, 1), (f(f(1, 2), 3))",
  ],
  "a function that returns a table or nil": [
    "local function f(x) if x == 1 then return nil elseif x == 2 then return { b = x } end return { a = x, b = 0 } end",
    `local s = '' for i = 1, 3 do local t = f(i) if not t then t = { a = 'a' } end t = { a = t.b, b = t.a }
     if t then s = s .. tostring(t.a) .. tostring(t.b) end end return s`,
  ],
  "loops around a call and in a function": [
    "local function f(x) while true do x = x + 1 if true then break end x = 0 end if x > 2 then return x end end",
    "local n = 0 repeat local old = n local a = f(n) n = n + 1 until a and old > 3 return n",
  ],
};

/** Programs whose functions cannot be inlined, so that only the second stage accepts them. */
const SECOND_STAGE: Record<string, Program> = {
  "varargs and recursion": [
    "local function f(n, ...) if n == 0 then return select('#', ...), (...) end return f(n - 1, n, ...) end",
    "local function g(n) for i = 1, n do return i + g(n - 1) end return 0 end return g(3), f(3)",
  ],
  "closures, methods and assigned functions": [
    "local F, n = {}, 1 local function f() return 1 end",
    `local a = 1 local b = a function F:add() a = a + n return self == F end function f() return 2 end
     return F:add(), a, b, f()`,
  ],
};

/** The meaning of the linker's directive `plainLimit`, as an ordinary function. */
const PLAIN_LIMIT = `local function plainLimit(given, at, kinds)
  local kind = kinds[given[at]]()
  return kind, (kind.create(unpack(given, at + 1, at + kind.arity)))
end`;
/** Reads three limits from a list, in which the tag of each kind is followed by its parameters. */
const KINDS = `
  local function one() return { arity = 2, create = function(a, b) return { b = b or a } end, add = 1 } end
  local function two() return { arity = 1, create = function(a) if a then return { b = -a } end end } end
  local given, at, s = { 'x', 1, false, 'z', 2, 'y', 3, 4 }, 1, ''
  while true do
    local kind, limit = plainLimit(given, at, { x = one, y = one, z = two })
    s, at = s .. limit.b + (kind.add or 0) .. tostring(limit.c), at + 1 + kind.arity
    if at > #given then break end
  end
  return s`;

/** Fills each gap of a template with a random text. */
function lua(parts: TemplateStringsArray, ...gaps: fc.Arbitrary<unknown>[]) {
  return fc.tuple(...gaps).map((texts) => String.raw(parts, ...texts));
}

/**
 * Draws the body of a function, which may call `callee`. It has few names, so that they often collide. `x` is any
 * expression with a number as its value. INCR reveals an expression that is evaluated twice, or out of order.
 */
function randomBlock(callee: string) {
  const name = fc.constantFrom("a", "b", "c");
  const place = fc.oneof(name, name, fc.constantFrom("t.a", "t[1]"));
  const digit = fc.constantFrom("1", "2", "3");
  const operator = fc.constantFrom("+", "-", "and", "or");
  const sum = lua`${digit} ${operator} (${place} ${operator} ${place})`;
  const x = fc.oneof(place, place, digit, sum, fc.constant("redis.call('INCR', 'n')"));
  const simple = fc.oneof(
    lua`local ${name}, ${name} = ${x}, ${x}`,
    lua`local t = { a = ${x}, ${x} }`,
    lua`${place}, ${place} = ${x}, ${x}`,
    lua`local ${name}, ${name} = ${fc.constant(callee)}(${x}, ${x}, t)`,
    lua`if ${x} > ${x} + 2 then out = out .. ${x} end`,
  );
  const statement = fc.oneof(
    { arbitrary: simple, weight: 4 },
    lua`if ${x} < ${x} then ${simple} return ${x}, ${x}, out else ${simple} end`,
    lua`for ${name} = 1, 2 do ${simple} ${simple} end`,
  );
  return lua`${statement} ${statement} ${statement} ${statement} return ${x}, ${x}, out, a, b, c`;
}

/** The statements may call f, which may call g, which may call swap. DEL resets the counter of INCR. */
const randomProgram = fc.tuple(
  lua`local a, b, c, t, out = redis.call('DEL', 'n') * 0, 5, 6, { 7, a = 8 }, ''
    local function swap(a, b) return b, a end
    local function g(b, c, t) ${randomBlock("swap")} end
    local function f(a, b) ${randomBlock("g")} end`,
  randomBlock("f"),
);

const linkAsFirstStage = (code: string): string => link({ "main.lua": code }, "main.lua").text;

/** A file belongs to the second stage if main.lua requires it inside a block. */
function linkAsSecondStage([declarations, statements]: Program): string {
  const files = {
    "main.lua": "do local Other = require('other') return Other.run() end",
    "other.lua": `local Other = {} ${declarations}\nfunction Other.run() ${statements} end return Other`,
  };
  return link(files, "main.lua").text;
}

/** Wraps a program so that it returns the type and the text of each result. Redis would convert the values. */
function withResultsAsText(code: string): string {
  const show =
    "local t = { ... } for i = 1, select('#', ...) do t[i] = type(t[i]) .. tostring(t[i]) end return t";
  return `return (function(...) ${show} end)((function() ${code} end)())`;
}

describe("linking keeps the meaning", { skip: withoutRedis }, () => {
  let redis: RedisServer;
  beforeAll(async () => {
    redis = await startRedis();
  });
  afterAll(() => redis.stop());

  const evaluate = (code: string) => redis.client.eval(withResultsAsText(code), 0);

  async function assertSame(written: string, linked: string) {
    assert.deepEqual(await evaluate(linked), await evaluate(written));
  }

  const inSecondStage = (program: Program) =>
    assertSame(program.join("\n"), linkAsSecondStage(program));

  async function inBothStages(program: Program) {
    await assertSame(program.join("\n"), linkAsFirstStage(program.join("\n")));
    await inSecondStage(program);
  }

  for (const [name, program] of Object.entries(PROGRAMS)) test(name, () => inBothStages(program));
  for (const [name, program] of Object.entries(SECOND_STAGE))
    test(name, () => inSecondStage(program));
  test("plain limits", () => assertSame(PLAIN_LIMIT + KINDS, linkAsFirstStage(KINDS)));
  test("random programs", () =>
    fc.assert(fc.property(randomProgram, inBothStages), { numRuns: sized(2_000, 50) }));
});
