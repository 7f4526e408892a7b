-- One span of a sliding window: a table with the times of its `first` and `last` request, its `units`, and the number
-- of equal `steps` in which they are taken to have come. Twin of window-span.ts. All times are in microseconds.

local WindowSpan = {}

local MAX_STEPS = 65535

-- Returns the steps of a span whose requests have one `cost` each.
function WindowSpan.countSteps(units, cost)
  local steps = cost == 1 and units or math.floor(units / cost + 0.5)
  return steps > MAX_STEPS and MAX_STEPS or steps
end

-- Returns the units that a span has taken at one instant, on average.
function WindowSpan.unitsPerStep(span)
  return span.first == span.last and span.units or span.units / span.steps
end

-- The only step of a span is at its end.
local function gapsOf(span)
  return span.steps > 1 and span.steps - 1 or 1
end

local function stepsUpTo(span, time)
  if time >= span.last then
    return span.steps
  elseif time < span.first then
    return 0
  end
  local count = span.steps - math.ceil((span.last - time) * gapsOf(span) / (span.last - span.first))
  return count > 0 and count or 0
end

local function unitsInSteps(span, count)
  return count == 0 and 0 or count == span.steps and span.units or math.floor(span.units * count / span.steps)
end

-- Returns the units that were taken up to and including `time`.
function WindowSpan.unitsUpTo(span, time)
  local count = stepsUpTo(span, time)
  local units = unitsInSteps(span, count)
  return units
end

-- The inverse of unitsUpTo(): returns the time by which `units` were taken.
function WindowSpan.timeOfUnit(span, units)
  if units == 1 and span.steps > 1 then
    return span.first
  end

  -- With very large numbers, rounding can leave either result one too low.
  local step = math.min(math.ceil(units * span.steps / span.units), span.steps)
  local reachedUnits = unitsInSteps(span, step)
  if reachedUnits < units then
    step = step + 1
  end

  local time = span.last - math.floor((span.steps - step) * (span.last - span.first) / gapsOf(span))
  local reachedSteps = stepsUpTo(span, time)
  return reachedSteps < step and time + 1 or time
end

-- Returns the part of a span after `time`, less `given` units. It may have no units.
function WindowSpan.cut(span, time, given)
  local passed = WindowSpan.unitsUpTo(span, time)
  local units = span.units - passed - given
  local steps = math.min(span.steps - stepsUpTo(span, time), units)
  local first = passed > 0 and WindowSpan.timeOfUnit(span, passed + 1) or span.first
  return { first = first, last = span.last, units = units, steps = steps }
end

return WindowSpan
