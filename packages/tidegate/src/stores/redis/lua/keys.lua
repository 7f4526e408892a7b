-- Reads stored values into tables, and writes the changed ones back at the end of the call. The value of a key is:
--
--   optional metadata | rules | "|" | the state of each limit, as doubles | optional ledger
--
-- See metadata.lua, rules.lua and ledger.lua. The rest of the second stage receives a key as a table with these fields:
--
--   name          its name in Redis
--   policy        its policy in this call, see policies.lua
--   limits        the limits of that policy
--   states        for each limit, a list of numbers
--   metadata      its block, the plan of its last charge, and the counts of limits that it had before
--   ledger        its holds, refunds and last reset; nil if it has none
--   endedLedger   the stored form of a ledger that has ended, which is written back unchanged; optional
--   value         the stored string; false if the key is missing
--   oldEnd        an instant that its expiry in Redis covers; 0 if that is unknown

local Call = require('call')
local ChangedLimits = require('changed-limits')
local Entries = require('entries')
local Expiry = require('expiry')
local Ledger = require('ledger')
local Metadata = require('metadata')
local Numbers = require('numbers')
local Policies = require('policies')
local Reply = require('reply')

local Keys = {}

local now = Call.now

-- By position in KEYS: the keys that a command may have changed, and those that were only peeked at.
local changed = { nil }
local peeked = {}

-- Returns the instant from which all limits of a key are as if never used, or any past one.
local function allUnusedFrom(key)
  local latest, limits = 0, key.policy.limits
  for index = 1, #limits do
    local limit = limits[index]
    local instant = limit.algorithm.unusedFrom(limit, key.states[index])
    if instant > latest then
      latest = instant
    end
  end
  return latest
end

-- Returns the states of a policy's limits from byte `offset` on, or nil if they are malformed; and the next offset.
local function readStates(policy, value, offset)
  local states, limits = { nil }, policy.limits
  for index = 1, #limits do
    local algorithm = limits[index].algorithm
    local state = Numbers.read(value, offset, algorithm.width, algorithm.format)
    if not state then
      states = nil
      break
    end
    states[index] = state
    offset = offset + Numbers.BYTES * algorithm.width
  end
  return states, offset
end

-- Reads a value that begins with the header of the key's policy, as most do. Returns false for any other.
local function readUsualValue(key)
  local policy, value = key.policy, key.value
  local statesAt = #policy.header + 1
  if not Numbers.fitIn(value, statesAt, policy.width) or string.find(value, policy.header, 1, true) ~= 1 then
    return false
  end

  local states, ledgerAt = readStates(policy, value, statesAt)
  if not states then
    return false
  end
  key.states, key.metadata = states, policy.metadata

  local statesEnd = allUnusedFrom(key)
  local ledgerEnd = ledgerAt <= #value and Ledger.load(key, ledgerAt) or 0
  key.oldEnd = Numbers.later(ledgerEnd, statesEnd)
  return true
end

-- Reads a value with metadata of its own, or with other limits. Returns false if it is malformed.
local function readUnusualValue(key)
  local policy, value = key.policy, key.value
  local rulesAt = Metadata.read(key)
  if not rulesAt then
    return false
  end

  local statesAt = rulesAt + #policy.rules + 1
  local hasSameRules = string.sub(value, rulesAt, statesAt - 1) == policy.rules .. '|'
  local states, ledgerAt
  if hasSameRules and Numbers.fitIn(value, statesAt, policy.width) then
    states, ledgerAt = readStates(policy, value, statesAt)
  else
    states, ledgerAt = ChangedLimits.carryOver(key, rulesAt)
  end
  if not states then
    return false
  end

  key.states = states
  if ledgerAt <= #value then
    Ledger.load(key, ledgerAt)
  end
  return true
end

