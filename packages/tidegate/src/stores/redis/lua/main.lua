-- Runs a call: commands for any number of keys, those of each key in order.
--
-- KEYS  policy keys in the order of ARGV, then the keys of their logs, permits and records; all in one Cluster slot.
-- ARGV  number of policies, then for each policy:
--         its choice and "@", if it has one, and its rules (the format of the stored numbers), with ";" between them;
--         its capacities: "100", "100s" for a soft limit, behind ":" a permit's ttl in us, or the five boundaries of
--         calendar windows in us; then "!" and its `blockFor` in us, if it has one;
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
--             b us                                                                                        blocks
--             r permit id     e permit id     z                                    releases, extends, resets
--           ""             none.
--       Then optionally a JSON list of takes of several keys, all or nothing, which run after all other commands:
--       [list of [position in KEYS, cost, 1 if shadow mode], permit id or "", us in which the units may be given back,
--       record].
--       A record is [position in KEYS, ttl in us, request, hash of the limits]. Positions start at 1.
-- Returns integers: now in us, then an answer for each command in order.
--       A check of plain limits, a lease request and a look may begin with a note, which is a text: "!", the rest of
--         the key's block in us, a space, and the choice of its last charge.
--       Check of plain limits: the numbers of each limit. The first is relative to now, and doubled. If the cost was
--         taken, 1 is added in the first limit. The others are as stored, and left out for buckets whose units return
--         after whole microseconds.
--       Lease request: twice the granted units, plus 1 if marks follow; the numbers of each limit after the grant, the
--         first relative to now; and, if refunds have moved the marks, the mark of each limit minus its first number.
--       All others: a status and an instant, then for each key 1 if units were taken, else 0, the rest of its
--         block in us, and for each limit its
--         numbers, its wait in us before the take (-1: never admitted), the units taken and their mark. A mark
--         identifies units, so that exactly these can be given back. Status: 0 denied or not done. 1 admitted or done.
--         2 the record belongs to another request; nothing follows. 3 and 4: like 0 and 1, but from the record, with
--         the current numbers; the instant of 3 is the end of the record. 5 the permit is already held; only the first
--         key follows, then the permit's units and its remaining time in us.
--       If now is outside of a calendar window's boundaries, the script returns only now and changes nothing.
--
-- Each file names its inputs in its first statement, `local a, b = ...`, and its outputs in its last one. `npm run lua`
-- replaces each call of `link` by a file without these two statements, so the files share the variables themselves.
-- `linkAlgorithms` stands for all files in algorithms/ whose inputs are defined by then.
--
-- Defining functions takes a good part of a short call. So the script has levels: each runs the commands that it can,
-- and the next one is defined only if some are left. Most calls end with the first.

local now, reply, sub = link('prelude')
link('short')
local policy, at, isShort = link('arguments')

if policy and isShort and sub(ARGV[at], 1, 1) ~= '[' then
  link('history')
  link('leases')
  link('short-lease')
end

-- Functions, because each may have only 200 local variables.
local function runGeneral()
  link('algorithms')
  linkAlgorithms()
  link('policies')
  local isInCalendar = link('plain-checks')
  if not isInCalendar then return { now } end
  if not policy then return reply end

  local function runCommands()
    link('history')
    link('leases')
    link('entries')
    linkAlgorithms()
    link('extras')
    link('changed-limits')
    link('any-state')
    link('refunds')
    link('commands')
  end
  runCommands()
  return reply
end

return policy and runGeneral() or reply
