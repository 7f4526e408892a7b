-- Tallies: named totals of a key, which start anew in each window on the clock. certain-excess.lua counts denials in
-- them. Each is an entry in the key's ledger (ledger.lua), beside the holds of its reservations:
--
--   start of its window | total | 0 | end | its name

local Call = require('call')
local Ledger = require('ledger')

local Tallies = {}

local now = Call.now
local ENTRY_FORMAT, ENTRY_BYTES, HOLD_NAME = Ledger.ENTRY_FORMAT, Ledger.ENTRY_BYTES, Ledger.HOLD_NAME

-- An entry has eight characters for its name, so a shorter one is padded with spaces.
local NAME_FORMAT = '%-8s'

-- Adds to a tally, and returns its new total. The addition has these fields:
--   name, windowUs   the tally, and the length of its windows
--   minTotal         a smaller total is first raised to this
--   amount           what is then added
function Tallies.add(key, addition)
  local ledger = Ledger.open(key)
  local ownName = string.format(NAME_FORMAT, addition.name)
  local ownStart = now - now % addition.windowUs
  local ownEnd = ownStart + addition.windowUs

  local ownTotal, kept = addition.minTotal, ''
  for offset = 1, #ledger.entries, ENTRY_BYTES do
    local start, total, _, ends, name = struct.unpack(ENTRY_FORMAT, ledger.entries, offset)
    if name == ownName then
      if start == ownStart and ends == ownEnd then
        ownTotal = math.max(ownTotal, total)
      end
    elseif name == HOLD_NAME or ends > now then
      -- Tallies that have ended are dropped. Holds are left to holds.lua.
      kept = kept .. string.sub(ledger.entries, offset, offset + ENTRY_BYTES - 1)
    end
  end

  ownTotal = ownTotal + addition.amount
  ledger.entries = kept .. struct.pack(ENTRY_FORMAT, ownStart, ownTotal, 0, ownEnd, ownName)
  ledger.ends = math.max(ledger.ends, ownEnd)
  return ownTotal
end

return Tallies
