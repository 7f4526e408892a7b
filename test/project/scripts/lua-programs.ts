// Lua programs whose meaning the linker must keep; lua-meaning.slow.test.ts runs them. They compute nothing useful.
// The comment of each names the mistakes of a rewrite that would change its results.

export interface Program {
  /** The top level of a file. */
  readonly declarations: string;
  /** The code that uses the declarations, and returns the results. */
  readonly statements: string;
}

export const INLINABLE_PROGRAMS: Record<string, Program> = {
  // Taking a comment for a parameter or a return, or losing a statement after a semicolon.
  "comments and semicolons": {
    declarations: `
      local function f(--[[ a, ]] x)
        if x then return 1 -- it fits
        end; --[==[
        return 3 ]] ]==] return 2;
      end;`,
    statements: `
      local a = f(KEYS); local b = f(
      ); return a, b`,
  },

  // Taking the text of a string for code, or changing its escapes and line breaks.
  "strings with code": {
    declarations: String.raw`
      local function f(x)
        if x then return 'end', "x -- f(x)", '\0001\'\\\x41é', ')' end
      end`,
    statements: `
      local a, b, c, d = f(1)
      return a, b, c, d, [[\r\n  return x\r\n]], 'a\\\nb', #{ '}', type '=' }`,
  },

  // Letting the caller's n, a, b, x or type replace the variable of that name in the function.
  "hidden and captured names": {
    declarations: `
      local n = #KEYS
      local function f(a, b)
        local x = a .. n
        do
          local a = b .. x
          x = a
        end
        return x, type(a)
      end`,
    statements: `
      local n, a, b, type = n + 1, n + 2, n + 3, n + 4
      local x, x2 = f(b, a)
      local x = f(x, n)
      return x, x2, type`,
  },

  // Assigning to the caller's variables in place of the parameters.
  "assigned parameters": {
    declarations: `
      local function f(x, y)
        x = x or y
        y = 0
        return x
      end`,
    statements: `
      local a, b = KEYS[1], #KEYS + 5
      local c = f(a, b)
      return a, b, c`,
  },

  // Reading the argument after the function has changed it.
  "an argument that the function changes": {
    declarations: `
      local n = 1
      local function increment() n = n + 1 end
      local function f(x)
        local before = x
        increment()
        return before + n
      end`,
    statements: `
      local result = f(n)
      return result, n`,
  },

  // Evaluating an argument twice, out of order, or not at all.
  "arguments with effects, also unused and surplus ones": {
    declarations: `
      local stack, pop = { 1, 2, 3, 4, 5, 6 }, table.remove
      local function f(a, _, c) return c .. a .. a, pop(stack) end`,
    statements: `
      local a = f(pop(stack), pop(stack), pop(stack), pop(stack))
      return a, #stack`,
  },

  // Dropping parentheses, or computing a constant as JavaScript would.
  "precedence and numbers": {
    declarations: `
      local NEGATIVE, ZERO = -2, 0
      local function f(x) return x * 3, x ^ 2, -x, 1 - (x - 1) end`,
    statements: `
      local a, b, c, d = f(NEGATIVE - 1)
      return a, b, c, d,
        (2 ^ 3) ^ 2, 2 ^ NEGATIVE, NEGATIVE % 3,
        1 / -ZERO, 1 / ZERO,
        0x10, 1e21, 1 .. 2`,
  },

  // Leaving an old value where a result is missing, or keeping a surplus one.
  "too many and too few results": {
    declarations: `
      local function f(x)
        if x == 1 then return
        elseif x == 2 then return unpack({ 7, 8, 9 }) end
      end`,
    statements: `
      local seconds = ''
      for i = 1, 3 do
        local _, second = f(i)
        seconds = seconds .. tostring(second)
      end
      local c, d = (f(2))
      return seconds, c, d`,
  },

  // Dropping the parentheses that cut a list to its first value, or finding some in a comment.
  "parentheses that keep one value": {
    declarations: `
      local list = { 1, 2 }
      local function secondOf(_, b) return b end`,
    statements: `
      local a = secondOf((unpack(list) --[[ ( ]] ))
      local b = secondOf(unpack(list) --[[)]])
      return a, b, #{ (unpack(list)) }, 1 and unpack(list)`,
  },

  // Putting the argument in place of a key or a method.
  "keys and methods named like a parameter": {
    declarations: `
      local function f(len)
        return { len = len, [len] = len:len(), ['end'] = 1 }
      end`,
    statements: `
      local t = f('ab');
      ('x'):len()
      return t.len, t.ab, t['end']`,
  },

  // Replacing a table by variables, although not all of its uses are known.
  "tables that are shared, or have unknown keys": {
    declarations: "local function copyUp(list, at) list[at+1] = list[at] end",
    statements: `
      local shared = { 1 }
      local byUnknownKey = { 2 }
      local withKeyTwice = { 3, [1] = 4 }
      local holder = { shared }
      copyUp(shared, 1)
      copyUp(byUnknownKey, #KEYS + 1)
      copyUp(withKeyTwice, 1)
      local unpacked = { 5 }
      copyUp(unpacked, 1)
      return holder[1][2], byUnknownKey[2], withKeyTwice[2], unpack(unpacked, 1, 3)`,
  },

  // Dropping the parentheses around a function that is one expression, or reading the old n.
  "formulas in expressions": {
    declarations: `
      local n = #KEYS
      local function twice(x) return x + x end
      local function f(a, b) return twice(a) - b * n end`,
    statements: `
      local a = 2
      n = n + 3
      return f(a - 1, a + 1) * 2, not f(n, 1), (f(f(1, 2), 3))`,
  },

  // Keeping a field of an earlier table, or swapping two fields one after the other.
  "a function that returns a table or nil": {
    declarations: `
      local function f(x)
        if x == 1 then return nil
        elseif x == 2 then return { b = x } end
        return { a = x, b = 0 }
      end`,
    statements: `
      local fields = ''
      for i = 1, 3 do
        local t = f(i)
        if not t then t = { a = 'a' } end
        t = { a = t.b, b = t.a }
        if t then fields = fields .. tostring(t.a) .. tostring(t.b) end
      end
      return fields`,
  },

  // Breaking out of the wrong loop, or hiding a variable from `until`.
  "loops around a call and in a function": {
    declarations: `
      local function f(x)
        while true do
          x = x + 1
          if true then break end
          x = 0
        end
        if x > 2 then return x end
      end`,
    statements: `
      local n = 0
      repeat
        local old = n
        local a = f(n)
        n = n + 1
      until a and old > 3
      return n`,
  },
};

