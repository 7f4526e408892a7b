-- Parses the rules with which a stored value names its limits. That is needed only if the limits of a key have changed.
-- Twin of algorithms/state/stored-rules.ts.
--
-- The rules have one text for each limit, with ";" between them. A limit gets these fields from its text:
--
--   text                      needsSameId   countId                   id        rule
--   "burst=tb,100000,1,50"    false         "burst=tb,100000,1,50"    "burst"   "tb,100000,1,50"
--   "~fw,60000000"            true          "fw,60000000"             "/1m"     "fw,60000000"
--
-- The rule is the algorithm with its window or rate: under equal rules, a state means the same. The id is the name of
-- the limit, or else a slash and its period. A limit that `needsSameId` never continues a count of another id.

local Algorithms = require('algorithms')
local CalendarWindow = require('calendar-window/arithmetic')
local Numbers = require('numbers')
local Reply = require('reply')

local Rules = {}

-- Returns a duration in the largest unit that divides it, such as "90m"; nil if none does.
local function formatDuration(durationUs)
  local units = { { 'd', 86400e6 }, { 'h', 3600e6 }, { 'm', 60e6 }, { 's', 1e6 }, { 'ms', 1e3 } }
  for _, unit in ipairs(units) do
    local name, unitUs = unpack(unit)
    if durationUs % unitUs == 0 then
      return durationUs / unitUs .. name
    end
  end
  return nil
end

-- Returns the id of a limit whose text has none. To leave out the usual id saves most keys its bytes.
local function impliedId(limit)
  if limit.kind == 'calendar-window' then
    return CalendarWindow.impliedId(limit.rule)
  elseif limit.kind == 'bucket' then
    return '/1s'
  elseif limit.kind == 'concurrency' then
    return '/concurrency'
  end
  return '/' .. (limit.windowUs and formatDuration(limit.windowUs) or limit.rule)
end

-- Sets the fields in the table above.
local function setIdentity(limit, text)
  limit.text = text
  limit.needsSameId = string.sub(text, 1, 1) == '~'
  limit.countId = limit.needsSameId and string.sub(text, 2) or text
  limit.rule = string.match(limit.countId, '[^=]*$')
  limit.id = string.match(limit.countId, '^(.*)=') or impliedId(limit)
end

-- Returns the captures of a pattern as a list of numbers; nil if it does not match, or if one is out of range.
local function numbersIn(rule, pattern)
  local numbers = { string.match(rule, pattern) }
  for index = 1, #numbers do
    numbers[index] = tonumber(numbers[index])
    if numbers[index] == 0 or numbers[index] >= Numbers.LARGEST then
      return nil
    end
  end
  return numbers[1] and numbers
end

local function createKnownLimit(rule)
  -- A rule begins with the code of its algorithm, except that of a calendar window.
  local code = string.find(rule, '^6c') and 'cw' or string.sub(rule, 1, 2)
  local algorithm = Algorithms.find(code)
  local arguments = algorithm and algorithm.parseRule(rule, numbersIn)
  if not arguments then
    return nil
  end

  local limit = algorithm.create(0, unpack(arguments))
  limit.algorithm = algorithm
  if limit.kind == 'bucket' then
    limit.capacity, limit.isTokenBucket = tonumber(string.match(rule, '%d+$')), code == 'tb'
  end
  return limit
end

-- The rules of later versions begin with the width of their state, as in "3xy,...", so that we can skip that state.
-- Such a limit has no `kind`, and the reply tells the client that a count was skipped.
local function createUnknownLimit(rule)
  local width = string.match(rule, '^(%d%d?)%l')
  if not width then
    return nil
  end
  Reply.hasSkippedCount = true
  return { algorithm = { width = tonumber(width), mark = 1 } }
end

-- Returns the limit of a text. Only the rule of a bucket has a capacity; that of other limits is 0. Returns nil for any
-- other string: the values of other programs must not be misread.
function Rules.parseLimit(text)
  local rule = string.match(text, '[^=~]*$')
  local limit = createKnownLimit(rule) or createUnknownLimit(rule)
  if limit then
    setIdentity(limit, text)
  end
  return limit
end

-- Gives the limits of a policy the fields from its rules, unless they have them already.
function Rules.nameLimits(policy)
  if policy.limits[1].rule then
    return
  end

  local nextText = string.gmatch(policy.rules, '[^;]+')
  for _, limit in ipairs(policy.limits) do
    setIdentity(limit, nextText())
  end
end

return Rules
