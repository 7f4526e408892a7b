-- Runs a call: commands for any number of keys, those of each key in order.
--
-- KEYS  policy keys in the order of ARGV, then the keys of records, then those of logs and permits; all in one slot.
--       The common bucket of a fair share is a policy key without commands, see common-buckets.lua.
-- ARGV  number of policies, then for each policy:
--         its choice and "@", if it has one, and its rules (the format of the stored numbers), with ";" between them;
--         its capacities: "100", "100s" for a soft limit, behind ":" a permit's ttl in us, or the five boundaries of
--         calendar windows in us, or the refill, the weight and the guarantee of a fair share; then
--         "!" and its `blockFor` in us, if it has one;
--         the number of its keys, then for each key:
--           "5", "1,5,?2"  checks of plain limits by their costs; with "?" they only peek;
--           "l…"           a lease request, see leases.lua;
--           ""             its commands are in the list.
--         If that holds for all of its keys, their number is negative, and nothing follows.
--       Then optionally the list, in JSON: the number of records, then the commands. A command is its letter, the
--       number of its parts and of its arguments, three values for each part, and the arguments. A part has the
--       position of its key in KEYS and its cost. Its third value is true in shadow mode; for "s" and "e" it is the
--       number of a record to look at. Else it is false. Optional arguments are left out or false:
--         t  permit id or "", whether it is new, us in which the units may be given back, record       takes units
--         c                                                                 takes units, or charges them if denied
--         p                                                                                                  looks
--         g  taken at in us (-1: units taken last), marks by limit, units lacking by limit, number of a record that
--            answers a denial from then on, for how many us, record                                     gives back
--         s  permit id; the cost is the true one, or false                                                 settles
--         e  permit id, whether all limits have permits                                                    extends
--         l  lease request, units owed, returned leases                                                     leases
--         b  us                                                                                               blocks
--         z                                                                                                 resets
--       A record is four arguments: its number, its ttl in us, the request, the hash of the limits. Numbers and
--       positions start at 1.
-- Returns integers: now in us, then an answer for each command in order, those of the list last.
--       A check of plain limits, a lease request and a look may begin with a note, which is a text: "!", the rest of
--         the key's block in us, a space, and the choice of its last charge.
--       Check of plain limits: the numbers of each limit. The first is relative to now, and doubled. If the cost was
--         taken, 1 is added in the first limit. The others are as stored, and left out for buckets whose units return
--         after whole microseconds.
--       Lease request: twice the granted units, plus 1 if marks follow; the numbers of each limit after the grant, the
--         first relative to now; and, if refunds have moved the marks, the mark of each limit minus its first number.
--       All others: a status, then the answer for each part, see stores/part-answer.ts. Status: 0 denied or not done.
--         1 admitted or done. 2 the record belongs to another request; nothing follows. 3 and 4: like 0 and 1, but
--         from the record, with the current numbers. 5 the permit is already held. 6 and 7: like 0 and 1, as recorded.
--         From 3 on, three numbers follow the status: the instant of the answer (for 3 the end of the record), and the
--         units and the remaining us of the permit, or 0.
--       If now is outside of a calendar window's boundaries, the script returns only now and changes nothing.
--
-- Each file names its inputs in its first statement, `local a, b = ...`, and its outputs in its last one. `npm run lua`
-- replaces each call of `link` by a file without these two statements, so the files share the variables themselves.
-- `linkAlgorithms` stands for all files in algorithms/ whose inputs are defined by then.
--
-- Defining functions takes a good part of a short call. So the script has levels: each runs the commands that it can,
-- and the next one is defined only if some are left. Most calls end with the first.

local now, reply = link('prelude')
link('short')
local policy, isShort, list, listAt = link('arguments')

if policy and isShort then
  link('history')
  link('leases')
  link('short-lease')
end

if list[listAt] and isShort and not policy then
  link('short-lists')
end

-- Functions, because each may have only 200 local variables.
local function runGeneral()
  link('algorithms')
  linkAlgorithms()
  link('policies')
  local isInCalendar = link('plain-checks')
  if not isInCalendar then return { now } end
  if not (policy or list[listAt]) then return reply end
  -- selene: allow(unused_variable)
  local commons, publish, writeCommons = link('common-buckets')
  if commons and not policy then
    link('short-shares')
  end

  local function runCommands()
    link('history')
    link('leases')
    link('entries')
    linkAlgorithms()
    link('extras')
    link('changed-limits')
    link('refunds')
    link('any-state')
    link('key-state')
    link('records')
    link('answers')
    link('take')
    link('reservations')
    link('commands')
  end
  if policy or list[listAt] then runCommands() end
  if commons then writeCommons() end
  return reply
end

return (policy or list[listAt]) and runGeneral() or reply
