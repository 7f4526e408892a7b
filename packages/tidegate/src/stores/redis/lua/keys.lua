-- The keys of one call of the script. A key is decoded when a command first needs it, stays in memory for the later
-- commands, and is written once at the end. A peek is a command that only reads, so its keys are never written.
--
-- A key is a table with these fields. key-reader.lua fills them, and key-writer.lua stores them.
--
--   name          its name in Redis
--   policy        its policy in this call, see policies.lua
--   limits        the limits of that policy
--   states        for each limit, a list of numbers
--   metadata      its block, the plan of its last check, and the counts of limits that it had before
--   ledger        its holds, refunds and last reset; nil if it has none
--   endedLedger   the stored form of a ledger that has ended, which is written back unchanged; optional
--   record        its closed periods, once a command has needed them; see calendar-window/periods/record.lua
--   unconverted   if it is stored under other limits: the text of that record without the effects of the conversion
--   otherWindows  if it is stored under other calendars: their windows, see calendar-window/periods/windows.lua
--   value         the stored string without its trailer; false if the key is missing
--   trailer       the stored spans of its sliding windows, or ''
--   oldEnd        an instant that its expiry in Redis covers; 0 if that is unknown

local Call = require('call')
local Entries = require('entries')
local KeyReader = require('key-reader')
local KeyWriter = require('key-writer')
local Policies = require('policies')

local Keys = {}

-- By position in KEYS: the keys that a command may have changed, and those that were only peeked at.
local changed = { nil } -- the nil makes room for one key, so that the table need not grow
local peeked = {}

local FOR_PEEK, FOR_CHANGE = true, false

-- Returns the key at a position in KEYS, to change it. It is read on first use, since a retry may not need it.
function Keys.forChange(position)
  local key = changed[position] or KeyReader.read(position, FOR_CHANGE)
  key.unconverted = nil
  changed[position] = key
  return key
end

-- Returns a key for a peek. The caller may advance it to now: either it is never written, or an earlier command has
-- changed it at this same instant.
function Keys.forPeek(position)
  if changed[position] then
    return changed[position]
  end

  local key = peeked[position] or KeyReader.read(position, FOR_PEEK)
  -- A key with a log or permits is read anew for each peek. Otherwise it would skip its ended entries twice.
  if not key.policy.hasEntries then
    peeked[position] = key
  end
  return key
end

-- Returns a key that is never written, and that no other command sees; nil if an earlier command has changed it.
-- The caller may write its record.
function Keys.forRecord(position)
  peeked[position] = nil
  return not changed[position] and KeyReader.read(position, FOR_PEEK) or nil
end

-- Turns a key from forPeek() into one from forChange(). The peek must not have skipped any entries.
function Keys.keepChanges(position, key)
  Entries.allowWrites(key.limits)
  key.unconverted = nil
  changed[position] = key
end

-- Drops all data of a changed key except its closed periods, and returns it as an unused one.
function Keys.clear(position)
  local record = changed[position].record
  Call.values[position], changed[position] = false, nil

  local key = Keys.forChange(position)
  key.record = record
  return key
end

-- Call it once, after the last command.
function Keys.writeChanged()
  for position = 1, #Policies.byKey do
    if changed[position] then
      KeyWriter.write(changed[position])
    end
  end
end

return Keys
