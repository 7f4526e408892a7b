-- Numbers in stored values, which are little-endian doubles. Another program may have written a key, so each number is
-- checked when it is read. Instants and waits are such numbers too, in microseconds.

local Numbers = {}

Numbers.BYTES = 8

-- Upper bound for stored numbers. Doubles hold all whole numbers below it exactly.
Numbers.LARGEST = 2 ^ 53

-- Infinity: the wait for a cost above the capacity.
Numbers.NEVER = 2 ^ 1024

-- More numbers than any stored value has, but fewer than Lua can unpack at once (about 8,000).
Numbers.MAX_UNPACKED = 7000

-- Also false for NaN.
function Numbers.isInRange(number)
  return number >= 0 and number < Numbers.LARGEST
end

-- Whether a text is long enough for `count` numbers from byte `offset` on.
function Numbers.fitIn(text, offset, count)
  return #text >= offset + (Numbers.BYTES * count - 1)
end

-- Returns the format of `count` numbers, for struct.pack() and struct.unpack().
function Numbers.formatOf(count)
  return '<' .. string.rep('d', count)
end

-- Returns a list of `count` numbers from byte `offset` on, or nil if one is out of range. The text must be long enough.
-- A caller that has the `format` already may pass it, for speed.
function Numbers.read(text, offset, count, format)
  if count > Numbers.MAX_UNPACKED then
    return nil
  end

  local numbers = { struct.unpack(format or Numbers.formatOf(count), text, offset) }
  -- struct.unpack() has also returned the next offset.
  numbers[count + 1] = nil

  for index = 1, count do
    local number = numbers[index]
    if not Numbers.isInRange(number) then
      return nil
    end
  end
  return numbers
end

function Numbers.zeros(count)
  local numbers = { nil, nil, nil, nil } -- the nils make room for most states, so the table need not grow
  for index = 1, count do
    numbers[index] = 0
  end
  return numbers
end

-- Returns the later of two instants. Unlike math.max(), it costs no call: `npm run generate` inlines it.
function Numbers.later(instant, other)
  return instant > other and instant or other
end

return Numbers
