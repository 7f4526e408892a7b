-- Functions that many files of the second stage call.

local unpackNumbers, LARGEST, MAX_NUMBERS = ...

local ceil, floor, max, min, match, sub = math.ceil, math.floor, math.max, math.min, string.match, string.sub

-- Reads the numbers of a state; nil if one of them is out of range.
local function readNumbers(width, value, position, format)
  if width > MAX_NUMBERS then
    return nil
  end
  local numbers = { unpackNumbers(format or '<' .. string.rep('d', width), value, position) }
  numbers[width + 1] = nil
  for i = 1, width do
    local number = numbers[i]
    if not (number >= 0 and number < LARGEST) then
      return nil
    end
  end
  return numbers
end

return ceil, floor, max, min, match, sub, readNumbers
