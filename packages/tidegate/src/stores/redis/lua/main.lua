-- Runs a call: commands for any number of keys, those of each key in order.
--
-- KEYS  policy keys in the order of ARGV, then the keys of their logs, permits and records; all in one Cluster slot.
-- ARGV  number of policies, then for each policy:
--         its rules (the format of the stored numbers), with ";" between limits;
--         its capacities: "100", "100s" for a soft limit, behind ":" a permit's ttl in us, the length of a block in
--         us, or the five boundaries of calendar windows in us;
--         the number of its keys, then the commands of each key:
--           "5", "1,5,?2"  checks of plain limits by their costs; with "?" they only peek;
--           "l…"           a lease request, see leases.lua;
--           "[…]"          a JSON list of any commands. Optional fields are left out or false:
--             t cost, 1 if shadow mode, permit id or "", us in which the units may be given back, record   takes units
--             c cost, 1 if shadow mode                                         takes units, or charges them if denied
--             p cost                                                                                       looks
--             g units, taken at in us (-1: units taken last), record, [cost, units by limit, marks by limit] of a
--               receipt, position in KEYS of a record that answers a denial from then on, for how many us  gives back
--             s actual cost, position of the record in KEYS                                                settles
--             l lease request, units owed, returned leases                                                 leases
--             r permit id     e permit id     z                                    releases, extends, resets
--           ""             none.
--       Then optionally a JSON list of takes of several keys, all or nothing, which run after all other commands:
--       [list of [position in KEYS, cost, 1 if shadow mode], permit id or "", us in which the units may be given back,
--       record].
--       A record is [position in KEYS, ttl in us, request, hash of the limits]. Positions start at 1.
-- Returns integers: now in us, then an answer for each command in order.
--       Check of plain limits: the numbers of each limit. The first is relative to now, and doubled. If the cost was
--         taken, 1 is added in the first limit. The others are as stored, and left out for buckets whose units return
--         after whole microseconds.
--       Lease request: twice the granted units, plus 1 if marks follow; the numbers of each limit after the grant, the
--         first relative to now; and, if refunds have moved the marks, the mark of each limit minus its first number.
--       All others: a status and an instant, then for each key 1 if units were taken, else 0, and for each limit its
--         numbers, its wait in us before the take (-1: never admitted), the units taken and their mark. A mark
--         identifies units, so that exactly these can be given back. Status: 0 denied or not done. 1 admitted or done.
--         2 the record belongs to another request; nothing follows. 3 and 4: like 0 and 1, but from the record, with
--         the current numbers; the instant of 3 is the end of the record. 5 the permit is already held; only the first
--         key follows, then the permit's units and its remaining time in us.
--       If now is outside of a calendar window's boundaries, the script returns only now and changes nothing.

local policies, arg, keyCount, isShort = {}, 1, 0, true
for i = 1, tonumber(ARGV[1]) do
  local rules, capacities, count = ARGV[arg + 1], ARGV[arg + 2], tonumber(ARGV[arg + 3])
  local capacity = tonumber(capacities)
  local policy = capacity and readShortPolicy(rules, capacity)
  if not policy then policy, isShort = { rules = rules }, false end
  policy.capacities, policy.first, policy.last = capacities, arg + 4, arg + 3 + count
  arg, keyCount = policy.last, keyCount + count
  policies[i] = policy
end
local takes = ARGV[arg + 1]
isShort = isShort and not takes
local values = call('MGET', unpack(KEYS, 1, keyCount))

-- The next key: its policy, the policy's number, the position of its commands in ARGV, and its position in KEYS.
local policy, number, at, index = policies[1], 1, policies[1].first, 1

-- Runs the commands of all keys from the next one on, until `run` returns false. Then the next level goes on.
local function runKeys(run)
  while policy do
    if not run(policy, KEYS[index], values[index], ARGV[at]) then return end
    index, at = index + 1, at + 1
    if at > policy.last then
      number = number + 1
      policy = policies[number]
      at = policy and policy.first
    end
  end
end

-- The first level: plain checks of short policies.
if isShort then runKeys(runShortCheck) end
