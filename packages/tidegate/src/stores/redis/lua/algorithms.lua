-- The algorithms by their kind, on this server's clock. Each has its Lua in its folder of algorithms/, beside its twin
-- in TypeScript: a differential test keeps the two equal, so change both.
--
-- A limit is a table with the numbers of its algorithm. Its state is `width` numbers, in the same order as in
-- TypeScript: s[at], s[at + 1] and so on. limit.entries is the key of a log or of permits. Members of every kind:
--   width                                 count of numbers in the state
--   create(capacity, ...)                 returns a limit, from the `arity` arguments of toLua() in definition.ts
--   decode(rule, numbersIn)               the arguments of `create` after the capacity, if the rule is of this kind
--   advance(limit, s, at)                 brings the state to now
--   wait(limit, s, at, cost)              us until the cost is allowed; NEVER if it is above the capacity
--   take(limit, s, at, units, permit)     takes units that are left
--   charge(limit, s, at, units)           takes units even if none are left; a bucket up to twice its capacity
--   give(limit, s, at, units, mark)       gives back units; a bucket returns by how many us later units return earlier
--   consumed(limit, s, at)                units in use
--   unusedFrom(limit, s, at)              the instant from which the state is as if never used, or any past one
--   find, release, extend(limit, s, at, id)   only of permits: return the units and the end of one; nil if not held
--   mark                                  offset of the number that identifies units just taken; 0 if left out
--   period                                1 if the first number of the state is the start of a period
-- plain-checks.lua lists the plain kinds. The linker inlines their `create`, `advance`, `wait`, `take`, `consumed` and
-- `unusedFrom` there, so these follow the rules for the first stage in scripts/lua/README.md.

local tokenBucket, fixedWindow, slidingWindow, calendarWindow, slidingLog, concurrency = ...

local knownKinds = { tb = nil }

-- Returns the members of a kind; false for a kind of a later version.
local function kindOf(name)
  knownKinds[name] = knownKinds[name]
    or (name == 'tb' or name == 'lb') and tokenBucket()
    or name == 'fw' and fixedWindow()
    or name == 'sw' and slidingWindow()
    or name == 'cw' and calendarWindow()
    or name == 'sl' and slidingLog()
    or name == 'cc' and concurrency()
  return knownKinds[name]
end

return kindOf
