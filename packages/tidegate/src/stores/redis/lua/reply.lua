-- The reply of the script: a flat list of integers, with a few strings between them. protocol/answer.ts reads it.
--
--   now | the answers to the checks, key by key | the answers to the commands of the list | optionally "!?"
--
-- plain-checks.lua describes the answer to a check. The answer to any other command is a status, and then the answer
-- for each of its keys, see part-answer.lua. Strings mark the optional pieces:
--
--   "!<blocked us> <held units> <choice>"   before an answer, see Answers.pushPrefix()
--   "!" and numbers                         after an answer, see levels.lua
--   "!?"                                    at the end: a key had a count that this version cannot read

local Call = require('call')
local Numbers = require('numbers')

local Reply = {}

-- The statuses.
Reply.DENIED = 0 -- or not done
Reply.DONE = 1 -- or allowed
Reply.REUSED_ID = 2 -- the id belongs to another request; nothing follows

-- The statuses for a retry. Three more numbers follow them, see answers.lua.
Reply.DENIED_BEFORE = 3 -- the recorded verdict, with the current states of the keys
Reply.DONE_BEFORE = 4
Reply.HELD_ALREADY = 5 -- a key holds the permit that the take asks for
Reply.RECORDED_DENIAL = 6 -- the recorded verdict, with the recorded states
Reply.RECORDED_DONE = 7

local WAIT_FOREVER = -1

-- A table that grows is copied. The nils make room for the answer to one check.
Reply.items = { Call.now, nil, nil, nil, nil }

Reply.length = 1

Reply.hasSkippedCount = false

function Reply.push(item)
  Reply.length = Reply.length + 1
  Reply.items[Reply.length] = item
end

-- Takes back the items after the first `length`. They stay in the table until the next answer overwrites them.
function Reply.rewindTo(length)
  Reply.length = length
end

-- Redis turns each number into an integer, so infinity needs a code.
function Reply.pushWait(waitUs)
  Reply.push(waitUs == Numbers.NEVER and WAIT_FOREVER or waitUs)
end

function Reply.canBePacked()
  return Reply.length < Numbers.MAX_UNPACKED
end

-- Returns a reply of numbers only as one string of little-endian doubles. Redis sends it in one piece, and ioredis
-- decodes one value: that gives 5 to 8 % more lone checks a second.
function Reply.pack()
  return struct.pack(string.rep('<d', Reply.length), unpack(Reply.items, 1, Reply.length))
end

return Reply
