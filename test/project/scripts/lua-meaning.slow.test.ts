// The linker in scripts/lua rewrites Lua in two ways: it inlines the functions of a script's first stage, and defines
// those of the second stage on first use. Neither may change what a program means. So each program here runs in a real
// Redis as written and as linked, and the results must be equal.

import assert from "node:assert/strict";
import { fc } from "tidegate-test-support/fast-check";
import { type RedisServer, startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { sized } from "tidegate-test-support/size";
import { afterAll, beforeAll, describe, test } from "vitest";
import {
  INLINABLE_PROGRAMS,
  PLAIN_LIMIT,
  type Program,
  READS_LIMITS,
  SECOND_STAGE_PROGRAMS,
} from "./lua-programs.ts";

const { link } = await import(new URL("../../../scripts/lua/link.mjs", import.meta.url).href);

/** Fills each gap of a template with a random text. */
function lua(parts: TemplateStringsArray, ...gaps: fc.Arbitrary<unknown>[]) {
  return fc.tuple(...gaps).map((texts) => String.raw(parts, ...texts));
}

// The pieces of random programs. There are few names, so that they often collide.
const name = fc.constantFrom("a", "b", "c");
const variable = fc.oneof(name, name, fc.constantFrom("t.a", "t[1]"));
const digit = fc.constantFrom("1", "2", "3");
const operator = fc.constantFrom("+", "-", "and", "or");
const formula = lua`${digit} ${operator} (${variable} ${operator} ${variable})`;
/** Reveals an expression that is evaluated twice, or out of order. */
const nextCount = fc.constant("redis.call('INCR', 'n')");
const value = fc.oneof(variable, variable, digit, formula, nextCount);

/** Draws the body of a function, which may call `callee`. */
function randomBlock(callee: string) {
  const simple = fc.oneof(
    lua`local ${name}, ${name} = ${value}, ${value}`,
    lua`local t = { a = ${value}, ${value} }`,
    lua`${variable}, ${variable} = ${value}, ${value}`,
    lua`local ${name}, ${name} = ${fc.constant(callee)}(${value}, ${value}, t)`,
    lua`if ${value} > ${value} + 2 then out = out .. ${value} end`,
  );
  const statement = fc.oneof(
    { arbitrary: simple, weight: 4 },
    lua`if ${value} < ${value} then ${simple} return ${value}, ${value}, out else ${simple} end`,
    lua`for ${name} = 1, 2 do ${simple} ${simple} end`,
  );
  return lua`${statement} ${statement} ${statement} ${statement} return ${value}, ${value}, out, a, b, c`;
}

/** The statements may call f, which may call g, which may call swap. DEL resets the counter of INCR. */
const randomProgram = fc
  .tuple(
    lua`local a, b, c, t, out = redis.call('DEL', 'n') * 0, 5, 6, { 7, a = 8 }, ''
    local function swap(a, b) return b, a end
    local function g(b, c, t) ${randomBlock("swap")} end
    local function f(a, b) ${randomBlock("g")} end`,
    randomBlock("f"),
  )
  .map(([declarations, statements]): Program => ({ declarations, statements }));

const textOf = ({ declarations, statements }: Program) => `${declarations}\n${statements}`;

const linkAsFirstStage = (code: string): string => link({ "main.lua": code }, "main.lua").short;

/** A file belongs to the second stage if main.lua requires it inside a block. */
function linkAsSecondStage({ declarations, statements }: Program): string {
  const files = {
    "main.lua": "do local Other = require('other') return Other.run() end",
    "other.lua": `local Other = {} ${declarations}\nfunction Other.run() ${statements} end return Other`,
  };
  return link(files, "main.lua").short;
}

/** Wraps a program so that it returns the type and the text of each result. Redis would convert the values. */
function withResultsAsText(code: string): string {
  return `
    local function runProgram() ${code} end
    local function describeAll(...)
      local results = { ... }
      for i = 1, select('#', ...) do results[i] = type(results[i]) .. tostring(results[i]) end
      return results
    end
    return describeAll(runProgram())`;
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

  async function assertSameInSecondStage(program: Program) {
    await assertSame(textOf(program), linkAsSecondStage(program));
  }

  async function assertSameInBothStages(program: Program) {
    await assertSame(textOf(program), linkAsFirstStage(textOf(program)));
    await assertSameInSecondStage(program);
  }

  for (const [title, program] of Object.entries(INLINABLE_PROGRAMS)) {
    test(title, () => assertSameInBothStages(program));
  }

  for (const [title, program] of Object.entries(SECOND_STAGE_PROGRAMS)) {
    test(title, () => assertSameInSecondStage(program));
  }

  test("plain limits", () =>
    assertSame(PLAIN_LIMIT + READS_LIMITS, linkAsFirstStage(READS_LIMITS)));

  test("random programs", () =>
    fc.assert(fc.property(randomProgram, assertSameInBothStages), { numRuns: sized(2_000, 50) }));
});
