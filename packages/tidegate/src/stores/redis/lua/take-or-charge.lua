-- The command for a take with `chargeDenied`: the costs count even if they are denied, and then put their keys in debt.

local Answers = require('answers')
local Call = require('call')
local KeyState = require('key-state')
local Keys = require('keys')
local Records = require('records')
local Reply = require('reply')
local Take = require('take')

local TakeOrCharge = {}

local NO_PERMIT = ''

local function chargePart(part)
  local key = Keys.forChange(part.position)
  if key.policy.hasCounts then
    KeyState.storeChoice(key)
  end
  KeyState.charge(key, part.cost)
end

-- `...` is the record of the command, if it has an id.
function TakeOrCharge.run(parts, ...)
  local replyLength, record = Reply.length, Records.fromArguments(...)
  local isAllowed, delays = Take.run(parts, NO_PERMIT, false, false, ...)
  -- No part had a wait, so all costs were taken; or the take has run before.
  if not delays then
    return
  end

  -- Even an allowed take has left out a part in shadow mode that was over its limit.
  for index, part in ipairs(parts) do
    local wasTaken = isAllowed and not KeyState.denies(delays[index])
    if not wasTaken and part.cost > 0 then
      chargePart(part)
    end
  end

  -- A denial that is charged must not run again either, so its record lasts.
  if record and not isAllowed then
    Records.setStatusAndEnd(record.position, Records.DENIED, Call.now + record.ttlUs)
  end

  -- The waits of a denial must include the new debt, so its answer is written again.
  if not isAllowed then
    Reply.truncate(replyLength)
    Reply.push(Reply.DENIED)
    Answers.pushPeeks(parts)
  end
end

return TakeOrCharge
