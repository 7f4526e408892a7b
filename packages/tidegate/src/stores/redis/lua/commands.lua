-- The second stage of the script: runs any command, for any policy and stored value. The commands change keys in
-- memory, and each key is written once at the end. Twin of memory/memory-commands.ts.
--
-- The function of a command receives its parts (its keys with their costs, see command-list.lua) and then its
-- arguments. It appends its answer to the reply.

local Answers = require('answers')
local Call = require('call')
local Checks = require('checks')
local CommandList = require('command-list')
local Extend = require('extend')
local Give = require('give')
local Keys = require('keys')
local Levels = require('levels')
local Metadata = require('metadata')
local Policies = require('policies')
local Reply = require('reply')
local ResetKey = require('reset-key')
local Settle = require('settle')
local Take = require('take')
local TakeOrCharge = require('take-or-charge')
local Usage = require('usage')

local Commands = {}

local list = Call.list

-- Tells the client that a key had a count that this version cannot read.
local SKIPPED_COUNT_MARKER = '!?'

-- Blocks a key for `blockUs`, or ends its block if that is false.
local function blockKey(parts, blockUs)
  local key = Keys.forChange(parts[1].position)
  if blockUs then
    Metadata.block(key, blockUs)
  else
    Metadata.unblock(key)
  end

  Reply.push(Reply.DONE)
  Answers.pushStates(parts)
end

local function peekKeys(parts)
  Reply.push(Reply.DENIED)
  Answers.pushPeeks(parts)
end

-- Twin of LETTERS in protocol/encode-command.ts.
-- A table by letter would define the functions of all commands in each call.
local function findCommand(letter)
  if letter == 't' or letter == 'T' then
    return Take.run
  elseif letter == 's' then
    return Settle.run
  elseif letter == 'c' then
    return TakeOrCharge.run
  elseif letter == 'e' then
    return Extend.run
  elseif letter == 'g' then
    return Give.run
  elseif letter == 'z' then
    return ResetKey.run
  elseif letter == 'b' then
    return blockKey
  elseif letter == 'u' then
    return Usage.run
  end
  return peekKeys -- 'p'
end

-- Runs the command at an index of the list. Returns the index of the next one.
local function runCommand(commandAt)
  local run = findCommand(list[commandAt])
  local parts = CommandList.readParts(commandAt)
  local argumentsAt = CommandList.argumentsAt(commandAt)
  local nextAt = argumentsAt + CommandList.argumentCount(commandAt)

  local levelsBefore = Policies.hasAnyThresholds and Levels.ofParts(parts)
  run(parts, unpack(list, argumentsAt, nextAt - 1))
  if levelsBefore then
    Levels.push(levelsBefore, Levels.ofParts(parts))
  end
  return nextAt
end

-- Goes on where the first stage has stopped: with the checks of the key at the position `nextKey`, if there is one, and
-- then with the command at the index `nextCommand` of the list.
function Commands.run(nextKey, nextCommand)
  Policies.readAll()

  if nextKey then
    for position = nextKey, #Policies.byKey do
      Checks.run(position, Policies.checksByKey[position])
    end
  end

  local commandAt = nextCommand
  while list and list[commandAt] do
    -- The linker inlines a call only if its result goes into a new variable.
    local nextAt = runCommand(commandAt)
    commandAt = nextAt
  end

  Keys.writeChanged()
  if Reply.hasSkippedCount then
    Reply.push(SKIPPED_COUNT_MARKER)
  end
end

return Commands
