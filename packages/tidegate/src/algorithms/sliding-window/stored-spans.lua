-- The stored form of sliding windows. Twin of stored-counters.ts.
--
-- The three numbers of a state are two clock-aligned counters, which is all that Tidegate 0.1 knows. We keep them up to
-- date, and append the spans of all windows to the value:
--
--   trailer   section of each window | padding | bytes of the whole trailer | 255
--   section   checksum | total | newest span | size of an older span | bytes of the older spans | older spans
--
-- Version 0.1 drops the trailer when it writes a key, or else keeps it as the end of a ledger. In that case its changes
-- show in the checksum of the counters. A window without a valid section is converted from its counters, so both
-- versions can share a key. The checksum is negative and the last byte is 255, because no other number in a value is
-- negative: so neither version can take a trailer for a ledger, nor the reverse.

local Call = require('call')
local KeySpans = require('sliding-window/key-spans')
local Numbers = require('numbers')
local WindowCount = require('window-count')
local WindowSpan = require('sliding-window/window-span')

local StoredSpans = {}

local now, isInRange = Call.now, Numbers.isInRange

-- The start of the current window, the units taken in it, and those taken in the previous one.
local START, COUNT = WindowCount.START, WindowCount.COUNT
local PREVIOUS = 3

local SECTION_FORMAT, SECTION_BYTES = '<dddddHBH', 45
local FOOTER_FORMAT, FOOTER_BYTES = '<HB', 3
local LAST_BYTE = 255

-- The counters

function StoredSpans.advanceCounters(limit, state)
  local passedUs = now - state[START]
  if passedUs >= limit.windowUs then
    state[PREVIOUS] = passedUs < 2 * limit.windowUs and state[COUNT] or 0
    state[COUNT] = 0
    state[START] = now - now % limit.windowUs
  elseif -passedUs > limit.windowUs then
    -- The clock was stepped back.
    state[START] = now - now % limit.windowUs
  end
end

local function withinBounds(count)
  return count < 0 and 0 or count > WindowCount.MAX_COUNT and WindowCount.MAX_COUNT or count
end

-- Adds units to the counter for their time. They are negative if they were given back.
function StoredSpans.count(state, units, time)
  if time >= state[START] then
    state[COUNT] = withinBounds(state[COUNT] + units)
  else
    state[PREVIOUS] = withinBounds(state[PREVIOUS] + units)
  end
end

-- Returns the instant until which version 0.1 counts units. It expects the key to last that long.
function StoredSpans.endOfCounters(limit, state)
  return state[COUNT] > 0 and state[START] + 2 * limit.windowUs
    or state[PREVIOUS] > 0 and state[START] + limit.windowUs
    or 0
end

local function spread(units, first, last)
  return { first = first, last = last, units = units, steps = WindowSpan.countSteps(units, 1) }
end

-- Gives a state one span for each counter, over the part of its window that lies before now.
local function convertCounters(limit, state)
  local start, windowUs = state[START], limit.windowUs
  -- The estimate rounds up, so the first unit of the previous window leaves only after one step.
  local previousFirst = start - windowUs + math.floor((windowUs - 1) / state[PREVIOUS])
  local last = math.max(math.min(now, start + windowUs) - 1, start)
  KeySpans.replaceAll(state, { spread(state[PREVIOUS], previousFirst, start - 1), spread(state[COUNT], start, last) })
end

-- The trailer

local function checksumOf(state)
  return -1 - state[START] - state[COUNT] - state[PREVIOUS]
end

-- Returns the first byte of a value's trailer; the byte after the value if it has none.
function StoredSpans.findTrailer(value)
  local trailerAt = #value + 1
  if #value > SECTION_BYTES then
    local bytes, lastByte = struct.unpack(FOOTER_FORMAT, value, trailerAt - FOOTER_BYTES)
    if lastByte == LAST_BYTE and bytes < #value then
      trailerAt = trailerAt - bytes
    end
  end
  return trailerAt
end

-- Fills a state, which has its counters already, from the section at a byte of `text`. Returns the byte after the
-- section; nil if it is missing, outdated or malformed.
function StoredSpans.readSection(state, text, offset)
  local olderAt = offset + SECTION_BYTES
  if olderAt > #text then
    return nil
  end

  local checksum, total, first, last, units, steps, spanBytes, olderBytes = struct.unpack(SECTION_FORMAT, text, offset)
  local nextAt = olderAt + olderBytes
  local isWhole = nextAt <= #text and KeySpans.isValidSize(spanBytes, olderBytes)
  local hasValidNumbers = isInRange(total) and isInRange(last) and first <= last and steps <= units and units <= total
  if checksum ~= checksumOf(state) or not (isWhole and hasValidNumbers) then
    return nil
  end

  state.total, state.first, state.last, state.units, state.steps = total, first, last, units, steps
  state.older, state.spanBytes = olderBytes > 0 and string.sub(text, olderAt, nextAt - 1) or '', spanBytes
  return nextAt
end

function StoredSpans.encodeSection(state)
  local checksum, olderBytes = checksumOf(state), #state.older
  local first, last, units, steps = state.first, state.last, state.units, state.steps
  local head =
    struct.pack(SECTION_FORMAT, checksum, state.total, first, last, units, steps, state.spanBytes, olderBytes)
  return head .. state.older
end

-- Returns a value with a trailer. Version 0.1 accepts a ledger only if the rest of the value is whole numbers.
function StoredSpans.append(value, sections, hasLedger)
  local padding = hasLedger and string.rep('\0', -(#sections + FOOTER_BYTES) % Numbers.BYTES) or ''
  local footer = struct.pack(FOOTER_FORMAT, #sections + #padding + FOOTER_BYTES, LAST_BYTE)
  return value .. sections .. padding .. footer
end

-- The second stage of the script uses the rest, for all limits of a key at once.

-- Returns a value without its trailer, and the trailer.
function StoredSpans.split(value)
  local trailerAt = StoredSpans.findTrailer(value)
  if trailerAt > #value then
    return value, ''
  end
  return string.sub(value, 1, trailerAt - 1), string.sub(value, trailerAt)
end

function StoredSpans.readAll(limits, states, trailer)
  local offset = 1
  for index = 1, #limits do
    if limits[index].hasSpans then
      offset = offset and StoredSpans.readSection(states[index], trailer, offset)
      if not offset then
        convertCounters(limits[index], states[index])
      end
    end
  end
end

function StoredSpans.appendAll(value, limits, states, hasLedger)
  local sections = ''
  for index = 1, #limits do
    if limits[index].hasSpans then
      sections = sections .. StoredSpans.encodeSection(states[index])
    end
  end
  return sections == '' and value or StoredSpans.append(value, sections, hasLedger)
end

return StoredSpans
