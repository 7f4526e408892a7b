-- Decides how long the parts of a take must wait, and starts the blocks that a denial causes.
-- Twin of memory/memory-take.ts.
--
-- A `delay` is what KeyState.peek() returns for a part that must wait: its `waitUs`, and the `waits` of each limit.
-- `blockUs` is the whole length of a policy's blocks, and `blockedUs` is what is left of a block.
--
-- A policy may count several units, such as requests and tokens. Each unit is then a part with a Redis key of its own,
-- but they all belong to one caller, and so must share a denial in shadow mode, and a block.

local CertainExcess = require('certain-excess')
local KeyState = require('key-state')
local Keys = require('keys')
local Metadata = require('metadata')
local Numbers = require('numbers')
local OldestWaiters = require('oldest-waiters')

local Waits = {}

-- Returns "{api:user}" for "tidegate:v3:{api:user}/tokens". These are the last braces: a hash tag may come before them.
local function callerOf(key)
  return string.match(key.name, '({[^}]*})[^}]*$')
end

-- Returns, by part, a summary of all units of its caller: their longest wait, and their longest block.
local function summarizeCallers(parts, delays)
  local byName, byPart = {}, {}
  for index, part in ipairs(parts) do
    local key = Keys.forChange(part.position)
    local name = callerOf(key)
    local caller = byName[name] or { waitUs = 0, blockedUs = 0, hasCertainExcess = false }

    caller.waitUs = math.max(caller.waitUs, delays[index] and delays[index].waitUs or 0)
    caller.blockedUs = math.max(caller.blockedUs, Metadata.blockedFor(key))
    byName[name], byPart[index] = caller, caller
  end
  return byPart
end

-- A cost above a limit starts no block, because no wait would have allowed it.
local function mayStartBlock(key, caller)
  return key.policy.blockUs > 0 and caller.blockedUs == 0 and caller.waitUs < Numbers.NEVER
end

-- Sets `hasCertainExcess` for each caller whose denial rests on no estimate, see certain-excess.lua.
local function tallyDenials(parts, delays, callers)
  for index, part in ipairs(parts) do
    local key, caller = Keys.forChange(part.position), callers[index]
    local waits = delays[index] and delays[index].waits
    if waits and mayStartBlock(key, caller) then
      local isCertain = CertainExcess.recordDenial(key, part.cost, waits)
      caller.hasCertainExcess = caller.hasCertainExcess or isCertain
    end
  end
end

-- In shadow mode, a denied unit does not stop the take. So its wait is passed on to the caller's other units.
local function waitWithoutBlock(part, delay, caller)
  return part.isShadow and caller.waitUs or delay.waitUs
end

local function sharesDenials(part, blockUs)
  return part.isShadow or blockUs > 0
end

-- Lets the units of each caller share a denial, by extending their `delays`. In shadow mode, none of them is taken
-- then. If the policy blocks, a certain excess of one unit blocks them all.
local function shareDenials(parts, delays, callers)
  for index, part in ipairs(parts) do
    local key, caller = Keys.forChange(part.position), callers[index]
    local blockUs = key.policy.blockUs
    if caller.waitUs > 0 and sharesDenials(part, blockUs) then
      local delay = delays[index] or { waitUs = 0 }
      delay.blockedUs = caller.blockedUs
      if blockUs > 0 and caller.hasCertainExcess then
        Metadata.block(key, blockUs)
        delay.blockedUs = blockUs
      end

      delay.waitUs = math.max(waitWithoutBlock(part, delay, caller), delay.blockedUs)
      delays[index] = delay
    end
  end
end

-- A waiter that the limits allow may still have to let an older one go first. Returns the part's new delay.
local function yieldToOlder(waiter, index, delay)
  local yieldUs = OldestWaiters.yieldFor(waiter, index)
  if yieldUs == 0 then
    return delay
  end
  return { waitUs = yieldUs, waits = delay and delay.waits }
end

local function longestWait(parts, delays)
  local longestUs = 0
  for index, part in ipairs(parts) do
    if delays[index] and not part.isShadow then
      longestUs = math.max(longestUs, delays[index].waitUs)
    end
  end
  return longestUs
end

-- Returns the wait of a whole take, which is 0 if it is allowed. Parts in shadow mode do not count for it.
-- If any part has a delay (see KeyState.peek()), also returns the delays by part. This may start blocks.
function Waits.decide(parts, waiter)
  local delays, hasSharedDenial = nil, false

  for index = 1, #parts do
    local part = parts[index]
    local key = Keys.forChange(part.position)
    local delay = KeyState.peek(key, part.cost, waiter and not part.isShadow)
    if waiter and not KeyState.denies(delay) then
      delay = yieldToOlder(waiter, index, delay)
    end

    if delay then
      delays = delays or {}
      delays[index] = delay
      hasSharedDenial = hasSharedDenial or (delay.waitUs > 0 and sharesDenials(part, key.policy.blockUs))
    end
  end
  if not delays then
    return 0
  end

  if hasSharedDenial then
    local callers = summarizeCallers(parts, delays)
    tallyDenials(parts, delays, callers)
    shareDenials(parts, delays, callers)
  end
  return longestWait(parts, delays), delays
end

return Waits