-- Makes a key one that was never used. A log or permits may be left over from a value that is gone.
local function startUnused(key, isPeek)
  key.states, key.metadata = { nil }, Metadata.NONE
  for index = 1, #key.limits do
    local limit = key.limits[index]
    key.states[index] = Numbers.zeros(limit.algorithm.width)
    if limit.entries and not isPeek then
      Entries.delete(limit.entries)
    end
  end
end

local function readKey(position, isPeek)
  local policy, name = Policies.byKey[position], KEYS[position]
  local key = {
    name = name,
    policy = policy,
    limits = policy.limits,
    states = nil,
    metadata = Metadata.NONE,
    ledger = nil,
    value = Call.values[position],
    oldEnd = 0,
  }
  if policy.hasEntries then
    Entries.bindLimits(key, isPeek)
  end

  if key.value then
    local isRead = readUsualValue(key)
    if isRead or readUnusualValue(key) then
      return key
    end
    -- Another program, or a later version, has written this value.
    Reply.hasSkippedCount = true
  end
  startUnused(key, isPeek)
  return key
end

-- Returns the key at a position in KEYS, to change it. It is read on first use, since a retry may not need it.
function Keys.forChange(position)
  local key = changed[position] or readKey(position, false)
  changed[position] = key
  return key
end

-- Returns a key for a peek. The caller may advance it to now: either it is never written, or an earlier command has
-- changed it at this same instant.
function Keys.forPeek(position)
  if changed[position] then
    return changed[position]
  end

  local key = peeked[position] or readKey(position, true)
  -- A key with a log or permits is read anew for each peek. Otherwise it would skip its ended entries twice.
  if not key.policy.hasEntries then
    peeked[position] = key
  end
  return key
end

-- Turns a key from forPeek() into one from forChange(). The peek must not have skipped any entries.
function Keys.keepChanges(position, key)
  Entries.allowWrites(key.limits)
  changed[position] = key
end

-- Drops all data of a key, and returns it as an unused one.
function Keys.clear(position)
  Call.values[position], changed[position] = false, nil
  return Keys.forChange(position)
end

-- Returns the new value of a key, and the instant until which its metadata or its ledger is needed.
local function encodeValue(key)
  local header, neededUntil = key.policy.header, 0
  if key.metadata ~= key.policy.metadata then
    header, neededUntil = Metadata.encodeHeader(key)
  end

  local states, limits = '', key.policy.limits
  for index = 1, #limits do
    states = states .. struct.pack(limits[index].algorithm.format, unpack(key.states[index]))
  end

  local ledger = key.ledger
  if ledger and now < ledger.ends then
    local ledgerText = Ledger.encode(key)
    return header .. states .. ledgerText, Numbers.later(ledger.ends, neededUntil)
  end
  return header .. states .. (not ledger and key.endedLedger or ''), neededUntil
end

-- Lets the logs and permits of a key expire with its states. Without units they are gone already.
local function expireEntries(key, statesEnd, hasChanged)
  for index = 1, #key.limits do
    local limit = key.limits[index]
    local needsExpiry = limit.entries and (hasChanged or limit.mayLackExpiry)
    if needsExpiry and key.states[index][Entries.UNITS] > 0 then
      Expiry.write(limit.entries, nil, statesEnd, 0)
    end
  end
end

local function writeKey(key)
  local value, neededUntil = encodeValue(key)
  local unusedFrom = allUnusedFrom(key)
  local statesEnd = Numbers.later(unusedFrom, now)
  local newEnd = Numbers.later(neededUntil, statesEnd)

  -- A new key that is still unused is not worth storing.
  if newEnd == now and not key.value then
    return
  end
  if value == key.policy.vacantValue then
    redis.call('DEL', key.name)
    return
  end

  local hasChanged = value ~= key.value
  if hasChanged then
    Expiry.write(key.name, value, newEnd, key.oldEnd)
  end
  if key.policy.hasEntries then
    expireEntries(key, statesEnd, hasChanged)
  end
end

function Keys.writeChanged()
  for position = 1, #Policies.byKey do
    if changed[position] then
      writeKey(changed[position])
    end
  end
end

return Keys
