-- The command for a take with `chargeDenied`: the costs count even if they are denied, and then put their keys in debt.

local Answers = require('answers')
local KeyState = require('key-state')
local Keys = require('keys')
local Metadata = require('metadata')
local Reply = require('reply')
local Take = require('take')

local TakeOrCharge = {}

local function chargePart(part)
  local key = Keys.forChange(part.position)
  if key.policy.hasCounts then
    Metadata.storeChoice(key)
  end
  KeyState.charge(key, part.cost)
end

function TakeOrCharge.run(parts)
  local replyLength = Reply.length
  local isAllowed, delays = Take.run(parts)
  -- No part had a wait, so all costs were taken.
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

  -- The waits of a denial must include the new debt, so its answer is written again.
  if not isAllowed then
    Reply.truncate(replyLength)
    Reply.push(Reply.DENIED)
    Answers.pushPeeks(parts)
  end
end

return TakeOrCharge
