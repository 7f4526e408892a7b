-- Shares out leases: units that a node may spend from its memory. They are debited at once, and divided by the demand
-- of all nodes in the last second. Twin of algorithms/lease.ts.

local floor, pack, unpackNumbers, match, sub, LARGEST, now, HOLD, HOLD_SIZE, MAX_HOLDS = ...

-- Time for which a node's demand counts, in microseconds.
local DEMAND_US = 1000000

-- Parsed requests by their text: most requests of a call are alike.
local requests

-- Reads a lease request: "l", the node's id of eight characters, then with commas the units that it can use soon, the
-- units that its oldest check lacks, the largest useful grant (-1: no maximum), the fraction of unclaimed units that is
-- granted on top, the time in which granted units may be given back, in microseconds, the units that the node keeps,
-- those that its waiting checks will spend, and the smallest useful grant. Returns nil for other strings.
local function readLeaseRequest(text)
  requests = requests or {}
  local request = requests[text]
  if not request then
    local node, want, minUnits, maxUnits, spare, keepUs, held, waiting, smallest =
      match(text, '^l(........)(%d+),(%d+),(-?%d+),([^,]+),(%d+),(%d+),(%d+),(%d+)$')
    if not node then return nil end
    request = {
      node = node, want = tonumber(want), minUnits = tonumber(minUnits), maxUnits = tonumber(maxUnits),
      spare = tonumber(spare), keepUs = tonumber(keepUs), held = tonumber(held), waiting = tonumber(waiting),
      smallest = tonumber(smallest),
    }
    requests[text] = request
  end
  return request
end

-- Reads the holds in value[first..last] besides the node's own. Returns the demand of all nodes, the units that others
-- hold, and the stored form of their holds.
local function otherHolds(value, first, last, request)
  local total, others, count, kept, from = request.want, 0, 0, '', first
  for at = first, last, HOLD_SIZE do
    local instant, units, own, ends, name = unpackNumbers(HOLD, value, at)
    local isKept = name ~= request.node and ends > now and units >= 0 and units < LARGEST and own >= 0 and own < LARGEST
    if isKept and count < MAX_HOLDS - 1 then
      others, count = others + own, count + 1
      if instant <= now and now - instant < DEMAND_US then total = total + units end
    else
      if from < at then kept = kept .. sub(value, from, at - 1) end
      from = at + HOLD_SIZE
    end
  end
  if from < last then kept = kept .. sub(value, from, last) end
  return total, others, kept
end

-- Comparisons are faster than calls of min and max.
local function computeGrant(room, request, demand, heldByOthers)
  local want, minUnits, maxUnits = request.want, request.minUnits, request.maxUnits
  if want == 0 or room <= 0 or room < request.smallest then return 0 end
  local unclaimed = room > demand + heldByOthers and room - demand - heldByOthers or 0
  local granted = room > demand and want + floor(request.spare * unclaimed) or floor(room * want / demand)
  if maxUnits >= 0 and granted > maxUnits and granted > want then granted = maxUnits > want and maxUnits or want end
  local awaited = request.waiting - request.held
  if awaited > want then awaited = want end
  if granted < awaited then granted = awaited < room and awaited or room end
  if granted < minUnits and room >= minUnits then granted = minUnits end
  return granted < request.smallest and request.smallest or granted
end

-- Returns the node's hold after a grant, and its end: it lasts while units may be given back, or else while the demand
-- counts. Returns '' and 0 if the node has none.
local function packHold(request, granted)
  local units = request.held + granted
  if units == 0 and request.want == 0 then return '', 0 end
  local last = now + (units > 0 and request.keepUs > DEMAND_US and request.keepUs or DEMAND_US)
  if units >= request.waiting then units = units - request.waiting end
  return pack(HOLD, now, request.want, units, last, request.node), last
end

return readLeaseRequest, otherHolds, computeGrant, packHold
