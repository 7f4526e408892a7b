-- Shares out leases: units that a node may spend from its memory. They are debited at once, and divided by the demand
-- of all nodes in the last second. Twin of algorithms/lease.ts.

local floor, pack, unpackNumbers, match, sub, LARGEST, now, NODE_SIZE = ...

-- Time for which a node's demand counts, in microseconds.
local DEMAND_US = 1000000
-- Maximum of stored demands. With more nodes the total is too low, but a grant never exceeds the units left.
local MAX_NODES = 128

-- Parsed requests by their text: most requests of a call are alike.
local requests

-- Reads a lease request: "l", the node's id of eight characters, then with commas the units that it can use soon, the
-- smallest useful grant, the largest useful grant (-1: no maximum), the fraction of unclaimed units that is granted on
-- top, and the time in which granted units may be given back, in microseconds. Returns nil for other texts.
local function readLeaseRequest(text)
  requests = requests or {}
  local request = requests[text]
  if not request then
    local node, want, least, most, spare, keepUs = match(text, '^l(........)(%d+),(%d+),(-?%d+),([^,]+),(%d+)$')
    if not node then return nil end
    request = {
      node = node, want = tonumber(want), least = tonumber(least), most = tonumber(most), spare = tonumber(spare),
      keepUs = tonumber(keepUs),
    }
    request.demand = request.want > 0 and pack('<ddc8', now, request.want, node) or ''
    requests[text] = request
  end
  return request
end

-- Replaces the node's demand among those stored in value[first..last]. Returns the total demand in units, and the new
-- stored form of all demands.
local function noteDemand(value, first, last, request)
  local total, count, kept, from = request.want, 0, '', first
  for at = first, last, NODE_SIZE do
    local instant, units, name = unpackNumbers('<ddc8', value, at)
    local age = now - instant
    local isKept = name ~= request.node and age >= 0 and age < DEMAND_US and units > 0 and units < LARGEST
    if isKept and count < MAX_NODES - 1 then
      total, count = total + units, count + 1
    else
      if from < at then kept = kept .. sub(value, from, at - 1) end
      from = at + NODE_SIZE
    end
  end
  if from < last then kept = kept .. sub(value, from, last) end
  return total, kept .. request.demand
end

-- Comparisons are faster than calls of min and max.
local function grantOf(room, request, demand)
  local want, least, most = request.want, request.least, request.most
  if want == 0 or room <= 0 then return 0 end
  local granted = room > demand and want + floor(request.spare * (room - demand)) or floor(room * want / demand)
  if most >= 0 and granted > most and granted > want then granted = most > want and most or want end
  if granted < least and room >= least then granted = least end
  return granted
end

-- Returns the new end of a history. It lasts while granted units may be given back, or else while the demand counts.
local function historyEnd(ends, request, granted)
  if request.want == 0 then return ends end
  local own = now + (granted > 0 and request.keepUs or DEMAND_US)
  return own > ends and own or ends
end

return readLeaseRequest, noteDemand, grantOf, historyEnd
