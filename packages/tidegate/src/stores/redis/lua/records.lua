-- Records: answers stored under request ids. Twin of memory/recorded-answers.ts.
--
-- Format: a letter: "A" admitted, "D" denied, "S" settled, "U" undone. As doubles: the end of the record, its ttl, the
-- instant of the answer, and the length of the parts. The request, and the hash of its limits. Then for each part: its
-- Redis key, its rules, its cost, the count of the numbers of its answer, and these numbers.

local now, reply, filled, pack, unpackNumbers, sub, call, floor, LARGEST, EXPIRY_SLACK_MS, keyCount, DETAILS = ...

local HEAD, PART = '<c1ddddss', '<Hc0sdH'
-- Bytes of a head without its texts.
local HEAD_SIZE = 35

-- Formats of doubles, by their count.
local DOUBLES = setmetatable({}, {
  __index = function(formats, count)
    formats[count] = string.rep('d', count)
    return formats[count]
  end,
})

-- The values of records. They follow the policy keys in KEYS.
local stored = {}

local function loadRecords(count)
  if count > 0 then stored = call('MGET', unpack(KEYS, keyCount + 1, keyCount + count)) end
end

-- Reads a record by its number; nil if it has expired or is malformed.
local function readRecord(number)
  local value = stored[number]
  if not value or #value < HEAD_SIZE then return nil end
  local isRead, status, ends, ttlUs, at, length, asked, hash, from = pcall(unpackNumbers, HEAD, value)
  if not (isRead and (status == 'A' or status == 'S' or status == 'D' or status == 'U')) then return nil end
  if not (ends > now and ends < LARGEST and ttlUs > 0 and at >= 0 and at < LARGEST) then return nil end
  if from + length ~= #value + 1 then
    -- A later version may have other numbers. Its decision holds, and its parts are ignored.
    if (from + length - #value - 1) % 8 ~= 0 then return nil end
    length, hash = 0, ''
  end
  return { status = status, ends = ends, ttlUs = ttlUs, at = at, asked = asked, hash = hash, from = from,
    to = from + length }
end

-- Returns the stored form of a part whose answer is in the reply from `first` on.
local function partText(state, cost, first)
  local key, count = state.key, filled - first + 1
  return pack(PART .. DOUBLES[count], #key, key, state.policy.rules, cost, count, unpack(reply, first, filled))
end

-- Expiries as text, by the end of the record. Most records of a call end at the same instant.
local expiries = {}

local function expiryOf(ends)
  expiries[ends] = expiries[ends] or string.format('%.0f', floor(ends / 1000) + EXPIRY_SLACK_MS)
  return expiries[ends]
end

local function writeRecord(number, status, ttlUs, asked, hash, parts)
  stored[number] = pack(HEAD, status, now + ttlUs, ttlUs, now, #parts, asked, hash) .. parts
  call('SET', KEYS[keyCount + number], stored[number], 'PXAT', expiryOf(now + ttlUs))
end

-- Changes the status of a record, and its end if there is one.
local function changeRecord(number, status, ends)
  local key, value = KEYS[keyCount + number], stored[number]
  stored[number] = ends and status .. pack('<d', ends) .. sub(value, 10) or status .. sub(value, 2)
  if ends then call('SET', key, stored[number], 'PXAT', expiryOf(ends))
  else call('SET', key, stored[number], 'KEEPTTL') end
end

-- Reads the part of a record at a position. Returns the position of the next part, the Redis key, the rules, the cost,
-- and the numbers of the answer.
local function readPart(number, position)
  local key, rules, cost, count, from = unpackNumbers(PART, stored[number], position)
  local answer = { unpackNumbers('<' .. DOUBLES[count], stored[number], from) }
  answer[count + 1] = nil
  return from + 8 * count, key, rules, cost, answer
end

-- Returns the receipt in the answer for a part of the same rules, as giveBack() takes it.
local function receiptOf(policy, cost, answer)
  local marks, lacking = {}, answer[1] % (2 * DETAILS) >= DETAILS and {}
  for i = 1, #policy.limits do
    local at = policy.width + 3 * i + 1
    if lacking then lacking[i], marks[i] = cost - answer[at + 1], answer[at + 2]
    else marks[i] = answer[1 + policy.ats[i] + (policy.kinds[i].mark or 0)] end
  end
  return marks, lacking
end

return loadRecords, readRecord, partText, writeRecord, changeRecord, readPart, receiptOf