/** Programs whose functions cannot be inlined, so that only the second stage accepts them. */
export const SECOND_STAGE_PROGRAMS: Record<string, Program> = {
  // Losing arguments, or calling a function before it is defined.
  "varargs and recursion": {
    declarations: `
      local function f(n, ...)
        if n == 0 then return select('#', ...), (...) end
        return f(n - 1, n, ...)
      end`,
    statements: `
      local function g(n)
        for i = 1, n do return i + g(n - 1) end
        return 0
      end
      return g(3), f(3)`,
  },

  // Taking b for a copy that follows a, confusing F with the linker's own table, or calling the first f.
  "closures, methods and assigned functions": {
    declarations: `
      local F, n = {}, 1
      local function f() return 1 end`,
    statements: `
      local a = 1
      local b = a
      function F:add()
        a = a + n
        return self == F
      end
      function f() return 2 end
      return F:add(), a, b, f()`,
  },
};

/** The meaning of the linker's directive `plainLimit`, as an ordinary function. */
export const PLAIN_LIMIT = `
  local function plainLimit(given, at, kinds)
    local kind = kinds[given[at]]()
    return kind, (kind.create(unpack(given, at + 1, at + kind.arity)))
  end`;

/** Reads three limits from a list, in which the tag of each kind is followed by its parameters. */
export const READS_LIMITS = `
  local function binary()
    return { arity = 2, create = function(a, b) return { b = b or a } end, add = 1 }
  end
  local function unary()
    return { arity = 1, create = function(a) if a then return { b = -a } end end }
  end

  local given, at, fields = { 'x', 1, false, 'z', 2, 'y', 3, 4 }, 1, ''
  while true do
    local kind, limit = plainLimit(given, at, { x = binary, y = binary, z = unary })
    fields, at = fields .. limit.b + (kind.add or 0) .. tostring(limit.c), at + 1 + kind.arity
    if at > #given then break end
  end
  return fields`;
