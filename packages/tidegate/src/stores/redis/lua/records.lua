-- Records: answers stored under request ids. Twin of memory/recorded-answers.ts.
--
-- Format: a letter: "A" allowed, "D" denied, "S" settled, "U" undone. As doubles: the end of the record, its ttl, the
-- instant of the answer, and the length of the parts. The request, and the hash of its limits. Then for each part: its
-- Redis key, its rules, its cost, the count of the numbers of its answer, and these numbers.

local now, reply, filled, pack, unpackNumbers, sub, call, LARGEST, EXPIRY_SLACK_MS, values, DETAILS = ...

local HEAD, PART, FLAGGED_PART = '<c1ddddss', '<Hc0sdH', '<Hc0sdHd'

-- Reads a record by its number, which is its position in KEYS. Returns its letter, its end, its ttl, its instant, the
-- positions of its parts and after them, its request and its hash; nil if it has expired or is malformed.
local function readRecord(number)
  local value = values[number]
  if not value then
    return nil
  end
  local isRead, status, ends, ttlUs, at, length, asked, hash, from = pcall(unpackNumbers, HEAD, value)
  if not (isRead and (status == 'A' or status == 'S' or status == 'D' or status == 'U')) then
    return nil
  end
  if not (ends > now and ends < LARGEST and ttlUs > 0 and at >= 0 and at < LARGEST) then
    return nil
  end
  if from + length ~= #value + 1 then
    -- A later version may have other numbers. Its decision holds, and its parts are ignored.
    if (from + length - #value - 1) % 8 ~= 0 then
      return nil
    end
    length, hash = 0, ''
  end
  return status, ends, ttlUs, at, from, from + length, asked, hash
end

-- Returns the stored form of a part whose answer is in the reply from `first` on.
local function partText(key, rules, cost, first)
  local count = filled - first + 1
  return pack(PART .. string.rep('d', count), #key, key, rules, cost, count, unpack(reply, first, filled))
end

local function writeRecord(number, status, ttlUs, asked, hash, parts)
  local value = pack(HEAD, status, now + ttlUs, ttlUs, now, #parts, asked, hash) .. parts
  values[number] = value
  call('SET', KEYS[number], value, 'PX', string.format('%d', ttlUs / 1000 + 1 + EXPIRY_SLACK_MS))
end

-- Changes the status of a record, and its end if there is one.
local function changeRecord(number, status, ends)
  local key = KEYS[number]
  values[number] = status .. (ends and pack('<d', ends) .. sub(values[number], 10) or sub(values[number], 2))
  if not ends then
    return call('SETRANGE', key, '0', status)
  end
  call('SET', key, values[number], 'PX', string.format('%d', (ends - now) / 1000 + 1 + EXPIRY_SLACK_MS))
end

-- Reads the part of a record at a position. Returns the position of the next part, the Redis key, the rules, the cost,
-- the flags of the answer, and the position of its numbers, which begin with the flags.
local function readPart(number, position)
  local key, rules, cost, count, flags, after = unpackNumbers(FLAGGED_PART, values[number], position)
  return after + 8 * count - 8, key, rules, cost, flags, after - 8
end

-- Returns the receipt in the answer for a part of the same rules, as giveBack() takes it.
local function readReceipt(policy, cost, number, flags, from)
  local value, marks, lacking = values[number], { 0 }, flags % (2 * DETAILS) >= DETAILS and {}
  for i = 1, #policy.limits do
    if lacking then
      local units, mark = unpackNumbers('<dd', value, from + 8 * (policy.width + 3 * i + 1))
      lacking[i], marks[i] = cost - units, mark
    else
      marks[i] = unpackNumbers('<d', value, from + 8 * policy.marks[i])
    end
  end
  return marks, lacking
end

return readRecord, partText, writeRecord, changeRecord, readPart, readReceipt
