-- Reads the list of a call: all commands besides the checks of plain limits. protocol/encode-command.ts writes it.
--
-- The commands follow each other in one flat list. A part is one key of a command, with its cost.
--
--   command   letter | number of parts | number of arguments | part | part ... | argument | argument ...
--   part      position of its key in KEYS | cost | extra
--
-- The extra is true if the part's policy is in shadow mode, and so never denies. In a command that settles or extends,
-- it is instead the position of the reservation's record. Otherwise it is false.
--
-- commands.lua lists the letters, and the function of each command describes its arguments. An optional argument is
-- false, or left out at the end.

local Call = require('call')

local CommandList = {}

local list = Call.list

-- Offsets in a command.
local PART_COUNT = 1
local ARGUMENT_COUNT = 2
local FIRST_PART = 3

-- Offsets in a part.
local COST = 1
local EXTRA = 2
CommandList.PART_SIZE = 3

-- `commandAt` is the index of a command's letter, and `partAt` that of a part's first item.

function CommandList.firstPartAt(commandAt)
  return commandAt + FIRST_PART
end

function CommandList.argumentsAt(commandAt)
  return CommandList.firstPartAt(commandAt) + CommandList.PART_SIZE * list[commandAt + PART_COUNT]
end

function CommandList.argumentCount(commandAt)
  return list[commandAt + ARGUMENT_COUNT]
end

function CommandList.positionOf(partAt)
  return list[partAt]
end

function CommandList.costOf(partAt)
  return list[partAt + COST]
end

-- Returns the parts of a command, as the second stage uses them. The first stage reads them in place, for speed.
function CommandList.readParts(commandAt)
  local parts = { nil } -- room for one
  local partAt = CommandList.firstPartAt(commandAt)

  for index = 1, list[commandAt + PART_COUNT] do
    local position, cost, extra = CommandList.positionOf(partAt), CommandList.costOf(partAt), list[partAt + EXTRA]
    if not extra then
      parts[index] = { position = position, cost = cost }
    elseif extra == true then
      parts[index] = { position = position, cost = cost, isShadow = true }
    else
      parts[index] = { position = position, cost = cost, recordPosition = extra }
    end
    partAt = partAt + CommandList.PART_SIZE
  end
  return parts
end

return CommandList
