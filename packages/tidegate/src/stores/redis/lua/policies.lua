-- Reads the policies of a call, as the second stage needs them.

local find, sub, given, kindOf, NO_METADATA = ...

-- By position in KEYS: the policy of each key.
local policyOf = { nil }

-- Reads the policy at given[from], whose keys follow those of the policies before it. Its values begin with `header`,
-- then follow `width` numbers in `format`: `length` bytes in all. `kinds`, `ats` and `marks` have, by limit, its kind
-- and the indexes of its first number and of its mark. `shift` leads from a key's position to its checks in `given`.
local function readPolicy(from)
  local header, at, last, width = given[from + 1], from + 2, from + given[from], 0
  local chosen, limits, kinds, ats, marks = find(header, '@', 1, true) or 0, { nil }, { nil }, { nil }, { nil }
  local choice, rules = chosen > 0 and sub(header, 1, chosen - 1) or '', sub(header, chosen + 1, -2)
  local policy = {
    header = header,
    choice = choice,
    rules = rules,
    limits = limits,
    kinds = kinds,
    ats = ats,
    marks = marks,
    metadata = choice == '' and NO_METADATA
      or { choice = choice, blockedUntil = 0, inactiveUntil = 0, isShared = true },
    shift = last - 1 - #policyOf,
    blockUs = 0,
    width = 0,
    length = 0,
    format = '',
  }
  local i = 0
  while at < last do
    if given[at] == 'soft' then
      limits[i].soft, at = true, at + 1
    elseif given[at] == 'watch' then
      policy.isWatched, at = true, at + 1
    elseif given[at] == 'block' then
      policy.blockUs, at = given[at + 1], at + 2
    else
      local kind = kindOf(given[at])
      local limit = kind.create(unpack(given, at + 1, at + kind.arity))
      if limit.kind == 'tb' then
        limit.isBucket = given[at] == 'tb'
      end
      i, at = i + 1, at + 1 + kind.arity
      limits[i], kinds[i], ats[i], marks[i] = limit, kind, width + 1, width + 1 + (kind.mark or 0)
      width = width + kind.width
      if limit.isBucket then
        policy.hasBucket = true
      end
      if limit.kind == 'cc' then
        policy.hasPermits = true
      else
        policy.hasCounts = true
      end
      if limit.suffix then
        policy.hasEntries, limit.__index = true, limit
      end
    end
  end
  policy.width, policy.length, policy.format = width, #header + 8 * width, '<' .. string.rep('d', width)
  if policy.hasPermits and choice == '' then
    -- The value of a key after its last permit. A missing key is the same, and takes less time.
    policy.vacant = header .. string.rep('\0', 8 * width)
  end
  while given[at] ~= nil and given[at] ~= '' do
    policyOf[#policyOf + 1], at = policy, at + 1
  end
  return policy
end

return policyOf, readPolicy
