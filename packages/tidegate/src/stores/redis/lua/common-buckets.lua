-- The common numbers of fair shares. Each has a Redis key, which is the first one of the first policy with that bucket.
-- Twin of memory/common-buckets.ts.

local max, pack, match, now, write, values, readNumbers = ...

-- Returns the instant until which a common key is kept: a day after even a debt has returned. Receipts last that long.
local function commonEnd(common) return common[3] + common.fillUs * 2 + 86400000000 end

-- By hash tag. `ahead` has the units of the earlier parts of a take, while its parts are peeked at.
local commons

-- Gives a fair share its common numbers. `position` is that of the policy's first key.
local function readCommon(policy, position)
  local limit, tag, value = policy.limits[1], match(KEYS[position], '^[^}]*'), values[position]
  commons = commons or {}
  if not commons[tag] then
    local common = value and #value == 40 and readNumbers(5, value, 1, '<ddddd')
    common, value = common or { 0, 0, 0, 0, 0 }, common and value or string.rep('\0', 40)
    common.key, common.value, common.ahead = KEYS[position], value, 0
    common.fillUs = limit.capacity * limit.period / limit.units
    common.before, commons[tag] = common[3] > 0 and commonEnd(common) or 0, common
  end
  limit.common, policy.common = commons[tag], commons[tag]
end

-- Copies the common numbers back from the state of a key.
local function publish(common, s)
  common[1], common[2], common[3], common[4], common[5] = s[1], s[2], s[3], s[4], s[5]
end

local function writeCommons()
  for _, common in pairs(commons) do
    local value = pack('<ddddd', unpack(common))
    if value ~= common.value then write(common.key, value, max(commonEnd(common), common[5], now), common.before) end
  end
end

return commons, readCommon, publish, writeCommons
