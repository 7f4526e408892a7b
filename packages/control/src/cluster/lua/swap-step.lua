-- Replaces a step of the history by compare and swap. A writer that loses the swap appends its data as a line instead.
-- Returns 1 if the caller is done, and 0 if it must read the step again: nothing was written, or it must merge lines.

local stepKey = KEYS[1]
-- The version is '' for a step that did not exist. `merged` contains the first `mergedLines` lines of the stored step.
local expectedVersion, merged, ttlMs, mergedLines = ARGV[1], ARGV[2], ARGV[3], tonumber(ARGV[4])
-- The line is '' if the stored step already has the caller's data.
local line, versionLength, maxUnmergedBytes = ARGV[5], tonumber(ARGV[6]), tonumber(ARGV[7])

-- Returns the rest of a string after its first `count` lines, starting with a line break; '' if it has no more lines.
local function skipLines(lines, count)
  local lineBreak = 0
  for _ = 1, count do
    lineBreak = string.find(lines, '\n', lineBreak + 1, true)
    if not lineBreak then
      break
    end
  end
  return lineBreak and string.sub(lines, lineBreak) or ''
end

-- Unlike GET, MGET does not fail on a value of another type.
local stored = redis.call('MGET', stepKey)[1] or ''
-- A damaged step may start with any bytes, so only hex digits count as its version.
local version = string.match(string.sub(stored, 1, versionLength), '^%x*')

if version == expectedVersion or stored == '' then
  local appendedMeanwhile = skipLines(stored, mergedLines)
  redis.call('SET', stepKey, merged .. appendedMeanwhile, 'PX', ttlMs)
  return appendedMeanwhile == '' and 1 or 0
end

if line == '' then
  return 1
end
if #stored > maxUnmergedBytes then
  return 0
end

-- The writer that appends the first line must merge all lines, so later writers are done.
local hasAppendedLines = string.find(stored, '\n', 1, true)
redis.call('SET', stepKey, stored .. '\n' .. line, 'PX', ttlMs)
return hasAppendedLines and 1 or 0
