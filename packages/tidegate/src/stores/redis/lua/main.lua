-- Runs a call: commands for any number of keys, those of each key in order.
--
-- KEYS  policy keys in the order of ARGV, then records and waiters, then logs and permits; all in one slot.
-- ARGV  1. One JSON array. It begins with two values:
--         whether the client can read a packed reply;
--         the end of the three hours that the calendar windows cover, in hours since 1970; false if there are none.
--       The policies follow, with "" between them. For each policy:
--         the number of its values, from this one up to those of its keys;
--         the header of its values: its choice and "@", if it has one; its rules, with ";" between them; "|";
--           (a choice is the plan, or the list of limits, that the request has chosen)
--         for each limit the values of toLua() in its definition.ts; for a log or permits, the suffix that turns a
--           policy key into the key of the entries; then "soft" if it is soft;
--         "block" and its `blockFor` in us, if it has one; "watch" if it has thresholds;
--         for each key:
--           5, [1,5,-1]  checks of plain limits by their costs; -1 only peeks;
--           true         one check of cost 1, which Redis reads faster than a number;
--           false        its commands are in the list.
--       2. Optionally the list, in JSON: the number of policy keys and records, then the commands.
--       A command is its letter, the number of its parts and of its arguments, three values for each part, and the
--       arguments. A part has the position of its key in KEYS, and its cost. Its third value is true in shadow mode;
--       for "s" and "e" it is the position of a record to look at. Else it is false. Optional arguments are left out
--       or false:
--         t  permit id or "", whether it is new, us in which the units may be given back, record,
--            whether the units are held until it is settled, waiter (see oldest-waiters.lua)          takes units
--         T  like "t", for plain limits and costs above 0 only: without arguments, or those of a reservation whose
--            units may be given back for its ttl, without a permit or a waiter
--         c                                                                 takes units, or charges them if denied
--         p                                                                                                  peeks
--         g  taken at in us (-1: units taken last), marks by limit, units lacking by limit, position of a record
--            that answers a denial from then on, for how many us, the instant and ttl of its hold, record   gives back
--         s  permit id; the cost is the true one, or false                                                 settles
--         e  permit id, whether all limits have permits                                                    extends
--         b  us, or false to end the block                                                                    blocks
--         u                                                                                            reads usage
--         z  the number of the only limit or false, whether previous totals go too                            resets
--       A record is four arguments: its position in KEYS, its ttl in us, the request, the hash of the limits.
--       Positions start at 1.
-- Returns integers: now in us, then an answer for each command in order, those of the list last.
--       A check of plain limits and usage may begin with a reply prefix, which is a string: "!", the rest of the key's
--         block in us, the held units, and for usage the choice of its last charge, with spaces between them.
--       Check of plain limits: the numbers of each limit. The first is relative to now, and doubled. If the cost was
--         taken, 1 is added in the first limit. The others are as stored, and left out for buckets whose units return
--         after whole microseconds.
--         A calendar window may negate its end, and leave out the zeros after it.
--       Usage: as below, then the number of holds, the instant and the units of each, and each limit's wait for 1 unit.
--       All others: a status, then the answer for each part, see stores/part-answer.ts. Status: 0 denied or not done.
--         1 allowed or done. 2 the record belongs to another request; nothing follows. 3 and 4: like 0 and 1, but
--         from the record, with the current numbers. 5 the permit is already held. 6 and 7: like 0 and 1, as recorded.
--         From 3 on, three numbers follow the status: the instant of the answer (for 3 the end of the record), and the
--         units and the remaining us of the permit, or 0.
--       With "watch", levels follow each answer of the second stage: "!", then a number for each limit of each such
--         part before the command, and the same after it. See policy/crossings.ts.
--       "!?" ends the reply if a key had a count that this version cannot read.
--       If now is outside of the three hours of calendar windows, the script returns only now and changes nothing.
--       A packed reply is one string with the same numbers, as little-endian doubles. Only the first stage packs.
--       Redis sends it in one piece, and ioredis decodes one value: that gives 5 to 8 % more lone checks a second.
--
-- Redis runs a script from its first line in each call, and defining a function takes as long as running it several
-- times. So the script has two stages. Most calls end with the first, whose functions are all pasted in. The second has
-- the other files, and defines each function on first use. `npm run generate` links them, see scripts/lua/README.md.

local now, reply, list, given, pack, filled, MAX_NUMBERS = link('prelude')
local mayPack, endHour = given[1], given[2]
local leftUs = endHour and endHour * 3600e6 - now
if leftUs and (leftUs <= 0 or leftUs > 3 * 3600e6) then
  return { now }
end
link('holds')
link('records')
local nextKey, nextCommand = link('plain-checks')
if nextKey or list and list[nextCommand] then
  local runCommands = linkOthers()
  runCommands()
elseif mayPack and filled < MAX_NUMBERS then
  return pack(string.rep('<d', filled), unpack(reply, 1, filled))
end
return reply
