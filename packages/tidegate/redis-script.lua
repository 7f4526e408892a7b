local pack, unpackNumbers, find, call = struct.pack, struct.unpack, string.find, redis.call
local time = redis.pcall('TIME')
if time.err then error('TIME failed: ' .. time.err) end
local now = time[1] * 1000000 + time[2]
local policies = cjson.decode(ARGV[1])
local list = ARGV[2] and cjson.decode(ARGV[2])
local values = call('MGET', unpack(KEYS, 1, list and list[1]))
local items = { now, nil, nil, nil, nil }
local length = 1
local hasSkippedCount = false
local lastExpiry, lastExpiryText
if policies[3] and now > policies[3] * 1000 or policies[2] and (now >= policies[2] * 3600000000 or now < policies[2] * 3600000000 - 10800000000) then return { now } end
local policyAtByKey = list and list[2] == 'T' and {}
local nextKey = nil
local policyAt = 4
local costsAt = 4 + policies[4]
for position = 1, #values do
  local costs = policies[costsAt]
  if costs == '' then
    policyAt = costsAt + 1
    costsAt = policyAt + policies[policyAt]
    costs = policies[costsAt]
  end
  costsAt = costsAt + 1
  if policyAtByKey then policyAtByKey[position] = policyAt end
  if costs then
    local stored, replyLength = values[position], length
    local key_value, key_isDeferred, key_oldEnd, key_newEnd = stored, false, nil, nil
    local cost, costList
    repeat
      if costs == true then
        cost, costList = 1, nil
        break
      end
      local costList2 = type(costs) == 'table' and costs
      cost, costList = costList2 and costList2[1] or costs, costList2
    until true
    local index = 1
    repeat
      do
        local replyLength2 = length
        local mode_isTaking = cost > 0
        repeat
          local header = policies[policyAt + 1]
          local result_isDeferred, result_isAllowed, result_value, result_oldEnd, result_newEnd, result_offset, result_mayHaveHolds = false, true, header, 0, now, #header + 1, false
          if key_value and find(key_value, header, 1, true) ~= 1 then result_isDeferred = true end
          local cursor_limitAt, cursor_lastItemAt, cursor_pendingFirst, cursor_pendingSecond = policyAt + 2, policyAt + policies[policyAt] - 1, nil, nil
          while cursor_limitAt < cursor_lastItemAt and not result_isDeferred do
            repeat
              local limitAt = cursor_limitAt
              local algorithm = policies[limitAt]
              if algorithm == 'tb' or algorithm == 'lb' then
                local capacity = policies[limitAt + 1]
                local periodUs = policies[limitAt + 2]
                local rate = policies[limitAt + 3]
                local unitUs, unitTicks = periodUs, 0
                if rate then
                  unitTicks = periodUs % rate
                  unitUs = (periodUs - unitTicks) / rate
                else
                  rate = 1
                end
                cursor_limitAt = limitAt + 4
                local state_1, state_2 = 0, 0
                if key_value then
                  if not (#key_value >= result_offset + 15) then
                    result_isDeferred = true
                    break
                  end
                  state_1, state_2 = unpackNumbers('<dd', key_value, result_offset)
                  result_offset = result_offset + 16
                  if not (state_1 >= 0 and state_1 < 2 ^ 53 and (state_2 >= 0 and state_2 < 2 ^ 53)) then
                    result_isDeferred = true
                    break
                  end
                  local oldEnd = state_2 % rate > 0 and state_1 + 1 or state_1
                  if oldEnd > result_oldEnd then result_oldEnd = oldEnd end
                end
                repeat
                  local untilFullUs = state_1 - now
                  if untilFullUs < capacity * unitUs then break end
                  local ceiling = math.max((state_2 - state_2 % rate) / rate, capacity)
                  local allTicks = ceiling * unitTicks
                  local ticks = allTicks % rate
                  local maxUs = ceiling * unitUs + (allTicks - ticks) / rate
                  if untilFullUs > maxUs or untilFullUs == maxUs and state_2 % rate > ticks then state_1, state_2 = now + maxUs, ceiling * rate + ticks end
                until true
                local waitUs
                repeat
                  local spare, untilFullUs = capacity - cost, state_1 - now
                  if spare < 0 then
                    waitUs = 2 ^ 1024
                    break
                  end
                  if untilFullUs < spare * unitUs or cost == 0 then
                    waitUs = 0
                    break
                  end
                  local allTicks = spare * unitTicks
                  local ticks = allTicks % rate
                  local spareUs = spare * unitUs + (allTicks - ticks) / rate
                  local waitUs2 = state_2 % rate - ticks > 0 and untilFullUs - spareUs + 1 or untilFullUs - spareUs
                  waitUs = waitUs2 > 0 and waitUs2 or 0
                until true
                if waitUs > 0 then
                  result_isAllowed = false
                elseif mode_isTaking then
                  do
                    if state_1 < now then state_1, state_2 = now, 0 end
                    local allTicks = cost * unitTicks + state_2 % rate
                    local ticks = allTicks % rate
                    local fullAt = state_1 + cost * unitUs + (allTicks - ticks) / rate
                    do
                      local level = ((fullAt - now) * rate + ticks) / periodUs
                      local peak = math.ceil(level)
                      state_1 = fullAt
                      state_2 = (peak < capacity and peak or capacity) * rate + ticks
                    end
                  end
                end
                local newEnd = state_2 % rate > 0 and state_1 + 1 or state_1
                if newEnd > result_newEnd then result_newEnd = newEnd end
                repeat
                  do
                    local item = 2 * (state_1 - now)
                    length = length + 1
                    items[length] = item
                  end
                  if unitTicks == 0 then break end
                  length = length + 1
                  items[length] = state_2
                until true
                if cursor_pendingFirst then
                  result_value = pack('<c0dddd', result_value, cursor_pendingFirst, cursor_pendingSecond, state_1, state_2)
                  cursor_pendingFirst = nil
                elseif cursor_limitAt < cursor_lastItemAt then
                  cursor_pendingFirst, cursor_pendingSecond = state_1, state_2
                else
                  result_value = pack('<c0dd', result_value, state_1, state_2)
                end
              elseif algorithm == 'sw' then
                local capacity = policies[limitAt + 1]
                local windowUs = policies[limitAt + 2]
                cursor_limitAt = limitAt + 3
                local state_1, state_2, state_3 = 0, 0, 0
                if key_value then
                  if not (#key_value >= result_offset + 23) then
                    result_isDeferred = true
                    break
                  end
                  state_1, state_2, state_3 = unpackNumbers('<ddd', key_value, result_offset)
                  result_offset = result_offset + 24
                  if not (state_3 >= 0 and state_3 < 2 ^ 53 and (state_1 >= 0 and state_1 < 2 ^ 53 and (state_2 >= 0 and state_2 < 2 ^ 53))) then
                    result_isDeferred = true
                    break
                  end
                  local oldEnd
                  repeat
                    if state_2 > 0 then
                      oldEnd = state_1 + 2 * windowUs
                      break
                    end
                    oldEnd = state_3 > 0 and state_1 + windowUs or 0
                  until true
                  if oldEnd > result_oldEnd then result_oldEnd = oldEnd end
                end
                do
                  local passedUs = now - state_1
                  if passedUs >= windowUs then
                    state_3 = passedUs < 2 * windowUs and state_2 or 0
                    state_2 = 0
                    state_1 = now - now % windowUs
                  elseif passedUs < 0 then
                    local isEmpty = state_2 == 0 and state_3 == 0
                    if isEmpty or -passedUs > windowUs then state_1 = now - now % windowUs end
                  end
                end
                local waitUs
                repeat
                  if cost > capacity then
                    waitUs = 2 ^ 1024
                    break
                  end
                  if cost == 0 then
                    waitUs = 0
                    break
                  end
                  local windowEnd, previous = state_1 + windowUs, state_3
                  local spare = capacity - cost - state_2
                  if spare < 0 then
                    windowEnd, previous, spare = windowEnd + windowUs, state_2, capacity - cost
                  elseif previous <= spare or previous * (windowEnd - now) / windowUs <= spare then
                    waitUs = 0
                    break
                  end
                  local leftUs = math.floor(spare / previous * windowUs)
                  while previous * leftUs / windowUs > spare do
                    leftUs = leftUs - 1
                  end
                  while previous * (leftUs + 1) / windowUs <= spare do
                    leftUs = leftUs + 1
                  end
                  waitUs = windowEnd - leftUs - now
                until true
                if waitUs > 0 then
                  result_isAllowed = false
                elseif mode_isTaking then state_2 = state_2 + cost end
                local newEnd
                repeat
                  if state_2 > 0 then
                    newEnd = state_1 + 2 * windowUs
                    break
                  end
                  newEnd = state_3 > 0 and state_1 + windowUs or 0
                until true
                if newEnd > result_newEnd then result_newEnd = newEnd end
                repeat
                  do
                    local item = 2 * (state_1 - now)
                    length = length + 1
                    items[length] = item
                  end
                  length = length + 1
                  items[length] = state_2
                  length = length + 1
                  items[length] = state_3
                until true
                if cursor_pendingFirst then
                  result_value = pack('<c0ddddd', result_value, cursor_pendingFirst, cursor_pendingSecond, state_1, state_2, state_3)
                  cursor_pendingFirst = nil
                else
                  result_value = pack('<c0ddd', result_value, state_1, state_2, state_3)
                end
              elseif algorithm == 'fw' then
                local capacity = policies[limitAt + 1]
                local windowUs = policies[limitAt + 2]
                local startsOnRequest = policies[limitAt + 3]
                local limit_gridUs = startsOnRequest and 1 or windowUs
                cursor_limitAt = limitAt + 4
                local state_1, state_2 = 0, 0
                if key_value then
                  if not (#key_value >= result_offset + 15) then
                    result_isDeferred = true
                    break
                  end
                  state_1, state_2 = unpackNumbers('<dd', key_value, result_offset)
                  result_offset = result_offset + 16
                  if not (state_1 >= 0 and state_1 < 2 ^ 53 and (state_2 >= 0 and state_2 < 2 ^ 53)) then
                    result_isDeferred = true
                    break
                  end
                  local oldEnd = state_2 > 0 and state_1 + windowUs or 0
                  if oldEnd > result_oldEnd then result_oldEnd = oldEnd end
                end
                if now - state_1 >= windowUs then state_2 = 0 end
                if state_2 == 0 or state_1 - now > windowUs then state_1 = now - now % limit_gridUs end
                local waitUs
                repeat
                  if cost > capacity then
                    waitUs = 2 ^ 1024
                    break
                  end
                  if cost == 0 or state_2 + cost <= capacity then
                    waitUs = 0
                    break
                  end
                  waitUs = state_1 + windowUs - now
                until true
                if waitUs > 0 then
                  result_isAllowed = false
                elseif mode_isTaking then state_2 = state_2 + cost end
                local newEnd = state_2 > 0 and state_1 + windowUs or 0
                if newEnd > result_newEnd then result_newEnd = newEnd end
                repeat
                  do
                    local item = 2 * (state_1 - now)
                    length = length + 1
                    items[length] = item
                  end
                  length = length + 1
                  items[length] = state_2
                until true
                if cursor_pendingFirst then
                  result_value = pack('<c0dddd', result_value, cursor_pendingFirst, cursor_pendingSecond, state_1, state_2)
                  cursor_pendingFirst = nil
                elseif cursor_limitAt < cursor_lastItemAt then
                  cursor_pendingFirst, cursor_pendingSecond = state_1, state_2
                else
                  result_value = pack('<c0dd', result_value, state_1, state_2)
                end
              elseif algorithm == 'cw' then
                local capacity = policies[limitAt + 1]
                local start = policies[limitAt + 2]
                local ends = policies[limitAt + 3]
                local nextEnd = policies[limitAt + 4]
                local keepsPrevious = policies[limitAt + 5]
                if nextEnd and now >= ends then start, ends = ends, nextEnd end
                cursor_limitAt = limitAt + 6
                local state_1, state_2, state_3, state_4, state_5, state_6 = 0, 0, 0, 0, 0, 0
                if key_value then
                  if not (#key_value >= result_offset + 47) then
                    result_isDeferred = true
                    break
                  end
                  state_1, state_2, state_3, state_4, state_5, state_6 = unpackNumbers('<dddddd', key_value, result_offset)
                  result_offset = result_offset + 48
                  if not (state_4 >= 0 and state_4 < 2 ^ 53 and (state_5 >= 0 and state_5 < 2 ^ 53) and (state_6 >= 0 and state_6 < 2 ^ 53) and (state_3 >= 0 and state_3 < 2 ^ 53) and (state_1 >= 0 and state_1 < 2 ^ 53 and (state_2 >= 0 and state_2 < 2 ^ 53))) then
                    result_isDeferred = true
                    break
                  end
                  local oldEnd
                  repeat
                    local allReturnAt = state_6
                    if state_2 > state_5 then allReturnAt = state_3 > allReturnAt and state_3 or allReturnAt end
                    if keepsPrevious and allReturnAt > 0 then
                      oldEnd = allReturnAt + 1.25 * (state_3 - state_1)
                      break
                    end
                    oldEnd = state_4 > 0 and (state_3 > allReturnAt and state_3 or allReturnAt) or allReturnAt
                  until true
                  if oldEnd > result_oldEnd then result_oldEnd = oldEnd end
                end
                if state_3 <= now then
                  do
                    local keepsTotal = keepsPrevious and state_3 >= start
                    state_4 = keepsTotal and state_2 - state_5 or 0
                    state_2 = state_5
                  end
                end
                if not (state_2 > state_5) or state_1 > now and state_1 ~= ends then state_1, state_3 = start, ends end
                if state_5 ~= 0 then
                  if state_6 <= now then
                    if keepsPrevious and state_6 > state_1 then state_4 = state_5 end
                    state_2 = state_2 - state_5
                    state_5, state_6 = 0, 0
                  elseif state_6 > state_3 + 1.25 * (state_3 - state_1) then state_5, state_6 = 0, 0 end
                end
                local waitUs
                repeat
                  if cost > capacity then
                    waitUs = 2 ^ 1024
                    break
                  end
                  local missing = state_2 + cost - capacity
                  if cost == 0 or missing <= 0 then
                    waitUs = 0
                    break
                  end
                  if state_6 < state_3 then
                    waitUs = (missing <= state_5 and state_6 or state_3) - now
                    break
                  end
                  waitUs = (missing <= state_2 - state_5 and state_3 or state_6) - now
                until true
                if waitUs > 0 then
                  result_isAllowed = false
                elseif mode_isTaking then state_2 = state_2 + cost end
                local newEnd
                repeat
                  local allReturnAt = state_6
                  if state_2 > state_5 then allReturnAt = state_3 > allReturnAt and state_3 or allReturnAt end
                  if keepsPrevious and allReturnAt > 0 then
                    newEnd = allReturnAt + 1.25 * (state_3 - state_1)
                    break
                  end
                  newEnd = state_4 > 0 and (state_3 > allReturnAt and state_3 or allReturnAt) or allReturnAt
                until true
                if newEnd > result_newEnd then result_newEnd = newEnd end
                repeat
                  do
                    local item = 2 * (state_1 - now)
                    length = length + 1
                    items[length] = item
                  end
                  length = length + 1
                  items[length] = state_2
                  if state_4 == 0 and state_5 == 0 then
                    do
                      local item = -state_3
                      length = length + 1
                      items[length] = item
                    end
                  else
                    length = length + 1
                    items[length] = state_3
                    length = length + 1
                    items[length] = state_4
                    length = length + 1
                    items[length] = state_5
                    length = length + 1
                    items[length] = state_6
                  end
                until true
                if cursor_pendingFirst then
                  result_value = pack('<c0dddddddd', result_value, cursor_pendingFirst, cursor_pendingSecond, state_1, state_2, state_3, state_4, state_5, state_6)
                  cursor_pendingFirst = nil
                else
                  result_value = pack('<c0dddddd', result_value, state_1, state_2, state_3, state_4, state_5, state_6)
                end
              else
                error(algorithm)
              end
            until true
          end
          if key_value and #key_value >= result_offset and not result_isDeferred then
            repeat
              local ledgerEnd = #key_value >= result_offset + 23 and (#key_value - result_offset + 1) % 8 == 0 and unpackNumbers('<d', key_value, result_offset)
              if not (ledgerEnd and (ledgerEnd >= 0 and ledgerEnd < 2 ^ 53)) then
                result_isDeferred = true
                break
              end
              result_value = result_value .. string.sub(key_value, result_offset)
              result_mayHaveHolds = ledgerEnd > now and #key_value >= result_offset + 24
              result_oldEnd = ledgerEnd > result_oldEnd and ledgerEnd or result_oldEnd
              result_newEnd = ledgerEnd > result_newEnd and ledgerEnd or result_newEnd
            until true
          end
          local needsSecondAttempt = false
          if result_isDeferred or result_mayHaveHolds and (not result_isAllowed or cost < 0 or policies[policyAt + policies[policyAt] - 1] == 'watch') then
            key_isDeferred = true
          elseif not result_isAllowed and mode_isTaking and result_value ~= key_value then
            length = replyLength2
            mode_isTaking, needsSecondAttempt = false, true
          else
            if result_isAllowed and not (cost < 0) then
              do
                local answerAt = replyLength2 + 1
                items[answerAt] = items[answerAt] + 1
              end
            end
            if cost > 0 then
              if key_value or result_newEnd > now then
                key_value, key_newEnd = result_value, result_newEnd
                key_oldEnd = key_oldEnd or result_oldEnd
              end
            end
          end
        until not needsSecondAttempt
      end
      index = index + 1
      cost = costList and costList[index]
    until not cost or key_isDeferred
    if key_isDeferred then
      length = replyLength
    elseif key_value ~= stored then
      do
        local key = KEYS[position]
        if stored and #stored == #key_value then
          call('SETRANGE', key, '0', key_value)
        elseif key_value then call('SET', key, key_value, 'KEEPTTL') end
        local expiry = key_newEnd + -key_newEnd % 1000000
        if key_oldEnd > expiry or key_oldEnd <= expiry - 1000000 then
          if expiry ~= lastExpiry then
            do
              local seconds = expiry / 1000000 + 1
              lastExpiry, lastExpiryText = expiry, string.format(seconds < 2 ^ 31 and '%d000' or '%.0f000', seconds)
            end
          end
          call('PEXPIREAT', key, lastExpiryText)
        end
      end
    end
    if key_isDeferred then
      nextKey = position
      break
    end
  end
end
local policyAtByKey2 = not nextKey and policyAtByKey
local commandAt = 2
while policyAtByKey2 and list[commandAt] == 'T' do
  local argumentsAt, argumentCount = commandAt + 3 + 3 * list[commandAt + 1], list[commandAt + 2]
  local take_partsAt, take_nextCommandAt, take_recordPosition, take_recordedParts = commandAt + 3, argumentsAt + argumentCount, argumentCount > 0 and list[argumentsAt + 3], ''
  local hasRecordOrTombstone = take_recordPosition and values[take_recordPosition]
  if hasRecordOrTombstone then break end
  local replyLength, isTaken = length, true
  local writes, slot = { nil, nil, nil, nil, nil, nil }, 0
  length = length + 1
  items[length] = 1
  for partAt = take_partsAt, argumentsAt - 1, 3 do
    do
      local item = take_recordPosition and 9 or 1
      length = length + 1
      items[length] = item
    end
    local position = list[partAt]
    local part_cost, part_policyAt, part_oldValue, part_answerAt = list[partAt + 1], policyAtByKey2[position], values[position], length
    local header = policies[part_policyAt + 1]
    local result_isDeferred, result_isAllowed, result_value, result_oldEnd, result_newEnd, result_offset, result_mayHaveHolds, result_periodStart = false, true, header, 0, now, #header + 1, false, 0
    if part_oldValue and find(part_oldValue, header, 1, true) ~= 1 then result_isDeferred = true end
    local cursor_limitAt, cursor_lastItemAt, cursor_pendingFirst, cursor_pendingSecond = part_policyAt + 2, part_policyAt + policies[part_policyAt] - 1, nil, nil
    while cursor_limitAt < cursor_lastItemAt and not result_isDeferred do
      repeat
        local limitAt = cursor_limitAt
        local algorithm = policies[limitAt]
        if algorithm == 'tb' or algorithm == 'lb' then
          local capacity = policies[limitAt + 1]
          local periodUs = policies[limitAt + 2]
          local rate = policies[limitAt + 3]
          local unitUs, unitTicks = periodUs, 0
          if rate then
            unitTicks = periodUs % rate
            unitUs = (periodUs - unitTicks) / rate
          else
            rate = 1
          end
          cursor_limitAt = limitAt + 4
          local state_1, state_2 = 0, 0
          if part_oldValue then
            if not (#part_oldValue >= result_offset + 15) then
              result_isDeferred = true
              break
            end
            state_1, state_2 = unpackNumbers('<dd', part_oldValue, result_offset)
            result_offset = result_offset + 16
            if not (state_1 >= 0 and state_1 < 2 ^ 53 and (state_2 >= 0 and state_2 < 2 ^ 53)) then
              result_isDeferred = true
              break
            end
            local oldEnd = state_2 % rate > 0 and state_1 + 1 or state_1
            if oldEnd > result_oldEnd then result_oldEnd = oldEnd end
          end
          repeat
            local untilFullUs = state_1 - now
            if untilFullUs < capacity * unitUs then break end
            local ceiling = math.max((state_2 - state_2 % rate) / rate, capacity)
            local allTicks = ceiling * unitTicks
            local ticks = allTicks % rate
            local maxUs = ceiling * unitUs + (allTicks - ticks) / rate
            if untilFullUs > maxUs or untilFullUs == maxUs and state_2 % rate > ticks then state_1, state_2 = now + maxUs, ceiling * rate + ticks end
          until true
          local waitUs
          repeat
            local spare, untilFullUs = capacity - part_cost, state_1 - now
            if spare < 0 then
              waitUs = 2 ^ 1024
              break
            end
            if untilFullUs < spare * unitUs or part_cost == 0 then
              waitUs = 0
              break
            end
            local allTicks = spare * unitTicks
            local ticks = allTicks % rate
            local spareUs = spare * unitUs + (allTicks - ticks) / rate
            local waitUs2 = state_2 % rate - ticks > 0 and untilFullUs - spareUs + 1 or untilFullUs - spareUs
            waitUs = waitUs2 > 0 and waitUs2 or 0
          until true
          if waitUs > 0 then
            result_isAllowed = false
          else
            do
              if state_1 < now then state_1, state_2 = now, 0 end
              local allTicks = part_cost * unitTicks + state_2 % rate
              local ticks = allTicks % rate
              local fullAt = state_1 + part_cost * unitUs + (allTicks - ticks) / rate
              do
                local level = ((fullAt - now) * rate + ticks) / periodUs
                local peak = math.ceil(level)
                state_1 = fullAt
                state_2 = (peak < capacity and peak or capacity) * rate + ticks
              end
            end
          end
          local newEnd = state_2 % rate > 0 and state_1 + 1 or state_1
          if newEnd > result_newEnd then result_newEnd = newEnd end
          repeat
            length = length + 1
            items[length] = state_1
            length = length + 1
            items[length] = state_2
          until true
          if cursor_pendingFirst then
            result_value = pack('<c0dddd', result_value, cursor_pendingFirst, cursor_pendingSecond, state_1, state_2)
            cursor_pendingFirst = nil
          elseif cursor_limitAt < cursor_lastItemAt then
            cursor_pendingFirst, cursor_pendingSecond = state_1, state_2
          else
            result_value = pack('<c0dd', result_value, state_1, state_2)
          end
        elseif algorithm == 'sw' then
          local capacity = policies[limitAt + 1]
          local windowUs = policies[limitAt + 2]
          cursor_limitAt = limitAt + 3
          local state_1, state_2, state_3 = 0, 0, 0
          if part_oldValue then
            if not (#part_oldValue >= result_offset + 23) then
              result_isDeferred = true
              break
            end
            state_1, state_2, state_3 = unpackNumbers('<ddd', part_oldValue, result_offset)
            result_offset = result_offset + 24
            if not (state_3 >= 0 and state_3 < 2 ^ 53 and (state_1 >= 0 and state_1 < 2 ^ 53 and (state_2 >= 0 and state_2 < 2 ^ 53))) then
              result_isDeferred = true
              break
            end
            local oldEnd
            repeat
              if state_2 > 0 then
                oldEnd = state_1 + 2 * windowUs
                break
              end
              oldEnd = state_3 > 0 and state_1 + windowUs or 0
            until true
            if oldEnd > result_oldEnd then result_oldEnd = oldEnd end
          end
          do
            local passedUs = now - state_1
            if passedUs >= windowUs then
              state_3 = passedUs < 2 * windowUs and state_2 or 0
              state_2 = 0
              state_1 = now - now % windowUs
            elseif passedUs < 0 then
              local isEmpty = state_2 == 0 and state_3 == 0
              if isEmpty or -passedUs > windowUs then state_1 = now - now % windowUs end
            end
          end
          local waitUs
          repeat
            if part_cost > capacity then
              waitUs = 2 ^ 1024
              break
            end
            if part_cost == 0 then
              waitUs = 0
              break
            end
            local windowEnd, previous = state_1 + windowUs, state_3
            local spare = capacity - part_cost - state_2
            if spare < 0 then
              windowEnd, previous, spare = windowEnd + windowUs, state_2, capacity - part_cost
            elseif previous <= spare or previous * (windowEnd - now) / windowUs <= spare then
              waitUs = 0
              break
            end
            local leftUs = math.floor(spare / previous * windowUs)
            while previous * leftUs / windowUs > spare do
              leftUs = leftUs - 1
            end
            while previous * (leftUs + 1) / windowUs <= spare do
              leftUs = leftUs + 1
            end
            waitUs = windowEnd - leftUs - now
          until true
          if waitUs > 0 then
            result_isAllowed = false
          else
            state_2 = state_2 + part_cost
          end
          local newEnd
          repeat
            if state_2 > 0 then
              newEnd = state_1 + 2 * windowUs
              break
            end
            newEnd = state_3 > 0 and state_1 + windowUs or 0
          until true
          if newEnd > result_newEnd then result_newEnd = newEnd end
          repeat
            length = length + 1
            items[length] = state_1
            length = length + 1
            items[length] = state_2
            length = length + 1
            items[length] = state_3
          until true
          if cursor_pendingFirst then
            result_value = pack('<c0ddddd', result_value, cursor_pendingFirst, cursor_pendingSecond, state_1, state_2, state_3)
            cursor_pendingFirst = nil
          else
            result_value = pack('<c0ddd', result_value, state_1, state_2, state_3)
          end
        elseif algorithm == 'fw' then
          local capacity = policies[limitAt + 1]
          local windowUs = policies[limitAt + 2]
          local startsOnRequest = policies[limitAt + 3]
          local limit_gridUs = startsOnRequest and 1 or windowUs
          cursor_limitAt = limitAt + 4
          local state_1, state_2 = 0, 0
          if part_oldValue then
            if not (#part_oldValue >= result_offset + 15) then
              result_isDeferred = true
              break
            end
            state_1, state_2 = unpackNumbers('<dd', part_oldValue, result_offset)
            result_offset = result_offset + 16
            if not (state_1 >= 0 and state_1 < 2 ^ 53 and (state_2 >= 0 and state_2 < 2 ^ 53)) then
              result_isDeferred = true
              break
            end
            local oldEnd = state_2 > 0 and state_1 + windowUs or 0
            if oldEnd > result_oldEnd then result_oldEnd = oldEnd end
          end
          if now - state_1 >= windowUs then state_2 = 0 end
          if state_2 == 0 or state_1 - now > windowUs then state_1 = now - now % limit_gridUs end
          local waitUs
          repeat
            if part_cost > capacity then
              waitUs = 2 ^ 1024
              break
            end
            if part_cost == 0 or state_2 + part_cost <= capacity then
              waitUs = 0
              break
            end
            waitUs = state_1 + windowUs - now
          until true
          if waitUs > 0 then
            result_isAllowed = false
          else
            state_2 = state_2 + part_cost
          end
          local newEnd = state_2 > 0 and state_1 + windowUs or 0
          if newEnd > result_newEnd then result_newEnd = newEnd end
          if take_recordPosition then result_periodStart = state_1 > result_periodStart and state_1 or result_periodStart end
          repeat
            length = length + 1
            items[length] = state_1
            length = length + 1
            items[length] = state_2
          until true
          if cursor_pendingFirst then
            result_value = pack('<c0dddd', result_value, cursor_pendingFirst, cursor_pendingSecond, state_1, state_2)
            cursor_pendingFirst = nil
          elseif cursor_limitAt < cursor_lastItemAt then
            cursor_pendingFirst, cursor_pendingSecond = state_1, state_2
          else
            result_value = pack('<c0dd', result_value, state_1, state_2)
          end
        elseif algorithm == 'cw' then
          local capacity = policies[limitAt + 1]
          local start = policies[limitAt + 2]
          local ends = policies[limitAt + 3]
          local nextEnd = policies[limitAt + 4]
          local keepsPrevious = policies[limitAt + 5]
          if nextEnd and now >= ends then start, ends = ends, nextEnd end
          cursor_limitAt = limitAt + 6
          local state_1, state_2, state_3, state_4, state_5, state_6 = 0, 0, 0, 0, 0, 0
          if part_oldValue then
            if not (#part_oldValue >= result_offset + 47) then
              result_isDeferred = true
              break
            end
            state_1, state_2, state_3, state_4, state_5, state_6 = unpackNumbers('<dddddd', part_oldValue, result_offset)
            result_offset = result_offset + 48
            if not (state_4 >= 0 and state_4 < 2 ^ 53 and (state_5 >= 0 and state_5 < 2 ^ 53) and (state_6 >= 0 and state_6 < 2 ^ 53) and (state_3 >= 0 and state_3 < 2 ^ 53) and (state_1 >= 0 and state_1 < 2 ^ 53 and (state_2 >= 0 and state_2 < 2 ^ 53))) then
              result_isDeferred = true
              break
            end
            local oldEnd
            repeat
              local allReturnAt = state_6
              if state_2 > state_5 then allReturnAt = state_3 > allReturnAt and state_3 or allReturnAt end
              if keepsPrevious and allReturnAt > 0 then
                oldEnd = allReturnAt + 1.25 * (state_3 - state_1)
                break
              end
              oldEnd = state_4 > 0 and (state_3 > allReturnAt and state_3 or allReturnAt) or allReturnAt
            until true
            if oldEnd > result_oldEnd then result_oldEnd = oldEnd end
          end
          if state_3 <= now then
            do
              local keepsTotal = keepsPrevious and state_3 >= start
              state_4 = keepsTotal and state_2 - state_5 or 0
              state_2 = state_5
            end
          end
          if not (state_2 > state_5) or state_1 > now and state_1 ~= ends then state_1, state_3 = start, ends end
          if state_5 ~= 0 then
            if state_6 <= now then
              if keepsPrevious and state_6 > state_1 then state_4 = state_5 end
              state_2 = state_2 - state_5
              state_5, state_6 = 0, 0
            elseif state_6 > state_3 + 1.25 * (state_3 - state_1) then state_5, state_6 = 0, 0 end
          end
          local waitUs
          repeat
            if part_cost > capacity then
              waitUs = 2 ^ 1024
              break
            end
            local missing = state_2 + part_cost - capacity
            if part_cost == 0 or missing <= 0 then
              waitUs = 0
              break
            end
            if state_6 < state_3 then
              waitUs = (missing <= state_5 and state_6 or state_3) - now
              break
            end
            waitUs = (missing <= state_2 - state_5 and state_3 or state_6) - now
          until true
          if waitUs > 0 then
            result_isAllowed = false
          else
            state_2 = state_2 + part_cost
          end
          local newEnd
          repeat
            local allReturnAt = state_6
            if state_2 > state_5 then allReturnAt = state_3 > allReturnAt and state_3 or allReturnAt end
            if keepsPrevious and allReturnAt > 0 then
              newEnd = allReturnAt + 1.25 * (state_3 - state_1)
              break
            end
            newEnd = state_4 > 0 and (state_3 > allReturnAt and state_3 or allReturnAt) or allReturnAt
          until true
          if newEnd > result_newEnd then result_newEnd = newEnd end
          if take_recordPosition then result_periodStart = state_1 > result_periodStart and state_1 or result_periodStart end
          repeat
            length = length + 1
            items[length] = state_1
            length = length + 1
            items[length] = state_2
            length = length + 1
            items[length] = state_3
            length = length + 1
            items[length] = state_4
            length = length + 1
            items[length] = state_5
            length = length + 1
            items[length] = state_6
          until true
          if cursor_pendingFirst then
            result_value = pack('<c0dddddddd', result_value, cursor_pendingFirst, cursor_pendingSecond, state_1, state_2, state_3, state_4, state_5, state_6)
            cursor_pendingFirst = nil
          else
            result_value = pack('<c0dddddd', result_value, state_1, state_2, state_3, state_4, state_5, state_6)
          end
        else
          error(algorithm)
        end
      until true
    end
    if part_oldValue and #part_oldValue >= result_offset and not result_isDeferred then
      repeat
        local ledgerEnd = #part_oldValue >= result_offset + 23 and (#part_oldValue - result_offset + 1) % 8 == 0 and unpackNumbers('<d', part_oldValue, result_offset)
        if not (ledgerEnd and (ledgerEnd >= 0 and ledgerEnd < 2 ^ 53)) then
          result_isDeferred = true
          break
        end
        result_value = result_value .. string.sub(part_oldValue, result_offset)
        result_mayHaveHolds = ledgerEnd > now and #part_oldValue >= result_offset + 24
        result_oldEnd = ledgerEnd > result_oldEnd and ledgerEnd or result_oldEnd
        result_newEnd = ledgerEnd > result_newEnd and ledgerEnd or result_newEnd
      until true
    end
    if take_recordPosition and (result_isAllowed and not result_isDeferred) then
      repeat
        repeat
          local ttlUs = list[argumentsAt + 4]
          local ledgerEnd, resetAt, oldEntries
          repeat
            if not part_oldValue or #part_oldValue < result_offset then
              ledgerEnd, resetAt, oldEntries = 0, 0, ''
              break
            end
            local ends, resetAt2, refundsAt
            repeat
              if not (#part_oldValue >= result_offset + 23 and (#part_oldValue - result_offset + 1) % 8 == 0) then
                ends, resetAt2, refundsAt = nil
                break
              end
              local ends2, resetAt3, count = unpackNumbers('<ddd', part_oldValue, result_offset)
              local refundsAt2 = result_offset + 24 + 40 * count
              local hasValidCount = count >= 0 and count % 1 == 0 and refundsAt2 <= #part_oldValue + 1
              if not (hasValidCount and (ends2 >= 0 and ends2 < 2 ^ 53) and (resetAt3 >= 0 and resetAt3 < 2 ^ 53)) then
                ends, resetAt2, refundsAt = nil
                break
              end
              ends, resetAt2, refundsAt = ends2, resetAt3, refundsAt2
            until true
            if not ends or refundsAt <= #part_oldValue then
              ledgerEnd, resetAt, oldEntries = nil
              break
            end
            if ends <= now then
              ledgerEnd, resetAt, oldEntries = ends, 0, ''
              break
            end
            ledgerEnd, resetAt, oldEntries = ends, resetAt2, string.sub(part_oldValue, result_offset + 24)
          until true
          if not ledgerEnd then
            result_isDeferred = true
            break
          end
          local hold_ends = now + ttlUs
          local entries, isAdded
          repeat
            local ownEnd = hold_ends + -hold_ends % ttlUs
            local ownUnits, kept, otherHolds = part_cost, '', 0
            for offset = 1, #oldEntries, 40 do
              local periodStart, _, units, ends, name = unpackNumbers('<ddddc8', oldEntries, offset)
              local isHold = name == '        '
              if isHold and ends == ownEnd and periodStart == result_periodStart then
                ownUnits = ownUnits + units
              elseif not isHold or ends > now then
                kept = kept .. string.sub(oldEntries, offset, offset + 40 - 1)
                otherHolds = otherHolds + (isHold and 1 or 0)
              end
            end
            if ownUnits <= 0 or otherHolds >= 128 then
              entries, isAdded = kept, false
              break
            end
            entries, isAdded = kept .. pack('<ddddc8', result_periodStart, 0, ownUnits, ownEnd, '        '), true
          until true
          if not isAdded then
            result_isDeferred = true
            break
          end
          ledgerEnd = hold_ends > ledgerEnd and hold_ends or ledgerEnd
          result_newEnd = ledgerEnd > result_newEnd and ledgerEnd or result_newEnd
          local states = part_oldValue and string.sub(result_value, 1, result_offset - 1) or result_value
          local ledgerHead = pack('<ddd', ledgerEnd, resetAt, #entries / 40)
          result_value = states .. ledgerHead .. entries
        until true
        if result_isDeferred then break end
        length = length + 1
        items[length] = result_periodStart
        local header2 = policies[part_policyAt + 1]
        local choiceEnd = find(header2, '@', 1, true) or 0
        local rules = string.sub(header2, choiceEnd + 1, -2), choiceEnd > 0 and string.sub(header2, 1, choiceEnd - 1) or ''
        local keyName = KEYS[position]
        local count = length - part_answerAt + 1
        local format = '<Hc0sdH' .. string.rep('d', count)
        local recordedPart = pack(format, #keyName, keyName, rules, part_cost, count, unpack(items, part_answerAt, length))
        take_recordedParts = take_recordedParts .. recordedPart
      until true
    end
    if not (result_isAllowed and not result_isDeferred) then
      isTaken = false
      break
    end
    writes[slot + 1] = result_value
    writes[slot + 2] = result_newEnd
    writes[slot + 3] = result_oldEnd
    slot = slot + 3
  end
  if isTaken then
    do
      local slot2 = 0
      for partAt = take_partsAt, argumentsAt - 1, 3 do
        local position, value = list[partAt], writes[slot2 + 1]
        do
          local key = KEYS[position]
          local newEnd = writes[slot2 + 2]
          local oldEnd = writes[slot2 + 3]
          local oldValue = values[position]
          if oldValue and #oldValue == #value then
            call('SETRANGE', key, '0', value)
          elseif value then call('SET', key, value, 'KEEPTTL') end
          local expiry = newEnd + -newEnd % 1000000
          if oldEnd > expiry or oldEnd <= expiry - 1000000 then
            if expiry ~= lastExpiry then
              do
                local seconds = expiry / 1000000 + 1
                lastExpiry, lastExpiryText = expiry, string.format(seconds < 2 ^ 31 and '%d000' or '%.0f000', seconds)
              end
            end
            call('PEXPIREAT', key, lastExpiryText)
          end
        end
        values[position] = value
        slot2 = slot2 + 3
      end
    end
    if take_recordPosition then
      do
        local reference_ttlUs, reference_request, reference_hash = list[argumentsAt + 4], list[argumentsAt + 5], list[argumentsAt + 6]
        do
          local head = pack('<c1ddddss', 'A', now + reference_ttlUs, reference_ttlUs, now, #take_recordedParts, reference_request, reference_hash)
          do
            local value = head .. take_recordedParts
            values[take_recordPosition] = value
            call('SET', KEYS[take_recordPosition], value, 'PX', string.format('%d', reference_ttlUs / 1000 + 1 + 1000))
          end
        end
      end
    end
  else
    length = replyLength
  end
  if not isTaken then break end
  commandAt = take_nextCommandAt
end
if nextKey or list and list[commandAt] then
  local cachedInstant, cachedScore
  local definedByCode = { tb = nil }
  local changed = { nil }
  local peeked = {}
  local NONE = { choice = '', blockedUntil = 0, inactiveUntil = 0, isShared = true }
  local byKey = { nil }
  local checksByKey = { nil }
  local hasAnyThresholds = false
  local F = { nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil }
  setmetatable(F, { __index = function(_, n)
    if n <= 92 then
      if n <= 53 then
        if n <= 34 then
          if n <= 24 then
            if n <= 16 then
              if n <= 10 then
                if n <= 8 then
                  F[1] = function(nextKey2, nextCommand) -- Commands.run
                    do
                      local policyAt2, position = 4, 0
                      while policies[policyAt2] do
                        local header = policies[policyAt2 + 1]
                        local choiceEnd = find(header, '@', 1, true) or 0
                        local rules, choice = string.sub(header, choiceEnd + 1, -2), choiceEnd > 0 and string.sub(header, 1, choiceEnd - 1) or ''
                        local policy = { header = header, rules = rules, choice = choice, metadata = choice == '' and NONE or F[130](choice), limits = { nil }, width = 0, blockUs = 0, hasThresholds = false, hasTokenBucket = false, hasPermits = false, hasCounts = false, hasEntries = false } -- Metadata.forChoice
                        local at, checksAt = policyAt2 + 2, policyAt2 + policies[policyAt2]
                        while at < checksAt do
                          local item = policies[at]
                          if item == 'soft' then
                            policy.limits[#policy.limits].isSoft = true
                            at = at + 1
                          elseif item == 'watch' then
                            policy.hasThresholds, hasAnyThresholds = true, true
                            at = at + 1
                          elseif type(item) == 'number' then
                            policy.blockUs = item
                            at = at + 1
                          else
                            local code = policies[at]
                            local algorithm = F[7](code) -- Algorithms.find
                            local limit = algorithm.create(unpack(policies, at + 1, at + algorithm.arity))
                            limit.algorithm = algorithm
                            policy.limits[#policy.limits + 1] = limit
                            policy.width = policy.width + algorithm.width
                            if code == 'tb' then limit.isTokenBucket, policy.hasTokenBucket = true, true end
                            if limit.kind == 'concurrency' then
                              policy.hasPermits = true
                            else
                              policy.hasCounts = true
                            end
                            if limit.suffix then
                              policy.hasEntries = true
                              limit.__index = limit
                            end
                            local nextAt = at + 1 + algorithm.arity
                            at = nextAt
                          end
                        end
                        if policy.hasPermits and choice == '' then policy.vacantValue = header .. string.rep('\000', 8 * policy.width) end
                        local at2 = policyAt2 + policies[policyAt2]
                        while policies[at2] ~= nil and policies[at2] ~= '' do
                          position = position + 1
                          byKey[position] = policy
                          if policies[at2] then checksByKey[position] = policies[at2] end
                          at2 = at2 + 1
                        end
                        policyAt2 = at2 + 1
                      end
                    end
                    if nextKey2 then
                      for position = nextKey2, #byKey do
                        do
                          local costs = checksByKey[position]
                          if type(costs) == 'table' then
                            for _2, cost in ipairs(costs) do
                              F[114](position, cost) -- checkOnce
                            end
                          elseif costs then F[114](position, costs == true and 1 or costs) end -- checkOnce
                        end
                      end
                    end
                    local commandAt2 = nextCommand
                    while list and list[commandAt2] do
                      local run
                      repeat
                        local letter = list[commandAt2]
                        if letter == 't' or letter == 'T' then
                          run = F[9] -- Take.run
                          break
                        elseif letter == 's' then
                          run = F[92] -- Settle.run
                          break
                        elseif letter == 'c' then
                          run = F[168] -- TakeOrCharge.run
                          break
                        elseif letter == 'e' then
                          run = F[66] -- Extend.run
                          break
                        elseif letter == 'g' then
                          run = F[126] -- Give.run
                          break
                        elseif letter == 'z' then
                          run = F[150] -- ResetKey.run
                          break
                        elseif letter == 'b' then
                          run = F[115] -- blockKey
                          break
                        elseif letter == 'u' then
                          run = F[170] -- Usage.run
                          break
                        end
                        run = F[116] -- peekKeys
                      until true
                      local parts = { nil }
                      local partAt = commandAt2 + 3
                      for index = 1, list[commandAt2 + 1] do
                        local position, cost, extra = list[partAt], list[partAt + 1], list[partAt + 2]
                        if not extra then
                          parts[index] = { position = position, cost = cost }
                        elseif extra == true then
                          parts[index] = { position = position, cost = cost, isShadow = true }
                        else
                          parts[index] = { position = position, cost = cost, recordPosition = extra }
                        end
                        partAt = partAt + 3
                      end
                      local argumentsAt = commandAt2 + 3 + 3 * list[commandAt2 + 1]
                      local nextAt = argumentsAt + list[commandAt2 + 2]
                      local levelsBefore = hasAnyThresholds and F[128](parts) -- Levels.ofParts
                      run(parts, unpack(list, argumentsAt, nextAt - 1))
                      if levelsBefore then F[129](levelsBefore, F[128](parts)) end -- Levels.push, Levels.ofParts
                      commandAt2 = nextAt
                    end
                    for position = 1, #byKey do
                      if changed[position] then
                        repeat
                          local key = changed[position]
                          local value, neededUntil
                          repeat
                            local header, neededUntil2 = key.policy.header, 0
                            if key.metadata ~= key.policy.metadata then header, neededUntil2 = F[134](key) end -- Metadata.encodeHeader
                            local states, limits = '', key.policy.limits
                            for index = 1, #limits do
                              states = states .. pack(limits[index].algorithm.format, unpack(key.states[index]))
                            end
                            local ledger = key.ledger
                            if ledger and now < ledger.ends then
                              local ledger2 = key.ledger
                              local refunds = ledger2.refunds
                              if refunds and type(refunds) ~= 'string' then refunds = F[148](refunds, key.policy) end -- Refunds.encode
                              local ends = ledger2.ends
                              local resetAt = ledger2.resetAt
                              local entries = ledger2.entries
                              local head = pack('<ddd', ends, resetAt, #entries / 40)
                              local ledgerText = head .. ledger2.entries .. (refunds or '')
                              value, neededUntil = header .. states .. ledgerText, ledger.ends > neededUntil2 and ledger.ends or neededUntil2
                              break
                            end
                            value, neededUntil = header .. states .. (not ledger and key.endedLedger or ''), neededUntil2
                          until true
                          local latest, limits = 0, key.policy.limits
                          for index = 1, #limits do
                            local limit = limits[index]
                            local instant = limit.algorithm.unusedFrom(limit, key.states[index])
                            if instant > latest then latest = instant end
                          end
                          local statesEnd = latest > now and latest or now
                          local newEnd = neededUntil > statesEnd and neededUntil or statesEnd
                          if newEnd == now and not key.value then break end
                          if value == key.policy.vacantValue then
                            call('DEL', key.name)
                            break
                          end
                          local hasChanged = value ~= key.value
                          if hasChanged then F[8](key.name, value, newEnd, key.oldEnd) end -- Expiry.write
                          if key.policy.hasEntries then
                            for index = 1, #key.limits do
                              local limit = key.limits[index]
                              local needsExpiry = limit.entries and (hasChanged or limit.mayLackExpiry)
                              if needsExpiry and key.states[index][1] > 0 then F[8](limit.entries, nil, statesEnd, 0) end -- Expiry.write
                            end
                          end
                        until true
                      end
                    end
                    if hasSkippedCount then
                      length = length + 1
                      items[length] = '!?'
                    end
                  end
                  F[2] = function(position) -- Keys.forChange
                    local key = changed[position] or F[3](position, false) -- KeyReader.read
                    changed[position] = key
                    return key
                  end
                  F[3] = function(position, isPeek) -- KeyReader.read
                    local policy, name = byKey[position], KEYS[position]
                    local key = { name = name, policy = policy, limits = policy.limits, states = nil, metadata = NONE, ledger = nil, value = values[position], oldEnd = 0 }
                    if policy.hasEntries then
                      do
                        local limits = { unpack(key.policy.limits) }
                        for index = 1, #limits do
                          local limit = limits[index]
                          if limit.suffix then
                            local own = { entries = key.name .. limit.suffix, isReadOnly = isPeek, skip = 0, mayLackExpiry = false }
                            limits[index] = setmetatable(own, limit)
                          end
                        end
                        key.limits = limits
                      end
                    end
                    if key.value then
                      local isRead
                      repeat
                        local policy2, value = key.policy, key.value
                        local statesAt = #policy2.header + 1
                        if not (#value >= statesAt + (8 * policy2.width - 1)) or find(value, policy2.header, 1, true) ~= 1 then
                          isRead = false
                          break
                        end
                        local offset = statesAt
                        local limits = policy2.limits
                        local states = { nil }
                        for index = 1, #limits do
                          local algorithm = limits[index].algorithm
                          local state = F[4](value, offset, algorithm.width, algorithm.format) -- Numbers.read
                          if not state then
                            states = nil
                            break
                          end
                          states[index] = state
                          offset = offset + 8 * algorithm.width
                        end
                        if not states then
                          isRead = false
                          break
                        end
                        key.states, key.metadata = states, policy2.metadata
                        local latest, limits2 = 0, key.policy.limits
                        for index = 1, #limits2 do
                          local limit = limits2[index]
                          local instant = limit.algorithm.unusedFrom(limit, key.states[index])
                          if instant > latest then latest = instant end
                        end
                        local ledgerEnd = offset <= #value and F[15](key, offset) or 0 -- Ledger.load
                        key.oldEnd = ledgerEnd > latest and ledgerEnd or latest
                        isRead = true
                      until true
                      if isRead or F[70](key) then return key end -- readUnusualValue
                      hasSkippedCount = true
                    end
                    key.states, key.metadata = { nil }, NONE
                    for index = 1, #key.limits do
                      local limit = key.limits[index]
                      key.states[index] = F[77](limit.algorithm.width) -- Numbers.zeros
                      if limit.entries and not isPeek then F[65](limit.entries) end -- Entries.delete
                    end
                    return key
                  end
                  F[4] = function(text, offset, count, format) -- Numbers.read
                    if count > 7000 then return nil end
                    local numbers = { unpackNumbers(format or F[76](count), text, offset) } -- Numbers.formatOf
                    numbers[count + 1] = nil
                    for index = 1, count do
                      local number = numbers[index]
                      if not (number >= 0 and number < 2 ^ 53) then return nil end
                    end
                    return numbers
                  end
                  F[5] = function(key, cost, isWaiter) -- KeyState.peek
                    local longestUs, waits = key.metadata.blockedUntil > now and key.metadata.blockedUntil - now or 0, nil
                    local limits, states = key.limits, key.states
                    for index = 1, #limits do
                      local limit, state = limits[index], states[index]
                      local algorithm = limit.algorithm
                      algorithm.advance(limit, state)
                      local waitUs = cost > 0 and algorithm.wait(limit, state, cost) or 0
                      if isWaiter and (limit.kind == 'bucket' and not limit.isTokenBucket) then waitUs = math.max(waitUs, F[55](limit, state, cost)) end -- TokenBucket.waitForSlot
                      if waitUs > 0 then
                        waits = waits or {}
                        waits[index] = waitUs
                        if not limit.isSoft and waitUs > longestUs then longestUs = waitUs end
                      end
                    end
                    if longestUs > 0 or waits then return { waitUs = longestUs, waits = waits } end
                    return nil
                  end
                  F[6] = function(key, flags, details) -- PartAnswer.push
                    local hasDetails = details and (details.waitUs > 0 or details.waits or details.units)
                    local heldUnits = hasDetails and (details.waitUs > 0 and key.ledger) and F[68](key) or 0 -- Holds.heldUnits
                    if hasDetails then flags = flags + 2 + (heldUnits > 0 and 8 or 0) end
                    length = length + 1
                    items[length] = flags
                    for index = 1, #key.states do
                      local state = key.states[index]
                      for number = 1, #state do
                        do
                          local item = state[number]
                          length = length + 1
                          items[length] = item
                        end
                      end
                    end
                    if not hasDetails then return false end
                    do
                      do
                        local waitUs = details.waitUs
                        do
                          local item = waitUs == 2 ^ 1024 and -1 or waitUs
                          length = length + 1
                          items[length] = item
                        end
                      end
                      do
                        local item = details.blockedUs or (key.metadata.blockedUntil > now and key.metadata.blockedUntil - now or 0)
                        length = length + 1
                        items[length] = item
                      end
                      local waits, units = details.waits, details.units
                      for index, limit in ipairs(key.policy.limits) do
                        local mark = units and key.states[index][limit.algorithm.mark] or 0
                        if details.refunds and limit.isTokenBucket then mark = F[144](details.refunds[index], mark) end -- Refunds.issueMark
                        do
                          local waitUs = waits and waits[index] or 0
                          do
                            local item = waitUs == 2 ^ 1024 and -1 or waitUs
                            length = length + 1
                            items[length] = item
                          end
                        end
                        do
                          local item = units and units[index] or 0
                          length = length + 1
                          items[length] = item
                        end
                        length = length + 1
                        items[length] = mark
                      end
                    end
                    if heldUnits > 0 then
                      length = length + 1
                      items[length] = heldUnits
                    end
                    return heldUnits > 0
                  end
                  F[7] = function(code) -- Algorithms.find
                    if definedByCode[code] then return definedByCode[code] end
                    local algorithm
                    if code == 'tb' or code == 'lb' then
                      algorithm = F[17]() -- TokenBucket.define
                    elseif code == 'fw' then
                      algorithm = F[37]() -- FixedWindow.define
                    elseif code == 'sw' then
                      algorithm = F[49]() -- SlidingWindow.define
                    elseif code == 'cw' then
                      algorithm = F[23]() -- CalendarWindow.define
                    elseif code == 'sl' then
                      algorithm = F[46]() -- SlidingLog.define
                    elseif code == 'cc' then
                      algorithm = F[33]() -- Concurrency.define
                    else
                      return nil
                    end
                    algorithm.format = '<' .. string.rep('d', algorithm.width)
                    definedByCode[code] = algorithm
                    return algorithm
                  end
                  F[8] = function(key, value, newEnd, oldEnd, oldValue) -- Expiry.write
                    if oldValue and #oldValue == #value then
                      call('SETRANGE', key, '0', value)
                    elseif value then call('SET', key, value, 'KEEPTTL') end
                    local expiry = newEnd + -newEnd % 1000000
                    if oldEnd > expiry or oldEnd <= expiry - 1000000 then
                      if expiry ~= lastExpiry then
                        do
                          local seconds = expiry / 1000000 + 1
                          lastExpiry, lastExpiryText = expiry, string.format(seconds < 2 ^ 31 and '%d000' or '%.0f000', seconds)
                        end
                      end
                      call('PEXPIREAT', key, lastExpiryText)
                    end
                  end
                else
                  F[9] = function(parts, ...) -- Take.run
                    local options_permit, options_isNewPermit, options_receiptUs, options_record, options_isReservation, options_waiter, options_served, options_tombstone
                    repeat
                      local permit, isNewPermit, receiptUs, position, ttlUs, request, hash, isReservation, waiter, tombstoneAt, served = ...
                      if not permit then
                        options_permit, options_isNewPermit, options_receiptUs, options_record, options_isReservation, options_waiter, options_served, options_tombstone = nil
                        break
                      end
                      options_permit, options_isNewPermit, options_receiptUs, options_record, options_isReservation, options_waiter, options_served, options_tombstone = permit ~= '' and permit, isNewPermit, receiptUs, position and F[86](position, ttlUs, request, hash), isReservation, waiter and F[137](waiter), served, tombstoneAt and values[tombstoneAt] and F[94](tombstoneAt) -- Records.fromArguments, OldestWaiters.decodeWaiter, Tombstones.read
                    until true
                    if options_tombstone == 'cancelled' then
                      F[100](3, now + 1000) -- pushRetryStatus
                      F[98](parts) -- Answers.pushPeeks
                      return
                    elseif options_tombstone == 'released' then options_permit, options_isReservation = false, false end
                    local isRetry
                    repeat
                      if options_record and values[options_record.position] and F[102](parts, options_record, options_permit) then -- Answers.repeatRecorded
                        isRetry = true
                        break
                      end
                      isRetry = options_permit and not options_isNewPermit and F[103](parts, options_permit) -- Answers.repeatHeld
                    until true
                    if isRetry then return end
                    local waitUs, delays = 0, nil
                    if not options_served then waitUs, delays = F[97](parts, options_waiter) end -- Waits.decide
                    local isAllowed = waitUs == 0
                    if options_waiter then
                      for _2, queue in ipairs(options_waiter.queues) do
                        local oldest = F[138](queue) -- readOldest
                        local isSameLimiter = oldest and oldest.limiterId == options_waiter.limiterId
                        if isAllowed then
                          if isSameLimiter then
                            values[queue.entryPosition] = false
                            call('DEL', KEYS[queue.entryPosition])
                          end
                        elseif queue.keepUs > 0 and (not oldest or isSameLimiter or options_waiter.since < oldest.since) then
                          do
                            local ttlUs = queue.keepUs + 250000
                            local value = pack('<ddd', options_waiter.since, options_waiter.headStartUs, now + ttlUs) .. options_waiter.limiterId
                            values[queue.entryPosition] = value
                            call('SET', KEYS[queue.entryPosition], value, 'PX', string.format('%d', ttlUs / 1000 + 1000))
                          end
                        end
                      end
                    end
                    do
                      local item = isAllowed and 1 or 0
                      length = length + 1
                      items[length] = item
                    end
                    local recordedParts, hasHeldUnits = options_record and {}, false
                    for index = 1, #parts do
                      local part, delay = parts[index], delays and delays[index]
                      local key, answerAt = F[2](part.position), length + 1 -- Keys.forChange
                      if isAllowed and not (delay and delay.waitUs > 0) then
                        do
                          local cost = part.cost
                          local spans = options_served and options_served[index]
                          local permit = cost > 0 and key.policy.hasPermits and options_permit
                          local refunds = options_receiptUs and F[13](key, options_receiptUs) -- Ledger.keepRefunds
                          local waits = delay and delay.waits
                          local details = (waits or refunds or spans) and { waitUs = 0, waits = waits, units = {}, refunds = refunds }
                          if spans then
                            do
                              local unitsByLimit = details.units
                              for index2, limit in ipairs(key.limits) do
                                local state, list2 = key.states[index2], spans[index2]
                                limit.algorithm.advance(limit, state)
                                local charged = 0
                                for at = 2, #list2, 2 do
                                  local span = { units = list2[at], ends = now + list2[at + 1] }
                                  charged = charged + F[93](limit, state, span, list2[1]) -- chargeSpan
                                end
                                unitsByLimit[index2] = charged
                              end
                              if key.policy.hasCounts then F[136](key) end -- Metadata.storeChoice
                            end
                            F[72](key, cost) -- KeyState.chargeInactive
                          else
                            F[10](key, cost, permit, details and details.units) -- KeyState.take
                          end
                          local isHeld = options_isReservation and cost > 0 and key.policy.hasCounts
                          local flags = 1 + (permit and 4 or 0) + (isHeld and 8 or 0)
                          F[6](key, flags, details) -- PartAnswer.push
                          if isHeld then
                            local ttlUs = options_record.ttlUs
                            local hold_periodStart, hold_ends = F[14](key), now + ttlUs -- Holds.latestStart
                            do
                              local ledger = key.ledger or F[16](key) -- Ledger.open
                              local entries, isHeld2
                              repeat
                                local entries2 = ledger.entries
                                local ownEnd = hold_ends + -hold_ends % ttlUs
                                local ownUnits, kept, otherHolds = cost, '', 0
                                for offset = 1, #entries2, 40 do
                                  local periodStart, _2, units, ends, name = unpackNumbers('<ddddc8', entries2, offset)
                                  local isHold = name == '        '
                                  if isHold and ends == ownEnd and periodStart == hold_periodStart then
                                    ownUnits = ownUnits + units
                                  elseif not isHold or ends > now then
                                    kept = kept .. string.sub(entries2, offset, offset + 40 - 1)
                                    otherHolds = otherHolds + (isHold and 1 or 0)
                                  end
                                end
                                if ownUnits <= 0 or otherHolds >= 128 then
                                  entries, isHeld2 = kept, false
                                  break
                                end
                                entries, isHeld2 = kept .. pack('<ddddc8', hold_periodStart, 0, ownUnits, ownEnd, '        '), true
                              until true
                              ledger.entries = entries
                              if isHeld2 and hold_ends > ledger.ends then ledger.ends = hold_ends end
                            end
                            length = length + 1
                            items[length] = hold_periodStart
                          end
                        end
                      else
                        F[75](key, part.cost, key.policy.hasPermits and options_permit) -- KeyState.recordDenied
                        local isBehind = options_waiter and (delay and delay.waitUs > 0) and F[139](options_waiter, index) -- OldestWaiters.isBehind
                        local waitsForHeldUnits = F[6](key, isBehind and 16 or 0, delay) -- PartAnswer.push
                        hasHeldUnits = hasHeldUnits or waitsForHeldUnits
                      end
                      if options_record then recordedParts[index] = F[11](key.name, key.policy.rules, part.cost, answerAt) end -- Records.encodePart
                    end
                    if options_record and isAllowed then
                      F[12](options_record, 'A', table.concat(recordedParts)) -- Records.write
                    elseif options_record then
                      do
                        local recordedParts2 = table.concat(recordedParts)
                        local roundedWaitUs = 1000 * math.ceil(waitUs / 1000)
                        local ttlUs = math.min(options_record.ttlUs, roundedWaitUs, hasHeldUnits and 1000000 or 10000000)
                        local shortened = F[86](options_record.position, ttlUs, options_record.request, options_record.hash) -- Records.fromArguments
                        F[12](shortened, 'D', recordedParts2) -- Records.write
                      end
                    end
                    return isAllowed, delays
                  end
                  F[10] = function(key, cost, permit, unitsByLimit) -- KeyState.take
                    local limits, states = key.limits, key.states
                    for index = 1, #limits do
                      local limit, state = limits[index], states[index]
                      local units, take = cost, limit.algorithm.take
                      if limit.isSoft then units, take = F[71](limit, state, cost), limit.algorithm.charge end -- unitsToTake
                      if units > 0 then take(limit, state, units, permit) end
                      if unitsByLimit then unitsByLimit[index] = units end
                    end
                    F[72](key, cost) -- KeyState.chargeInactive
                    local hasTakenUnits = cost > 0 and (permit or key.policy.hasCounts)
                    if hasTakenUnits and key.metadata ~= key.policy.metadata then F[136](key) end -- Metadata.storeChoice
                  end
                end
              elseif n <= 14 then
                F[11] = function(keyName, rules, cost, answerAt) -- Records.encodePart
                  local count = length - answerAt + 1
                  local format = '<Hc0sdH' .. string.rep('d', count)
                  return pack(format, #keyName, keyName, rules, cost, count, unpack(items, answerAt, length))
                end
                F[12] = function(reference, status, encodedParts) -- Records.write
                  local ttlUs = reference.ttlUs
                  local head = pack('<c1ddddss', status, now + ttlUs, ttlUs, now, #encodedParts, reference.request, reference.hash)
                  F[89](reference.position, head .. encodedParts, ttlUs) -- Records.store
                end
                F[13] = function(key, receiptUs) -- Ledger.keepRefunds
                  if not key.policy.hasTokenBucket then return nil end
                  local ledger = F[16](key) -- Ledger.open
                  if now + receiptUs > ledger.ends then ledger.ends = now + receiptUs end
                  return ledger.refunds
                end
                F[14] = function(key) -- Holds.latestStart
                  local latest, limits = 0, key.policy.limits
                  for index = 1, #limits do
                    local start = limits[index].algorithm.hasPeriods and key.states[index][1]
                    if start and start > latest then latest = start end
                  end
                  return latest
                end
              else
                F[15] = function(key, offset) -- Ledger.load
                  local value = key.value
                  local ends, resetAt, refundsAt
                  repeat
                    if not (#value >= offset + 23 and (#value - offset + 1) % 8 == 0) then
                      ends, resetAt, refundsAt = nil
                      break
                    end
                    local ends2, resetAt2, count = unpackNumbers('<ddd', value, offset)
                    local refundsAt2 = offset + 24 + 40 * count
                    local hasValidCount = count >= 0 and count % 1 == 0 and refundsAt2 <= #value + 1
                    if not (hasValidCount and (ends2 >= 0 and ends2 < 2 ^ 53) and (resetAt2 >= 0 and resetAt2 < 2 ^ 53)) then
                      ends, resetAt, refundsAt = nil
                      break
                    end
                    ends, resetAt, refundsAt = ends2, resetAt2, refundsAt2
                  until true
                  if not ends then return nil end
                  if ends <= now then
                    key.endedLedger = string.sub(value, offset)
                    return ends
                  end
                  key.ledger = { ends = ends, resetAt = resetAt, entries = string.sub(value, offset + 24, refundsAt - 1), refunds = refundsAt <= #value and string.sub(value, refundsAt) }
                  return ends
                end
                F[16] = function(key) -- Ledger.open
                  local ledger = key.ledger or { ends = 0, resetAt = 0, entries = '', refunds = false }
                  if ledger.refunds and type(ledger.refunds) == 'string' then ledger.refunds = F[147](key, ledger.refunds) end -- Refunds.decode
                  key.ledger = ledger
                  return ledger
                end
              end
            elseif n <= 21 then
              if n <= 19 then
                F[17] = function() -- TokenBucket.define
                  return { width = 2, mark = 1, arity = 3, create = function(capacity, periodUs, rate)
                    local unitUs, unitTicks = periodUs, 0
                    if rate then
                      unitTicks = periodUs % rate
                      unitUs = (periodUs - unitTicks) / rate
                    else
                      rate = 1
                    end
                    return { kind = 'bucket', capacity = capacity, periodUs = periodUs, rate = rate, unitUs = unitUs, unitTicks = unitTicks }
                  end, parseRule = function(rule, numbersIn)
                    return numbersIn(rule, '^[tl]b,(%d+),(%d+),%d+$')
                  end, advance = function(limit, state)
                    local untilFullUs = state[1] - now
                    if untilFullUs < limit.capacity * limit.unitUs then return end
                    local ceiling = F[51](limit, state) -- ceilingOf
                    local allTicks = ceiling * limit.unitTicks
                    local ticks = allTicks % limit.rate
                    local maxUs = ceiling * limit.unitUs + (allTicks - ticks) / limit.rate
                    if untilFullUs > maxUs or untilFullUs == maxUs and state[2] % limit.rate > ticks then state[1], state[2] = now + maxUs, ceiling * limit.rate + ticks end
                  end, wait = function(limit, state, cost)
                    local spare, untilFullUs = limit.capacity - cost, state[1] - now
                    if spare < 0 then return 2 ^ 1024 end
                    if untilFullUs < spare * limit.unitUs or cost == 0 then return 0 end
                    local allTicks = spare * limit.unitTicks
                    local ticks = allTicks % limit.rate
                    local spareUs = spare * limit.unitUs + (allTicks - ticks) / limit.rate
                    local waitUs = state[2] % limit.rate - ticks > 0 and untilFullUs - spareUs + 1 or untilFullUs - spareUs
                    return waitUs > 0 and waitUs or 0
                  end, take = F[18], charge = F[54], give = function(limit, state, units, mark, isRollback) -- takeFromBucket, charge
                    if not (limit.isTokenBucket or isRollback and mark == state[1] and limit.unitUs > 0) then return 0 end
                    local given = units <= limit.capacity and units or math.min(units, F[52](limit)) -- maxUnits
                    local allTicks = given * limit.unitTicks
                    local ticks = allTicks % limit.rate
                    local givenUs, givenTicks = given * limit.unitUs + (allTicks - ticks) / limit.rate, ticks
                    if givenUs >= mark - now then givenUs, givenTicks = mark > now and mark - now or 0, 0 end
                    local gainedUs
                    repeat
                      local oldFullAt = state[1]
                      local fullAt, ticks2 = oldFullAt - givenUs, state[2] % limit.rate - givenTicks
                      if ticks2 < 0 then fullAt, ticks2 = fullAt - 1, ticks2 + limit.rate end
                      if fullAt < now then
                        state[1], state[2] = 0, 0
                        gainedUs = oldFullAt > now and oldFullAt - now + 1 or 0
                        break
                      end
                      F[53](limit, state, fullAt, ticks2, F[51](limit, state)) -- writeFullAt, ceilingOf
                      gainedUs = givenTicks > 0 and oldFullAt - fullAt + 1 or oldFullAt - fullAt
                    until true
                    return gainedUs
                  end, consumed = F[19], unusedFrom = function(limit, state) -- consumedOfBucket
                    return state[2] % limit.rate > 0 and state[1] + 1 or state[1]
                  end }
                end
                F[18] = function(limit, state, units) -- takeFromBucket
                  if state[1] < now then state[1], state[2] = now, 0 end
                  local allTicks = units * limit.unitTicks + state[2] % limit.rate
                  local ticks = allTicks % limit.rate
                  local fullAt = state[1] + units * limit.unitUs + (allTicks - ticks) / limit.rate
                  F[53](limit, state, fullAt, ticks, limit.capacity) -- writeFullAt
                end
                F[19] = function(limit, state) -- consumedOfBucket
                  local untilFullUs, ticks = state[1] - now, state[2] % limit.rate
                  if untilFullUs < 0 then return 0 end
                  if limit.unitTicks == 0 then return math.ceil(untilFullUs / limit.unitUs) end
                  local estimate = math.ceil((untilFullUs + ticks / limit.rate) / (limit.periodUs / limit.rate))
                  local used = math.max(estimate - 3, 0)
                  while true do
                    local allTicks = used * limit.unitTicks
                    local ticks2 = allTicks % limit.rate
                    local usedUs = used * limit.unitUs + (allTicks - ticks2) / limit.rate
                    if not (untilFullUs > usedUs or untilFullUs == usedUs and ticks > ticks2) then return used end
                    used = used + 1
                  end
                end
              else
                F[20] = function(parts) -- Answers.pushStates
                  for index = 1, #parts do
                    local key = F[21](parts[index].position) -- Keys.forPeek
                    F[6](key, 0, F[5](key, 0)) -- PartAnswer.push, KeyState.peek
                  end
                end
                F[21] = function(position) -- Keys.forPeek
                  if changed[position] then return changed[position] end
                  local key = peeked[position] or F[3](position, true) -- KeyReader.read
                  if not key.policy.hasEntries then peeked[position] = key end
                  return key
                end
              end
            elseif n <= 22 then
              F[22] = function(state) -- freeEarlier
                state[2] = state[2] - state[5]
                state[5], state[6] = 0, 0
              end
            elseif n <= 23 then
              F[23] = function() -- CalendarWindow.define
                return { width = 6, mark = 1, hasPeriods = true, arity = 5, create = function(capacity, start, ends, nextEnd, keepsPrevious)
                  if nextEnd and now >= ends then start, ends = ends, nextEnd end
                  return { kind = 'calendar-window', capacity = capacity, start = start, ends = ends, keepsPrevious = keepsPrevious }
                end, parseRule = function(rule)
                  local variant = string.match(rule, '^6c([wp]),%l+,[%w/_+-]+$')
                  return variant and { 0, 0, 0, variant == 'p' }
                end, advance = function(limit, state)
                  if state[3] <= now then
                    do
                      local keepsTotal = limit.keepsPrevious and state[3] >= limit.start
                      state[4] = keepsTotal and state[2] - state[5] or 0
                      state[2] = state[5]
                    end
                  end
                  if not (state[2] > state[5]) or state[1] > now and state[1] ~= limit.ends then state[1], state[3] = limit.start, limit.ends end
                  if state[5] ~= 0 then
                    if state[6] <= now then
                      if limit.keepsPrevious and state[6] > state[1] then state[4] = state[5] end
                      F[22](state) -- freeEarlier
                    elseif state[6] > state[3] + 1.25 * (state[3] - state[1]) then state[5], state[6] = 0, 0 end
                  end
                end, wait = function(limit, state, cost)
                  if cost > limit.capacity then return 2 ^ 1024 end
                  local missing = state[2] + cost - limit.capacity
                  if cost == 0 or missing <= 0 then return 0 end
                  if state[6] < state[3] then return (missing <= state[5] and state[6] or state[3]) - now end
                  return (missing <= state[2] - state[5] and state[3] or state[6]) - now
                end, take = F[61], charge = F[62], give = function(limit, state, units, mark) -- WindowCount.take, WindowCount.charge
                  local start = math.abs(mark)
                  if mark < 0 and (start ~= state[1] and state[5] > 0 and state[6] - start < 1.25 * (state[3] - state[1])) then
                    local given = math.min(units, state[5])
                    state[2] = state[2] - given
                    state[5] = state[5] - given
                  else
                    F[64](limit, state, units, start) -- WindowCount.give
                    state[5] = math.min(state[5], state[2])
                    if limit.keepsPrevious and (start < state[1] and state[1] - start < 1.25 * (state[3] - state[1])) then state[4] = math.max(state[4] - units, 0) end
                  end
                  if state[5] == 0 then state[6] = 0 end
                end, consumed = F[60], unusedFrom = function(limit, state) -- WindowCount.consumed
                  local allReturnAt = state[6]
                  if state[2] > state[5] then allReturnAt = state[3] > allReturnAt and state[3] or allReturnAt end
                  if limit.keepsPrevious and allReturnAt > 0 then return allReturnAt + 1.25 * (state[3] - state[1]) end
                  return state[4] > 0 and (state[3] > allReturnAt and state[3] or allReturnAt) or allReturnAt
                end }
              end
            else
              F[24] = function(limit, state, span) -- CalendarWindow.chargeSpan
                local start, ends = state[1], state[3]
                if span.ends - start > ends - span.ends then return F[63](state, span.units, 4000000000000000) end -- WindowCount.takeUpTo
                if limit.keepsPrevious and span.ends - (start - (ends - start)) > start - span.ends then state[4] = math.min(state[4] + span.units, 4000000000000000) end
                return 0
              end
            end
          elseif n <= 29 then
            if n <= 26 then
              if n <= 25 then
                F[25] = function(rule) -- CalendarWindow.impliedId
                  local period = string.match(rule, ',(%l+)')
                  if period == 'day' then
                    return '/1d'
                  elseif period == 'week' then return '/7d' end
                  return '/' .. period
                end
              else
                F[26] = function(limit, oldState) -- CalendarWindow.move
                  local state = { unpack(oldState) }
                  limit.algorithm.advance(limit, state)
                  local movedOwn = state[3] ~= limit.ends and state[2] - state[5] or 0
                  local stillEarlier = state[6] ~= limit.ends and state[5] or 0
                  state[5] = movedOwn + stillEarlier
                  state[6] = math.max(movedOwn > 0 and state[3] or 0, stillEarlier > 0 and state[6] or 0)
                  state[1], state[3] = limit.start, limit.ends
                  return state
                end
              end
            elseif n <= 27 then
              F[27] = function(instant) -- scoreOf
                if instant ~= cachedInstant then cachedInstant, cachedScore = instant, string.format('%.0f', instant) end
                return cachedScore
              end
            elseif n <= 28 then
              F[28] = function(units, id) -- memberOf
                return string.format('%d:', units) .. id
              end
            else
              F[29] = function(member) -- unitsOf
                return tonumber(string.match(member, '^(%d+):'))
              end
            end
          elseif n <= 31 then
            if n <= 30 then
              F[30] = function(limit, id, score) -- unitsBesideLocator
                for _2, member in ipairs(call('ZRANGEBYSCORE', limit.entries, score, score)) do
                  local units, memberId = string.match(member, '^(%d+):(.*)$')
                  if memberId == id and member ~= '0:' .. id then return tonumber(units) end
                end
                return nil
              end
            else
              F[31] = function(limit, state) -- refreshEnds
                local skip = limit.skip
                local firstScore = state[1] ~= 0 and call('ZRANGE', limit.entries, skip, skip, 'WITHSCORES')[2]
                if not firstScore then
                  state[1], state[2], state[3], state[4] = 0, 0, 0, 0
                  return
                end
                local lastScore = call('ZREVRANGE', limit.entries, 0, 0, 'WITHSCORES')[2]
                local latest = limit.isReadOnly and now + state[4] or 2 ^ 1024
                state[2] = math.min(tonumber(firstScore), latest)
                state[3] = math.min(tonumber(lastScore), latest)
              end
            end
          elseif n <= 32 then
            F[32] = function(limit, state, units, id) -- putPermit
              local ends = now + limit.ttlUs
              local score = F[27](ends) -- scoreOf
              if units == 1 then
                call('ZADD', limit.entries, score, '1:' .. id)
              else
                call('ZADD', limit.entries, score, F[28](units, id), score, '0:' .. id) -- memberOf
              end
              if limit.ttlUs > state[4] then state[4] = limit.ttlUs end
              return ends
            end
          elseif n <= 33 then
            F[33] = function() -- Concurrency.define
              return { width = 4, mark = 1, arity = 3, create = function(capacity, ttlUs, suffix)
                return { kind = 'concurrency', capacity = capacity, ttlUs = ttlUs, suffix = suffix }
              end, parseRule = function(rule)
                return rule == 'cc' and {}
              end, advance = function(limit, state)
                if state[1] == 0 then return end
                if state[3] > now + state[4] then
                  if not limit.isReadOnly then
                    local latest = F[27](now + state[4]) -- scoreOf
                    for _2, member in ipairs(call('ZRANGEBYSCORE', limit.entries, '(' .. latest, '+inf')) do
                      call('ZADD', limit.entries, latest, member)
                    end
                  end
                  F[31](limit, state) -- refreshEnds
                end
                if now >= state[2] then
                  do
                    local ended = call('ZRANGEBYSCORE', limit.entries, '-inf', F[27](now)) -- scoreOf
                    for _2, member in ipairs(ended) do
                      state[1] = state[1] - F[29](member) -- unitsOf
                    end
                    if limit.isReadOnly then
                      limit.skip = #ended
                    else
                      call('ZREMRANGEBYSCORE', limit.entries, '-inf', F[27](now)) -- scoreOf
                    end
                    F[31](limit, state) -- refreshEnds
                  end
                end
              end, wait = function(limit, state, cost)
                if cost > limit.capacity then return 2 ^ 1024 end
                local missing = state[1] + cost - limit.capacity
                if cost == 0 or missing <= 0 then return 0 end
                if missing == 1 then return state[2] - now end
                local from = limit.skip
                repeat
                  local chunk = call('ZRANGE', limit.entries, from, from + 32 - 1, 'WITHSCORES')
                  for index = 1, #chunk, 2 do
                    local member, score = chunk[index], chunk[index + 1]
                    missing = missing - F[29](member) -- unitsOf
                    if missing <= 0 then return math.min(tonumber(score), state[3]) - now end
                  end
                  from = from + 32
                until #chunk < 64
                return 2 ^ 1024
              end, take = function(limit, state, units, id)
                if not id then return end
                local ends = F[32](limit, state, units, id) -- putPermit
                limit.mayLackExpiry = true
                if state[1] == 0 or ends < state[2] then state[2] = ends end
                if ends > state[3] then state[3] = ends end
                state[1] = state[1] + units
              end, charge = function()
              end, give = function()
              end, consumed = function(_limit, state)
                return state[1]
              end, unusedFrom = function(_limit, state)
                return state[1] > 0 and state[3] or 0
              end }
            end
          else
            F[34] = function(limit, state, id) -- Concurrency.find
              if state[1] == 0 then return nil end
              local singleScore = call('ZSCORE', limit.entries, '1:' .. id)
              local ends = tonumber(singleScore or call('ZSCORE', limit.entries, '0:' .. id) or 0)
              if ends <= now then return nil end
              if singleScore then return 1, ends end
              local units = F[30](limit, id, F[27](ends)) -- unitsBesideLocator, scoreOf
              return units, units and ends
            end
          end
        elseif n <= 43 then
          if n <= 38 then
            if n <= 36 then
              if n <= 35 then
                F[35] = function(limit, state, id) -- Concurrency.release
                  local wasSingle = state[1] > 0 and call('ZREM', limit.entries, '1:' .. id) == 1
                  local units = wasSingle and 1 or F[34](limit, state, id) -- Concurrency.find
                  if not units then return nil end
                  if units > 1 then call('ZREM', limit.entries, F[28](units, id), '0:' .. id) end -- memberOf
                  state[1] = state[1] - units
                  F[31](limit, state) -- refreshEnds
                  return units, now
                end
              else
                F[36] = function(limit, state, id) -- Concurrency.extend
                  local units = F[34](limit, state, id) -- Concurrency.find
                  if not units then return nil end
                  local ends = F[32](limit, state, units, id) -- putPermit
                  F[31](limit, state) -- refreshEnds
                  return units, ends
                end
              end
            elseif n <= 37 then
              F[37] = function() -- FixedWindow.define
                return { width = 2, mark = 1, hasPeriods = true, arity = 3, create = function(capacity, windowUs, startsOnRequest)
                  return { kind = 'fixed-window', capacity = capacity, windowUs = windowUs, gridUs = startsOnRequest and 1 or windowUs }
                end, parseRule = function(rule, numbersIn)
                  return numbersIn(rule, '^fw,(%d+)$') or numbersIn(rule, '^fw,(%d+),(1)$')
                end, advance = function(limit, state)
                  if now - state[1] >= limit.windowUs then state[2] = 0 end
                  if state[2] == 0 or state[1] - now > limit.windowUs then state[1] = now - now % limit.gridUs end
                end, wait = function(limit, state, cost)
                  if cost > limit.capacity then return 2 ^ 1024 end
                  if cost == 0 or state[2] + cost <= limit.capacity then return 0 end
                  return state[1] + limit.windowUs - now
                end, take = F[61], charge = F[62], give = F[64], consumed = F[60], unusedFrom = function(limit, state) -- WindowCount.take, WindowCount.charge, WindowCount.give, WindowCount.consumed
                  return state[2] > 0 and state[1] + limit.windowUs or 0
                end }
              end
            else
              F[38] = function(limit, state, span) -- FixedWindow.chargeSpan
                local opensWindow = limit.gridUs == 1 and state[2] == 0 and span.ends > now
                if opensWindow then state[1] = math.min(span.ends - limit.windowUs, now) end
                if not (span.ends - state[1] > state[1] + limit.windowUs - span.ends) then return 0 end
                return F[63](state, span.units, 4000000000000000) -- WindowCount.takeUpTo
              end
            end
          elseif n <= 40 then
            if n <= 39 then
              F[39] = function(limit, visit) -- visitOldest
                local from = limit.skip
                repeat
                  local chunk = call('LRANGE', limit.entries, from, from + 32 - 1)
                  for index = 1, #chunk do
                    local instant, units = unpackNumbers('<dd', chunk[index])
                    if visit(instant, units) then return end
                  end
                  from = from + 32
                until #chunk < 32
              end
            else
              F[40] = function(limit, index) -- instantAt
                local entry = call('LINDEX', limit.entries, index)
                return entry and unpackNumbers('<dd', entry) or 0
              end
            end
          elseif n <= 41 then
            F[41] = function(limit, instant) -- searchEntry
              local low, high = -call('LLEN', limit.entries), -1
              while low < high do
                local middle = math.ceil((low + high) / 2)
                if F[40](limit, middle) <= instant then -- instantAt
                  low = middle
                else
                  high = middle - 1
                end
              end
              return high
            end
          elseif n <= 42 then
            F[42] = function(limit, state) -- clearLog
              state[1], state[2], state[3] = 0, 0, 0
              if limit.isReadOnly then
                limit.skip = 2 ^ 31
              else
                F[65](limit.entries) -- Entries.delete
              end
            end
          else
            F[43] = function(limit, state, units, earliest, movesNewest) -- addEntry
              local instant = math.max(earliest, state[2])
              local isShared = state[1] > 0 and (movesNewest or state[2] == instant)
              local newest = isShared and call('LINDEX', limit.entries, -1)
              if state[1] == 0 then state[3] = instant end
              state[1], state[2] = state[1] + units, instant
              if limit.isReadOnly then return end
              if newest then
                local _2, newestUnits = unpackNumbers('<dd', newest)
                call('LSET', limit.entries, -1, pack('<dd', instant, newestUnits + units))
              else
                call('RPUSH', limit.entries, pack('<dd', instant, units))
                limit.mayLackExpiry = true
              end
            end
          end
        elseif n <= 48 then
          if n <= 45 then
            if n <= 44 then
              F[44] = function(limit, state) -- dropExpired
                local dropped, unitsLeft, oldestAt = 0, state[1], nil
                F[39](limit, function(instant, units) -- visitOldest
                  if not (now - instant >= limit.windowUs) then
                    oldestAt = instant
                    return true
                  end
                  dropped, unitsLeft = dropped + 1, unitsLeft - units
                end)
                if not oldestAt then
                  F[42](limit, state) -- clearLog
                  return
                end
                if limit.isReadOnly then
                  limit.skip = limit.skip + dropped
                else
                  call('LTRIM', limit.entries, dropped, -1)
                end
                state[1], state[3] = unitsLeft, oldestAt
              end
            else
              F[45] = function(limit, state, units) -- charge
                local charged = math.min(units, 4000000000000000 - state[1])
                if charged <= 0 then return end
                local isFull = state[1] > limit.capacity and call('LLEN', limit.entries) > limit.capacity
                if isFull and limit.isSoft then
                  local stepUs = limit.windowUs / 100
                  F[43](limit, state, charged, math.ceil(now / stepUs) * stepUs) -- addEntry
                else
                  F[43](limit, state, charged, now, isFull) -- addEntry
                end
              end
            end
          elseif n <= 46 then
            F[46] = function() -- SlidingLog.define
              return { width = 3, mark = 2, arity = 3, create = function(capacity, windowUs, suffix)
                return { kind = 'sliding-log', capacity = capacity, windowUs = windowUs, suffix = suffix }
              end, parseRule = function(rule, numbersIn)
                return numbersIn(rule, '^sl,(%d+)$')
              end, advance = function(limit, state)
                local units = state[1]
                if units == 0 then return end
                if state[2] - now > limit.windowUs then
                  F[42](limit, state) -- clearLog
                  F[43](limit, state, units, now) -- addEntry
                elseif not (now - state[3] >= limit.windowUs) then
                  return
                elseif now - state[2] >= limit.windowUs then
                  F[42](limit, state) -- clearLog
                else
                  F[44](limit, state) -- dropExpired
                end
              end, wait = function(limit, state, cost)
                if cost > limit.capacity then return 2 ^ 1024 end
                local missing = state[1] + cost - limit.capacity
                if cost == 0 or missing <= 0 then return 0 end
                local lastNeededAt = state[3]
                if missing > 1 then
                  F[39](limit, function(instant, units) -- visitOldest
                    lastNeededAt, missing = instant, missing - units
                    return missing <= 0
                  end)
                  if missing > 0 then lastNeededAt = state[2] end
                end
                return lastNeededAt + limit.windowUs - now
              end, take = function(limit, state, units)
                F[43](limit, state, units, now) -- addEntry
              end, charge = F[45], give = function(limit, state, units, takenAt) -- charge
                if takenAt == 2 ^ 1024 then
                  do
                    local left = units
                    while left > 0 and state[1] > 0 do
                      local entry = call('LINDEX', limit.entries, -1)
                      if not entry then break end
                      local instant, entryUnits = unpackNumbers('<dd', entry)
                      local given = math.min(left, entryUnits)
                      do
                        local units2 = entryUnits - given
                        if units2 > 0 then
                          call('LSET', limit.entries, -1, pack('<dd', instant, units2))
                        elseif -1 == -1 then
                          call('RPOP', limit.entries)
                        else
                          call('LSET', limit.entries, -1, 'given')
                          call('LREM', limit.entries, -1, 'given')
                        end
                      end
                      state[1], left = state[1] - given, left - given
                    end
                  end
                else
                  do
                    local index = takenAt < state[2] and F[41](limit, takenAt) or -1 -- searchEntry
                    while units > 0 and state[1] > 0 do
                      local entry = call('LINDEX', limit.entries, index)
                      if not entry then break end
                      local instant, entryUnits = unpackNumbers('<dd', entry)
                      if instant == takenAt then
                        local given = math.min(units, entryUnits)
                        do
                          local units2 = entryUnits - given
                          if units2 > 0 then
                            call('LSET', limit.entries, index, pack('<dd', instant, units2))
                          elseif index == -1 then
                            call('RPOP', limit.entries)
                          else
                            call('LSET', limit.entries, index, 'given')
                            call('LREM', limit.entries, -1, 'given')
                          end
                        end
                        state[1] = state[1] - given
                      end
                      if instant <= takenAt then break end
                      index = index - 1
                    end
                  end
                end
                state[3] = F[40](limit, 0) -- instantAt
                state[2] = F[40](limit, -1) -- instantAt
              end, consumed = function(_limit, state)
                return state[1]
              end, unusedFrom = function(limit, state)
                return state[1] > 0 and state[2] + limit.windowUs or 0
              end }
            end
          elseif n <= 47 then
            F[47] = function(limit, state, span) -- SlidingLog.chargeSpan
              if span.ends <= now then return 0 end
              local before = state[1]
              if before > limit.capacity then
                F[45](limit, state, span.units) -- charge
              else
                F[43](limit, state, span.units, math.min(span.ends - limit.windowUs, now)) -- addEntry
              end
              return state[1] - before
            end
          else
            F[48] = function(limit, state) -- consumed
              local leftUs = state[1] + limit.windowUs - now
              return state[2] + math.min(math.ceil(state[3] * leftUs / limit.windowUs), state[3])
            end
          end
        elseif n <= 50 then
          if n <= 49 then
            F[49] = function() -- SlidingWindow.define
              return { width = 3, mark = 1, arity = 2, create = function(capacity, windowUs)
                return { kind = 'sliding-window', capacity = capacity, windowUs = windowUs }
              end, parseRule = function(rule, numbersIn)
                return numbersIn(rule, '^sw,(%d+)$')
              end, advance = function(limit, state)
                local passedUs = now - state[1]
                if passedUs >= limit.windowUs then
                  state[3] = passedUs < 2 * limit.windowUs and state[2] or 0
                  state[2] = 0
                  state[1] = now - now % limit.windowUs
                elseif passedUs < 0 then
                  local isEmpty = state[2] == 0 and state[3] == 0
                  if isEmpty or -passedUs > limit.windowUs then state[1] = now - now % limit.windowUs end
                end
              end, wait = function(limit, state, cost)
                if cost > limit.capacity then return 2 ^ 1024 end
                if cost == 0 then return 0 end
                local windowEnd, previous = state[1] + limit.windowUs, state[3]
                local spare = limit.capacity - cost - state[2]
                if spare < 0 then
                  windowEnd, previous, spare = windowEnd + limit.windowUs, state[2], limit.capacity - cost
                elseif previous <= spare or previous * (windowEnd - now) / limit.windowUs <= spare then return 0 end
                local leftUs = math.floor(spare / previous * limit.windowUs)
                while previous * leftUs / limit.windowUs > spare do
                  leftUs = leftUs - 1
                end
                while previous * (leftUs + 1) / limit.windowUs <= spare do
                  leftUs = leftUs + 1
                end
                return windowEnd - leftUs - now
              end, take = F[61], charge = function(limit, state, units) -- WindowCount.take
                local room = 4000000000000000 - F[48](limit, state) -- consumed
                state[2] = state[2] + math.max(math.min(units, room), 0)
              end, give = function(limit, state, units, takenAt)
                local toPrevious = 0
                if takenAt >= state[1] then
                  local toCurrent = math.min(units, state[2])
                  state[2] = state[2] - toCurrent
                  if takenAt == 2 ^ 1024 then toPrevious = units - toCurrent end
                elseif takenAt >= state[1] - limit.windowUs then toPrevious = units end
                state[3] = math.max(state[3] - toPrevious, 0)
              end, consumed = F[48], unusedFrom = function(limit, state) -- consumed
                if state[2] > 0 then return state[1] + 2 * limit.windowUs end
                return state[3] > 0 and state[1] + limit.windowUs or 0
              end }
            end
          else
            F[50] = function(limit, state, span, takesDebt) -- SlidingWindow.chargeSpan
              local ends = state[1] + limit.windowUs
              if not (span.ends - ends > ends + limit.windowUs - span.ends) then
                if span.ends - state[1] > ends - span.ends then state[3] = math.min(state[3] + span.units, 4000000000000000) end
                return 0
              end
              local maxCount = 4000000000000000
              if not takesDebt then
                local fadesInTime = math.floor((limit.capacity - 1) * limit.windowUs / (ends - now))
                maxCount = math.min(math.max(fadesInTime, limit.capacity), maxCount)
              end
              return F[63](state, span.units, maxCount) -- WindowCount.takeUpTo
            end
          end
        elseif n <= 51 then
          F[51] = function(limit, state) -- ceilingOf
            return math.max((state[2] - state[2] % limit.rate) / limit.rate, limit.capacity)
          end
        elseif n <= 52 then
          F[52] = function(limit) -- maxUnits
            local exact = math.floor(2 ^ 52 / limit.rate)
            local inTime = math.floor(3153600000000000 / (limit.periodUs / limit.rate))
            return math.max(limit.capacity, math.min(exact, inTime))
          end
        else
          F[53] = function(limit, state, fullAt, ticks, maxUsed) -- writeFullAt
            local level = ((fullAt - now) * limit.rate + ticks) / limit.periodUs
            local peak = math.ceil(level)
            state[1] = fullAt
            state[2] = (peak < maxUsed and peak or maxUsed) * limit.rate + ticks
          end
        end
      elseif n <= 72 then
        if n <= 62 then
          if n <= 57 then
            if n <= 55 then
              if n <= 54 then
                F[54] = function(limit, state, units) -- charge
                  local used = F[19](limit, state) -- consumedOfBucket
                  local charged = math.min(units, math.min(2 * limit.capacity, F[52](limit)) - used) -- maxUnits
                  if charged > 0 then
                    F[18](limit, state, charged) -- takeFromBucket
                    F[53](limit, state, state[1], state[2] % limit.rate, used + charged) -- writeFullAt
                  end
                end
              else
                F[55] = function(limit, state, cost) -- TokenBucket.waitForSlot
                  local delayUs = state[2] % limit.rate > 0 and state[1] - now + 1 or state[1] - now
                  local leadUs = cost * limit.unitUs < 100000 and 5000 or 0
                  return math.max(delayUs - leadUs, 0)
                end
              end
            elseif n <= 56 then
              F[56] = function(limit, state, span, takesDebt) -- TokenBucket.chargeSpan
                local level = math.min(math.max(span.ends - now, 0) * limit.rate / limit.periodUs, span.units)
                local before = F[19](limit, state) -- consumedOfBucket
                local units = math.ceil(level)
                F[54](limit, state, takesDebt and units or math.min(units, limit.capacity - before)) -- charge
                local taken = F[19](limit, state) - before -- consumedOfBucket
                state[1] = state[1] - math.floor(math.max(taken - level, 0) * limit.periodUs / limit.rate)
                return taken
              end
            else
              F[57] = function(limit, state) -- TokenBucket.levelOf
                local level = ((state[1] - now) * limit.rate + state[2] % limit.rate) / limit.periodUs
                return math.min(level, F[51](limit, state)) -- ceilingOf
              end
            end
          elseif n <= 59 then
            if n <= 58 then
              F[58] = function(limit, state, capacity) -- TokenBucket.excessOver
                return math.max((state[2] - state[2] % limit.rate) / limit.rate - capacity, 0)
              end
            else
              F[59] = function(limit, state, level) -- TokenBucket.setLevel
                local units = math.min(math.ceil(level), limit.capacity)
                F[18](limit, state, units) -- takeFromBucket
                local refilled = math.max(units - level, 0)
                state[1] = state[1] - math.floor(refilled * limit.periodUs / limit.rate + 0.5)
              end
            end
          elseif n <= 60 then
            F[60] = function(_limit, state) -- WindowCount.consumed
              return state[2]
            end
          elseif n <= 61 then
            F[61] = function(_limit, state, units) -- WindowCount.take
              state[2] = state[2] + units
            end
          else
            F[62] = function(_limit, state, units) -- WindowCount.charge
              local capped = math.min(state[2] + units, 4000000000000000)
              state[2] = math.max(state[2], capped)
            end
          end
        elseif n <= 67 then
          if n <= 64 then
            if n <= 63 then
              F[63] = function(state, units, maxCount) -- WindowCount.takeUpTo
                local added = math.max(math.min(units, maxCount - state[2]), 0)
                state[2] = state[2] + added
                return added
              end
            else
              F[64] = function(_limit, state, units, takenAt) -- WindowCount.give
                if takenAt >= state[1] then state[2] = math.max(state[2] - units, 0) end
              end
            end
          elseif n <= 65 then
            F[65] = function(name) -- Entries.delete
              if call('EXISTS', name) == 1 then call('DEL', name) end
            end
          elseif n <= 66 then
            F[66] = function(parts, permitId, hasOnlyPermits) -- Extend.run
              local holdsPermit = {}
              for _2, part in ipairs(parts) do
                holdsPermit[part] = F[85](part.position, permitId) -- Permits.extend
              end
              local outcome = 0
              for _2, part in ipairs(parts) do
                if part.recordPosition then
                  local found
                  repeat
                    local position = part.recordPosition
                    local record, record_status, record_ends, record_ttlUs, record_answeredAt, record_value, record_partsAt = nil
                    repeat
                      local value = values[position]
                      if not value then
                        record, record_status, record_ends, record_ttlUs, record_answeredAt, record_value, record_partsAt = nil
                        break
                      end
                      local isRead, status, ends, ttlUs, answeredAt, partsBytes, request, hash, partsAt = pcall(unpackNumbers, '<c1ddddss', value)
                      if not (isRead and (status == 'A' or status == 'S' or status == 'D' or status == 'U')) then
                        record, record_status, record_ends, record_ttlUs, record_answeredAt, record_value, record_partsAt = nil
                        break
                      end
                      if not (ends > now and (ends < 2 ^ 53 and ttlUs > 0 and (answeredAt >= 0 and answeredAt < 2 ^ 53))) then
                        record, record_status, record_ends, record_ttlUs, record_answeredAt, record_value, record_partsAt = nil
                        break
                      end
                      local missingBytes = partsAt + partsBytes - (#value + 1)
                      if missingBytes % 8 ~= 0 then
                        record, record_status, record_ends, record_ttlUs, record_answeredAt, record_value, record_partsAt = nil
                        break
                      end
                      if missingBytes ~= 0 then partsAt = #value + 1 end
                      record, record_status, record_ends, record_ttlUs, record_answeredAt, record_value, record_partsAt = true, status, ends, ttlUs, answeredAt, value, partsAt
                    until true
                    if not record or record_status == 'U' then
                      found = 0
                      break
                    end
                    local parts2 = { nil }
                    local offset = record_partsAt
                    while offset <= #record_value do
                      local keyName, rules, cost, count, flags, afterFlags = unpackNumbers('<Hc0sdHd', record_value, offset)
                      local answerAt = afterFlags - 8
                      local part2 = { keyName = keyName, rules = rules, cost = cost, flags = flags, value = record_value, answerAt = answerAt, nextAt = answerAt + 8 * count }
                      parts2[#parts2 + 1], offset = part2, part2.nextAt
                    end
                    local hasTakenPart, isPermitLost = false, false
                    for index, recordedPart in ipairs(parts2) do
                      if recordedPart.flags % 2 >= 1 then
                        hasTakenPart = true
                        local part2
                        repeat
                          local keyName = recordedPart.keyName
                          local likely = parts[index]
                          if likely and KEYS[likely.position] == keyName then
                            part2 = likely
                            break
                          end
                          parts.byKeyName = parts.byKeyName or F[91](parts) -- indexByKeyName
                          part2 = parts.byKeyName[keyName]
                        until true
                        if part2 and record_status == 'A' then
                          do
                            local position2 = part2.position
                            local periodStart
                            repeat
                              if not (recordedPart.flags % 16 >= 8) then
                                periodStart = nil
                                break
                              end
                              local position3 = part2.position
                              local key = changed[position3] or F[3](position3, false) -- KeyReader.read
                              changed[position3] = key
                              if record_answeredAt <= (key.ledger and key.ledger.resetAt or 0) then
                                periodStart = nil
                                break
                              end
                              local periodStart2 = unpackNumbers('<d', recordedPart.value, recordedPart.nextAt - 8)
                              do
                                local addedUnits = -recordedPart.cost
                                local ledger = key.ledger or F[16](key) -- Ledger.open
                                local entries, isHeld
                                repeat
                                  local entries2 = ledger.entries
                                  local ownEnd = record_ends + -record_ends % record_ttlUs
                                  local ownUnits, kept, otherHolds = addedUnits, '', 0
                                  for offset2 = 1, #entries2, 40 do
                                    local periodStart3, _3, units, ends, name = unpackNumbers('<ddddc8', entries2, offset2)
                                    local isHold = name == '        '
                                    if isHold and ends == ownEnd and periodStart3 == periodStart2 then
                                      ownUnits = ownUnits + units
                                    elseif not isHold or ends > now then
                                      kept = kept .. string.sub(entries2, offset2, offset2 + 40 - 1)
                                      otherHolds = otherHolds + (isHold and 1 or 0)
                                    end
                                  end
                                  if ownUnits <= 0 or otherHolds >= 128 then
                                    entries, isHeld = kept, false
                                    break
                                  end
                                  entries, isHeld = kept .. pack('<ddddc8', periodStart2, 0, ownUnits, ownEnd, '        '), true
                                until true
                                ledger.entries = entries
                                if isHeld and record_ends > ledger.ends then ledger.ends = record_ends end
                              end
                              periodStart = periodStart2
                            until true
                            if periodStart then
                              local hold_ends = now + record_ttlUs
                              do
                                local key = changed[position2] or F[3](position2, false) -- KeyReader.read
                                changed[position2] = key
                                local addedUnits = recordedPart.cost
                                local ledger = key.ledger or F[16](key) -- Ledger.open
                                local entries, isHeld
                                repeat
                                  local entries2 = ledger.entries
                                  local ownEnd = hold_ends + -hold_ends % record_ttlUs
                                  local ownUnits, kept, otherHolds = addedUnits, '', 0
                                  for offset2 = 1, #entries2, 40 do
                                    local periodStart2, _3, units, ends, name = unpackNumbers('<ddddc8', entries2, offset2)
                                    local isHold = name == '        '
                                    if isHold and ends == ownEnd and periodStart2 == periodStart then
                                      ownUnits = ownUnits + units
                                    elseif not isHold or ends > now then
                                      kept = kept .. string.sub(entries2, offset2, offset2 + 40 - 1)
                                      otherHolds = otherHolds + (isHold and 1 or 0)
                                    end
                                  end
                                  if ownUnits <= 0 or otherHolds >= 128 then
                                    entries, isHeld = kept, false
                                    break
                                  end
                                  entries, isHeld = kept .. pack('<ddddc8', periodStart, 0, ownUnits, ownEnd, '        '), true
                                until true
                                ledger.entries = entries
                                if isHeld and hold_ends > ledger.ends then ledger.ends = hold_ends end
                              end
                            end
                            if byKey[position2].hasTokenBucket then F[13](F[2](position2), record_ttlUs) end -- Ledger.keepRefunds, Keys.forChange
                          end
                          isPermitLost = isPermitLost or recordedPart.flags % 8 >= 4 and byKey[part2.position].hasPermits and not holdsPermit[part2]
                        end
                      end
                    end
                    if not hasTakenPart then
                      found = 0
                      break
                    elseif record_status == 'S' then
                      found = 2
                      break
                    end
                    F[90](position, 'A', now + record_ttlUs) -- Records.setStatusAndEnd
                    found = isPermitLost and 2 or 1
                  until true
                  if outcome == 0 or found == 2 then outcome = found end
                end
              end
              local hasAny, lacksAny = false, false
              for _2, part in ipairs(parts) do
                hasAny = hasAny or holdsPermit[part]
                lacksAny = lacksAny or part.cost > 0 and not holdsPermit[part]
              end
              local holdsAllPermits = hasAny and not lacksAny
              local isDone = outcome == 1 or outcome == 0 and hasOnlyPermits and holdsAllPermits
              do
                local item = isDone and 1 or 0
                length = length + 1
                items[length] = item
              end
              F[20](parts) -- Answers.pushStates
            end
          else
            F[67] = function(key) -- Holds.list
              local entries, holds = key.ledger and key.ledger.entries or '', {}
              for offset = 1, #entries, 40 do
                local periodStart, _2, units, ends, name = unpackNumbers('<ddddc8', entries, offset)
                if name == '        ' and ends > now and units > 0 and units < 2 ^ 53 then holds[#holds + 1] = { periodStart = periodStart, units = units } end
              end
              return holds
            end
          end
        elseif n <= 69 then
          if n <= 68 then
            F[68] = function(key, since) -- Holds.heldUnits
              if not key.ledger then return 0 end
              local total = 0
              for _2, hold in ipairs(F[67](key)) do -- Holds.list
                if not since or hold.periodStart >= since then total = total + hold.units end
              end
              return total
            end
          else
            F[69] = function(policy, value, offset) -- readStates
              local limits = policy.limits
              local states = { nil }
              for index = 1, #limits do
                local algorithm = limits[index].algorithm
                local state = F[4](value, offset, algorithm.width, algorithm.format) -- Numbers.read
                if not state then
                  states = nil
                  break
                end
                states[index] = state
                offset = offset + 8 * algorithm.width
              end
              return states, offset
            end
          end
        elseif n <= 70 then
          F[70] = function(key) -- readUnusualValue
            local policy, value = key.policy, key.value
            local rulesAt
            repeat
              local offset = 1
              if string.sub(key.value, 1, #'!') == '!' then
                offset = F[132](key) -- readBlockAndInactive
                if not offset then
                  rulesAt = nil
                  break
                end
              end
              local choice, rulesAt2 = string.match(key.value, '^([^@|]+)@()', offset)
              if not choice then
                rulesAt = offset
                break
              end
              F[131](key).choice = choice -- unshare
              rulesAt = rulesAt2
            until true
            if not rulesAt then return false end
            local statesAt = rulesAt + #policy.rules + 1
            local hasSameRules = string.sub(value, rulesAt, statesAt - 1) == policy.rules .. '|'
            local states, ledgerAt
            if hasSameRules and #value >= statesAt + (8 * policy.width - 1) then
              states, ledgerAt = F[69](policy, value, statesAt) -- readStates
            else
              states, ledgerAt = F[112](key, rulesAt) -- ChangedLimits.carryOver
            end
            if not states then return false end
            key.states = states
            if ledgerAt <= #value then F[15](key, ledgerAt) end -- Ledger.load
            return true
          end
        elseif n <= 71 then
          F[71] = function(limit, state, units) -- unitsToTake
            if not (limit.isSoft and limit.isTokenBucket) then return units end
            local left = limit.capacity - limit.algorithm.consumed(limit, state)
            return math.min(units, math.max(left, 0))
          end
        else
          F[72] = function(key, units) -- KeyState.chargeInactive
            if key.metadata.inactiveUntil > 0 then
              repeat
                local metadata = key.metadata
                if units == 0 or not (metadata.inactive or find(metadata.inactiveText, '[tl]b,')) then break end
                F[157](key.policy) -- Rules.nameLimits
                local counts, isAnyCharged = F[133](key), false -- Metadata.loadInactive
                for _2, count in ipairs(counts) do
                  if F[113](count, key.limits) and F[104](count) then -- isLargerBucket, isInUse
                    do
                      local limit = count.limit
                      if units > 0 or limit.isTokenBucket then
                        local level = F[57](limit, count.state) + units -- TokenBucket.levelOf
                        count.state = F[77](limit.algorithm.width) -- Numbers.zeros
                        F[59](limit, count.state, math.max(level, 0)) -- TokenBucket.setLevel
                      end
                    end
                    isAnyCharged = true
                  end
                end
                if isAnyCharged then F[124](metadata, F[111](counts, {})) end -- Counts.setInactive, findInactive
              until true
            end
          end
        end
      elseif n <= 82 then
        if n <= 77 then
          if n <= 74 then
            if n <= 73 then
              F[73] = function(key, units) -- KeyState.charge
                for index, limit in ipairs(key.limits) do
                  local state = key.states[index]
                  limit.algorithm.advance(limit, state)
                  limit.algorithm.charge(limit, state, F[71](limit, state, units)) -- unitsToTake
                end
                F[72](key, units) -- KeyState.chargeInactive
              end
            else
              F[74] = function(key) -- KeyState.unusedFrom
                local latest, limits = 0, key.policy.limits
                for index = 1, #limits do
                  local limit = limits[index]
                  local instant = limit.algorithm.unusedFrom(limit, key.states[index])
                  if instant > latest then latest = instant end
                end
                return latest
              end
            end
          elseif n <= 75 then
            F[75] = function(key, cost, permit) -- KeyState.recordDenied
              local metadata = key.metadata
              local asksForUnits = cost > 0 and (permit or key.policy.hasCounts)
              if not asksForUnits or metadata.choice == key.policy.choice then return end
              if math.max(F[74](key), metadata.blockedUntil, metadata.inactiveUntil) > now then F[136](key) end -- KeyState.unusedFrom, Metadata.storeChoice
            end
          elseif n <= 76 then
            F[76] = function(count) -- Numbers.formatOf
              return '<' .. string.rep('d', count)
            end
          else
            F[77] = function(count) -- Numbers.zeros
              local numbers = { nil, nil, nil, nil }
              for index = 1, count do
                numbers[index] = 0
              end
              return numbers
            end
          end
        elseif n <= 79 then
          if n <= 78 then
            F[78] = function(key, action, id) -- advanceAndRun
              local firstUnits, firstEnd = nil, 2 ^ 1024
              for index = 1, #key.limits do
                local limit, state = key.limits[index], key.states[index]
                limit.algorithm.advance(limit, state)
                if limit.kind == 'concurrency' then
                  local units, ends = action(limit, state, id)
                  if units and ends < firstEnd then firstUnits, firstEnd = units, ends end
                end
              end
              return firstUnits, firstEnd
            end
          else
            F[79] = function(key, action, id) -- runOnInactive
              local isHeld = false
              local inactive = F[133](key) -- Metadata.loadInactive
              for _2, count in ipairs(inactive) do
                if count.limit.kind == 'concurrency' then
                  local hasSucceeded, units = pcall(action, count.limit, count.state, id)
                  if hasSucceeded and units then isHeld = true end
                end
              end
              return isHeld
            end
          end
        elseif n <= 80 then
          F[80] = function(key, id) -- isHeldAnywhere
            local isHeld = key.policy.hasPermits and F[78](key, F[34], id) ~= nil -- advanceAndRun, Concurrency.find
            if key.metadata.inactiveUntil > now and F[79](key, F[34], id) then return true end -- runOnInactive, Concurrency.find
            return isHeld
          end
        elseif n <= 81 then
          F[81] = function(limit, state, id) -- releaseFromInactive
            limit.algorithm.advance(limit, state)
            return F[35](limit, state, id) -- Concurrency.release
          end
        else
          F[82] = function(key, id) -- releaseEverywhere
            local wasHeld = key.policy.hasPermits and F[78](key, F[35], id) ~= nil -- advanceAndRun, Concurrency.release
            if key.metadata.inactiveUntil > now and F[79](key, F[81], id) then return true end -- runOnInactive, releaseFromInactive
            return wasHeld
          end
        end
      elseif n <= 87 then
        if n <= 84 then
          if n <= 83 then
            F[83] = function(key) -- advancesWithoutWrites
              if not (key.metadata == key.policy.metadata) then return false end
              local limits = key.policy.limits
              for index = 1, #limits do
                local kind, state = limits[index].kind, key.states[index]
                if kind == 'sliding-log' or kind == 'concurrency' and not (now < state[2] and state[3] <= now + state[4]) then return false end
              end
              return true
            end
          else
            F[84] = function(key, id) -- Permits.find
              local units, ends = F[78](key, F[34], id) -- advanceAndRun, Concurrency.find
              return units and { units = units, ends = ends }
            end
          end
        elseif n <= 85 then
          F[85] = function(position, id) -- Permits.extend
            if not F[80](F[21](position), id) then return false end -- isHeldAnywhere, Keys.forPeek
            return F[78](F[2](position), F[36], id) ~= nil -- advanceAndRun, Keys.forChange, Concurrency.extend
          end
        elseif n <= 86 then
          F[86] = function(position, ttlUs, request, hash) -- Records.fromArguments
            if not position then return nil end
            return { position = position, ttlUs = ttlUs, request = request, hash = hash }
          end
        else
          F[87] = function(position) -- Records.read
            local value = values[position]
            if not value then return nil end
            local isRead, status, ends, ttlUs, answeredAt, partsBytes, request, hash, partsAt = pcall(unpackNumbers, '<c1ddddss', value)
            if not (isRead and (status == 'A' or status == 'S' or status == 'D' or status == 'U')) then return nil end
            if not (ends > now and (ends < 2 ^ 53 and ttlUs > 0 and (answeredAt >= 0 and answeredAt < 2 ^ 53))) then return nil end
            local missingBytes = partsAt + partsBytes - (#value + 1)
            if missingBytes % 8 ~= 0 then return nil end
            if missingBytes ~= 0 then partsAt, hash = #value + 1, '' end
            return { status = status, ends = ends, ttlUs = ttlUs, answeredAt = answeredAt, request = request, hash = hash, value = value, partsAt = partsAt }
          end
        end
      elseif n <= 89 then
        if n <= 88 then
          F[88] = function(record) -- Records.isRefund
            return string.sub(record.request, 1, 1) == '-'
          end
        else
          F[89] = function(position, value, ttlUs) -- Records.store
            values[position] = value
            call('SET', KEYS[position], value, 'PX', string.format('%d', ttlUs / 1000 + 1 + 1000))
          end
        end
      elseif n <= 90 then
        F[90] = function(position, status, ends) -- Records.setStatusAndEnd
          local rest = string.sub(values[position], 10)
          F[89](position, status .. pack('<d', ends) .. rest, ends - now) -- Records.store
        end
      elseif n <= 91 then
        F[91] = function(parts) -- indexByKeyName
          local byName = {}
          for _2, part in ipairs(parts) do
            byName[KEYS[part.position]] = part
          end
          return byName
        end
      else
        F[92] = function(parts, permitId, tombstone) -- Settle.run
          local isDone = false
          for index = 1, #parts do
            local position = parts[index].recordPosition
            if position then
              local isFound
              repeat
                local record, record_status, record_ends, record_ttlUs, record_answeredAt, record_value, record_partsAt = nil
                repeat
                  local value = values[position]
                  if not value then
                    record, record_status, record_ends, record_ttlUs, record_answeredAt, record_value, record_partsAt = nil
                    break
                  end
                  local isRead, status, ends, ttlUs, answeredAt, partsBytes, request, hash, partsAt = pcall(unpackNumbers, '<c1ddddss', value)
                  if not (isRead and (status == 'A' or status == 'S' or status == 'D' or status == 'U')) then
                    record, record_status, record_ends, record_ttlUs, record_answeredAt, record_value, record_partsAt = nil
                    break
                  end
                  if not (ends > now and (ends < 2 ^ 53 and ttlUs > 0 and (answeredAt >= 0 and answeredAt < 2 ^ 53))) then
                    record, record_status, record_ends, record_ttlUs, record_answeredAt, record_value, record_partsAt = nil
                    break
                  end
                  local missingBytes = partsAt + partsBytes - (#value + 1)
                  if missingBytes % 8 ~= 0 then
                    record, record_status, record_ends, record_ttlUs, record_answeredAt, record_value, record_partsAt = nil
                    break
                  end
                  if missingBytes ~= 0 then partsAt = #value + 1 end
                  record, record_status, record_ends, record_ttlUs, record_answeredAt, record_value, record_partsAt = true, status, ends, ttlUs, answeredAt, value, partsAt
                until true
                if not record or record_status == 'U' then
                  isFound = false
                  break
                end
                local isOpen, hasReserved = record_status == 'A', false
                local index2, offset = 1, record_partsAt
                while offset <= #record_value do
                  local keyName, rules, cost, count, flags, afterFlags = unpackNumbers('<Hc0sdHd', record_value, offset)
                  local answerAt = afterFlags - 8
                  local recorded_nextAt = answerAt + 8 * count
                  if flags % 2 >= 1 then
                    hasReserved = true
                    local part
                    repeat
                      local likely = parts[index2]
                      if likely and KEYS[likely.position] == keyName then
                        part = likely
                        break
                      end
                      parts.byKeyName = parts.byKeyName or F[91](parts) -- indexByKeyName
                      part = parts.byKeyName[keyName]
                    until true
                    if part and isOpen then
                      repeat
                        if not (flags % 16 >= 8) then break end
                        local position2 = part.position
                        local key = changed[position2] or F[3](position2, false) -- KeyReader.read
                        changed[position2] = key
                        if record_answeredAt <= (key.ledger and key.ledger.resetAt or 0) then break end
                        local periodStart = unpackNumbers('<d', record_value, recorded_nextAt - 8)
                        do
                          local addedUnits = -cost
                          local ledger = key.ledger or F[16](key) -- Ledger.open
                          local entries, isHeld
                          repeat
                            local entries2 = ledger.entries
                            local ownEnd = record_ends + -record_ends % record_ttlUs
                            local ownUnits, kept, otherHolds = addedUnits, '', 0
                            for offset2 = 1, #entries2, 40 do
                              local periodStart2, _2, units, ends, name = unpackNumbers('<ddddc8', entries2, offset2)
                              local isHold = name == '        '
                              if isHold and ends == ownEnd and periodStart2 == periodStart then
                                ownUnits = ownUnits + units
                              elseif not isHold or ends > now then
                                kept = kept .. string.sub(entries2, offset2, offset2 + 40 - 1)
                                otherHolds = otherHolds + (isHold and 1 or 0)
                              end
                            end
                            if ownUnits <= 0 or otherHolds >= 128 then
                              entries, isHeld = kept, false
                              break
                            end
                            entries, isHeld = kept .. pack('<ddddc8', periodStart, 0, ownUnits, ownEnd, '        '), true
                          until true
                          ledger.entries = entries
                          if isHeld and record_ends > ledger.ends then ledger.ends = record_ends end
                        end
                      until true
                      repeat
                        local trueCost = part.cost
                        if not trueCost or trueCost == cost then break end
                        local position2 = part.position
                        local key = changed[position2] or F[3](position2, false) -- KeyReader.read
                        changed[position2] = key
                        if trueCost > cost then
                          F[73](key, trueCost - cost) -- KeyState.charge
                          break
                        end
                        local receipt, receipt_takenAt, receipt_marks, receipt_lacking = nil
                        repeat
                          local policy = key.policy
                          local marks, lacking
                          repeat
                            if rules ~= policy.rules then
                              local marks2, lacking2
                              repeat
                                local zeros = string.rep('\000', 512)
                                local oldCounts = F[117](rules .. '|' .. zeros, 1, '') -- Counts.decode
                                if not oldCounts then
                                  marks2, lacking2 = nil
                                  break
                                end
                                local oldLimits, oldWidth = {}, 0
                                for index3, count2 in ipairs(oldCounts) do
                                  oldLimits[index3], oldWidth = count2.limit, oldWidth + count2.limit.algorithm.width
                                end
                                local oldMarks, oldLacking
                                repeat
                                  local marks3 = { nil }
                                  if flags % 4 >= 2 then
                                    local lacking3 = {}
                                    for index3 = 1, #oldLimits do
                                      local units, mark = unpackNumbers('<dd', record_value, answerAt + 8 * (1 + oldWidth + 2 + 3 * (index3 - 1) + 1))
                                      marks3[index3], lacking3[index3] = mark, cost - units
                                    end
                                    oldMarks, oldLacking = marks3, lacking3
                                    break
                                  end
                                  local countBefore = 1
                                  for index3 = 1, #oldLimits do
                                    local algorithm = oldLimits[index3].algorithm
                                    marks3[index3] = unpackNumbers('<d', record_value, answerAt + 8 * (countBefore + algorithm.mark - 1))
                                    countBefore = countBefore + algorithm.width
                                  end
                                  oldMarks, oldLacking = marks3, nil
                                until true
                                F[157](policy) -- Rules.nameLimits
                                local kept = F[166](oldCounts, policy.limits) -- SameLimit.keptCounts
                                local marks3, lacking3 = {}, {}
                                for index3, limit in ipairs(policy.limits) do
                                  local count2 = kept[index3]
                                  if count2 then
                                    marks3[index3] = F[140](count2.limit, oldMarks[count2.index], limit) -- carryMark
                                    lacking3[index3] = oldLacking and oldLacking[count2.index] or 0
                                  else
                                    marks3[index3], lacking3[index3] = 0, cost
                                  end
                                end
                                marks2, lacking2 = marks3, lacking3
                              until true
                              marks, lacking = marks2, lacking2
                              break
                            end
                            local marks2, lacking2
                            repeat
                              local limits = policy.limits
                              local width = policy.width
                              local marks3 = { nil }
                              if flags % 4 >= 2 then
                                local lacking3 = {}
                                for index3 = 1, #limits do
                                  local units, mark = unpackNumbers('<dd', record_value, answerAt + 8 * (1 + width + 2 + 3 * (index3 - 1) + 1))
                                  marks3[index3], lacking3[index3] = mark, cost - units
                                end
                                marks2, lacking2 = marks3, lacking3
                                break
                              end
                              local countBefore = 1
                              for index3 = 1, #limits do
                                local algorithm = limits[index3].algorithm
                                marks3[index3] = unpackNumbers('<d', record_value, answerAt + 8 * (countBefore + algorithm.mark - 1))
                                countBefore = countBefore + algorithm.width
                              end
                              marks2, lacking2 = marks3, nil
                            until true
                            marks, lacking = marks2, lacking2
                          until true
                          if not marks then
                            receipt, receipt_takenAt, receipt_marks, receipt_lacking = nil
                            break
                          end
                          receipt, receipt_takenAt, receipt_marks, receipt_lacking = true, record_answeredAt, marks, lacking
                        until true
                        if receipt then
                          repeat
                            local units = cost - trueCost
                            local ledger = key.ledger and F[16](key) -- Ledger.open
                            if ledger and receipt_takenAt <= ledger.resetAt then break end
                            for index3 = 1, #key.limits do
                              local limit, state = key.limits[index3], key.states[index3]
                              local given = receipt_lacking and units - receipt_lacking[index3] or units
                              local mark = receipt_marks and receipt_marks[index3]
                              limit.algorithm.advance(limit, state)
                              if given > 0 and ledger and limit.isTokenBucket then
                                do
                                  local limit2, state2 = key.limits[index3], key.states[index3]
                                  local refunds = key.ledger.refunds and key.ledger.refunds[index3]
                                  local fullAt = state2[1] > now and state2[1] or now
                                  local newestMark = refunds and F[143](refunds, fullAt) or fullAt -- Refunds.positionOf
                                  local returnsAt
                                  repeat
                                    if mark and refunds then
                                      local instant = mark - refunds.baseSum
                                      for index4, refundPosition in ipairs(refunds.positions) do
                                        if refundPosition > mark then break end
                                        instant = instant - refunds.sizes[index4]
                                      end
                                      returnsAt = instant
                                      break
                                    end
                                    returnsAt = mark or receipt_takenAt
                                  until true
                                  local givenUs = limit2.algorithm.give(limit2, state2, given, returnsAt)
                                  if givenUs > 0 and not (mark == newestMark and limit2.unitUs > 0 and not (refunds and #refunds.positions > 0)) then
                                    local hasMark = mark and mark ~= 2 ^ 1024
                                    key.ledger.refunds = key.ledger.refunds or F[147](key, '') -- Refunds.decode
                                    do
                                      local refunds2 = key.ledger.refunds[index3]
                                      local position3 = hasMark and mark or newestMark - givenUs
                                      local positions, sizes = refunds2.positions, refunds2.sizes
                                      local index4 = 1
                                      while positions[index4] and positions[index4] <= position3 do
                                        index4 = index4 + 1
                                      end
                                      table.insert(positions, index4, position3)
                                      table.insert(sizes, index4, givenUs)
                                      while positions[1] and refunds2.positions[1] - refunds2.baseSum - refunds2.sizes[1] <= now do
                                        refunds2.baseSum = refunds2.baseSum + sizes[1]
                                        table.remove(positions, 1)
                                        table.remove(sizes, 1)
                                      end
                                      if #positions > 64 then
                                        do
                                          local nearest = 2
                                          for index5 = 3, #positions do
                                            if positions[index5] - positions[index5 - 1] < positions[nearest] - positions[nearest - 1] then nearest = index5 end
                                          end
                                          sizes[nearest - 1] = sizes[nearest - 1] + sizes[nearest]
                                          table.remove(positions, nearest)
                                          table.remove(sizes, nearest)
                                        end
                                      end
                                    end
                                  end
                                end
                              elseif given > 0 then limit.algorithm.give(limit, state, given, mark or receipt_takenAt, nil) end
                            end
                            F[72](key, -units) -- KeyState.chargeInactive
                          until true
                        end
                      until true
                    end
                  end
                  index2, offset = index2 + 1, recorded_nextAt
                end
                if hasReserved and isOpen then
                  values[position] = 'S' .. string.sub(values[position], 2)
                  call('SETRANGE', KEYS[position], '0', 'S')
                end
                isFound = hasReserved
              until true
              isDone = isDone or isFound
            end
          end
          for index = 1, #parts do
            local isReleased
            repeat
              local position = parts[index].position
              local key = F[21](position) -- Keys.forPeek
              local canHoldPermits = key.policy.hasPermits or not key.metadata.isShared
              if not canHoldPermits then
                isReleased = false
                break
              end
              if key.policy.hasPermits and F[83](key) then -- advancesWithoutWrites
                local isReleased2 = F[78](key, F[35], permitId) ~= nil -- advanceAndRun, Concurrency.release
                if isReleased2 then
                  do
                    local limits = key.limits
                    for index2 = 1, #limits do
                      if limits[index2].entries then limits[index2].isReadOnly, limits[index2].skip = false, 0 end
                    end
                  end
                  changed[position] = key
                end
                isReleased = isReleased2
                break
              end
              if not F[80](key, permitId) then -- isHeldAnywhere
                isReleased = false
                break
              end
              isReleased = F[82](F[2](position), permitId) -- releaseEverywhere, Keys.forChange
            until true
            isDone = isDone or isReleased
          end
          if tombstone and not isDone then
            for _2, part in ipairs(parts) do
              local position = part.recordPosition
              if position and not F[87](position) and not F[94](position) then F[89](position, pack('<d', now + 300000000) .. tombstone, 300000000) end -- Records.read, Tombstones.read, Records.store
            end
          end
          do
            local item = isDone and 1 or 0
            length = length + 1
            items[length] = item
          end
          F[20](parts) -- Answers.pushStates
        end
      end
    elseif n <= 131 then
      if n <= 111 then
        if n <= 101 then
          if n <= 96 then
            if n <= 94 then
              if n <= 93 then
                F[93] = function(limit, state, span, takesDebt) -- chargeSpan
                  if limit.kind == 'bucket' then
                    return F[56](limit, state, span, takesDebt) -- TokenBucket.chargeSpan
                  elseif limit.kind == 'fixed-window' then
                    return F[38](limit, state, span) -- FixedWindow.chargeSpan
                  elseif limit.kind == 'sliding-window' then
                    return F[50](limit, state, span, takesDebt or limit.isSoft) -- SlidingWindow.chargeSpan
                  elseif limit.kind == 'calendar-window' then
                    return F[24](limit, state, span) -- CalendarWindow.chargeSpan
                  elseif limit.kind == 'sliding-log' then return F[47](limit, state, span) end -- SlidingLog.chargeSpan
                  return 0
                end
              else
                F[94] = function(position) -- Tombstones.read
                  local value = values[position]
                  local tombstone = value and string.sub(value, 9)
                  if tombstone ~= 'cancelled' and tombstone ~= 'released' then return nil end
                  local ends = unpackNumbers('<d', value)
                  return ends > now and tombstone or nil
                end
              end
            elseif n <= 95 then
              F[95] = function(waiter, index, delay) -- yieldToOlder
                local yieldUs
                repeat
                  local oldest = F[138](waiter.queues[index]) -- readOldest
                  if not (oldest and oldest.limiterId ~= waiter.limiterId) or oldest.since + oldest.headStartUs >= waiter.since then
                    yieldUs = 0
                    break
                  end
                  local untilNextTryUs = oldest.ends - 250000 - now
                  yieldUs = math.min(math.max(untilNextTryUs, 5000), 100000)
                until true
                if yieldUs == 0 then return delay end
                return { waitUs = yieldUs, waits = delay and delay.waits }
              end
            else
              F[96] = function(parts, delays) -- longestWait
                local longestUs = 0
                for index, part in ipairs(parts) do
                  if delays[index] and not part.isShadow then longestUs = math.max(longestUs, delays[index].waitUs) end
                end
                return longestUs
              end
            end
          elseif n <= 98 then
            if n <= 97 then
              F[97] = function(parts, waiter) -- Waits.decide
                local delays, hasSharedDenial = nil, false
                for index = 1, #parts do
                  local part = parts[index]
                  local position = part.position
                  local key = changed[position] or F[3](position, false) -- KeyReader.read
                  changed[position] = key
                  local delay = F[5](key, part.cost, waiter and not part.isShadow) -- KeyState.peek
                  if waiter and not (delay and delay.waitUs > 0) then delay = F[95](waiter, index, delay) end -- yieldToOlder
                  if delay then
                    delays = delays or {}
                    delays[index] = delay
                    hasSharedDenial = hasSharedDenial or delay.waitUs > 0 and (part.isShadow or key.policy.blockUs > 0)
                  end
                end
                if not delays then return 0 end
                if hasSharedDenial then
                  local byName, byPart = {}, {}
                  for index, part in ipairs(parts) do
                    local position = part.position
                    local key = changed[position] or F[3](position, false) -- KeyReader.read
                    changed[position] = key
                    local name = string.match(key.name, '({[^}]*})[^}]*$')
                    local caller = byName[name] or { waitUs = 0, blockedUs = 0, hasCertainExcess = false }
                    caller.waitUs = math.max(caller.waitUs, delays[index] and delays[index].waitUs or 0)
                    caller.blockedUs = math.max(caller.blockedUs, key.metadata.blockedUntil > now and key.metadata.blockedUntil - now or 0)
                    byName[name], byPart[index] = caller, caller
                  end
                  for index, part in ipairs(parts) do
                    local key, caller = F[2](part.position), byPart[index] -- Keys.forChange
                    local waits = delays[index] and delays[index].waits
                    if waits and (key.policy.blockUs > 0 and caller.blockedUs == 0 and caller.waitUs < 2 ^ 1024) then
                      local cost = part.cost
                      local isCertain = false
                      for index2, limit in ipairs(key.limits) do
                        if waits[index2] and not limit.isSoft then
                          local addition
                          repeat
                            local limit2, state = key.limits[index2], key.states[index2]
                            if limit2.kind == 'concurrency' or limit2.kind == 'bucket' and not limit2.isTokenBucket then
                              addition = nil
                              break
                            end
                            local held = F[68](key, limit2.algorithm.hasPeriods and state[1]) -- Holds.heldUnits
                            if held > 0 and limit2.algorithm.consumed(limit2, state) - held + cost <= limit2.capacity then
                              addition = { name = 'held' .. index2 - 1, windowUs = 1000000, minTotal = 0, amount = 1 }
                              break
                            end
                            if limit2.kind ~= 'sliding-window' then
                              addition = nil
                              break
                            end
                            local spent = math.max(state[2] - held, 0)
                            if spent + cost > limit2.capacity then
                              addition = nil
                              break
                            end
                            addition = { name = 'sent' .. index2 - 1, windowUs = limit2.windowUs, minTotal = spent, amount = cost }
                          until true
                          local total = addition and F[169](key, addition) -- Tallies.add
                          if addition == nil or total > limit.capacity then isCertain = true end
                        end
                      end
                      caller.hasCertainExcess = caller.hasCertainExcess or isCertain
                    end
                  end
                  for index, part in ipairs(parts) do
                    local key, caller = F[2](part.position), byPart[index] -- Keys.forChange
                    local blockUs = key.policy.blockUs
                    if caller.waitUs > 0 and (part.isShadow or blockUs > 0) then
                      local delay = delays[index] or { waitUs = 0 }
                      delay.blockedUs = caller.blockedUs
                      if blockUs > 0 and caller.hasCertainExcess then
                        F[135](key, blockUs) -- Metadata.block
                        delay.blockedUs = blockUs
                      end
                      delay.waitUs = math.max(part.isShadow and caller.waitUs or delay.waitUs, delay.blockedUs)
                      delays[index] = delay
                    end
                  end
                end
                return F[96](parts, delays), delays -- longestWait
              end
            else
              F[98] = function(parts) -- Answers.pushPeeks
                for index = 1, #parts do
                  local key = F[21](parts[index].position) -- Keys.forPeek
                  F[6](key, 0, F[5](key, parts[index].cost)) -- PartAnswer.push, KeyState.peek
                end
              end
            end
          elseif n <= 99 then
            F[99] = function(key, heldUnits, choice) -- Answers.pushPrefix
              local blockedUs = key.metadata.blockedUntil > now and key.metadata.blockedUntil - now or 0
              if blockedUs > 0 or heldUnits > 0 or choice ~= '' then
                do
                  local item = string.format('!%.0f %.0f ', blockedUs, heldUnits) .. choice
                  length = length + 1
                  items[length] = item
                end
              end
            end
          elseif n <= 100 then
            F[100] = function(status, instant, permit) -- pushRetryStatus
              length = length + 1
              items[length] = status
              length = length + 1
              items[length] = instant
              do
                local item = permit and permit.units or 0
                length = length + 1
                items[length] = item
              end
              do
                local item = permit and permit.ends - now or 0
                length = length + 1
                items[length] = item
              end
            end
          else
            F[101] = function(parts, recordedParts, permitId) -- findRecordedPermit
              local first, isLost = nil, false
              for index = 1, math.min(#parts, #recordedParts) do
                local position = parts[index].position
                local hadPermit = recordedParts[index].flags % 8 >= 4
                if hadPermit and byKey[position].hasPermits then
                  local permit = F[84](F[2](position), permitId) -- Permits.find, Keys.forChange
                  first = permit and (not first or permit.ends < first.ends) and permit or first
                  isLost = isLost or not permit
                end
              end
              return first, isLost
            end
          end
        elseif n <= 106 then
          if n <= 103 then
            if n <= 102 then
              F[102] = function(parts, reference, permitId) -- Answers.repeatRecorded
                local record
                repeat
                  local position = reference.position
                  local value = values[position]
                  if not value then
                    record = nil
                    break
                  end
                  local isRead, status, ends, ttlUs, answeredAt, partsBytes, request, hash, partsAt = pcall(unpackNumbers, '<c1ddddss', value)
                  if not (isRead and (status == 'A' or status == 'S' or status == 'D' or status == 'U')) then
                    record = nil
                    break
                  end
                  if not (ends > now and (ends < 2 ^ 53 and ttlUs > 0 and (answeredAt >= 0 and answeredAt < 2 ^ 53))) then
                    record = nil
                    break
                  end
                  local missingBytes = partsAt + partsBytes - (#value + 1)
                  if missingBytes % 8 ~= 0 then
                    record = nil
                    break
                  end
                  if missingBytes ~= 0 then partsAt, hash = #value + 1, '' end
                  record = { status = status, ends = ends, ttlUs = ttlUs, answeredAt = answeredAt, request = request, hash = hash, value = value, partsAt = partsAt }
                until true
                if not record then return false end
                if record.request ~= reference.request then
                  length = length + 1
                  items[length] = 2
                  return true
                end
                local parts2 = { nil }
                local offset = record.partsAt
                while offset <= #record.value do
                  local value = record.value
                  local keyName, rules, cost, count, flags, afterFlags = unpackNumbers('<Hc0sdHd', value, offset)
                  local answerAt = afterFlags - 8
                  local part = { keyName = keyName, rules = rules, cost = cost, flags = flags, value = value, answerAt = answerAt, nextAt = answerAt + 8 * count }
                  parts2[#parts2 + 1], offset = part, part.nextAt
                end
                local permit, isPermitLost = nil, false
                if permitId then permit, isPermitLost = F[101](parts, parts2, permitId) end -- findRecordedPermit
                local isRevoked = record.status == 'U' or isPermitLost
                local isAllowed = not isRevoked and record.status ~= 'D'
                local hasSameLimits = record.hash == reference.hash
                if hasSameLimits and not isRevoked then
                  F[100](isAllowed and 7 or 6, record.answeredAt, permit) -- pushRetryStatus
                  for _2, part in ipairs(parts2) do
                    for offset2 = part.answerAt, part.nextAt - 1, 8 do
                      local number = unpackNumbers('<d', part.value, offset2)
                      length = length + 1
                      items[length] = number
                    end
                  end
                else
                  if isAllowed then
                    F[100](4, record.answeredAt, permit) -- pushRetryStatus
                  else
                    F[100](3, record.ends) -- pushRetryStatus
                  end
                  if F[88](record) then -- Records.isRefund
                    F[20](parts) -- Answers.pushStates
                  else
                    F[98](parts) -- Answers.pushPeeks
                  end
                end
                return true
              end
            else
              F[103] = function(parts, permitId) -- Answers.repeatHeld
                local first = nil
                for _2, part in ipairs(parts) do
                  if byKey[part.position].hasPermits then
                    local permit = F[84](F[2](part.position), permitId) -- Permits.find, Keys.forChange
                    first = permit and (not first or permit.ends < first.ends) and permit or first
                  end
                end
                if not first then return false end
                F[100](5, now, first) -- pushRetryStatus
                F[20](parts) -- Answers.pushStates
                return true
              end
            end
          elseif n <= 104 then
            F[104] = function(count) -- isInUse
              return F[119](count) > now -- Counts.endOf
            end
          elseif n <= 105 then
            F[105] = function(count, limit) -- overflows
              return limit.kind == 'bucket' and count.limit.rule ~= limit.rule and F[58](count.limit, count.state, limit.capacity) > 0 -- TokenBucket.excessOver
            end
          else
            F[106] = function(count, limit) -- wasLeftBy
              return count.limit.id == limit.id and F[159](count.limit, limit) -- SameLimit.hasSameFamily
            end
          end
        elseif n <= 108 then
          if n <= 107 then
            F[107] = function(count) -- fullnessOf
              return count.limit.kind == 'bucket' and F[57](count.limit, count.state) or F[120](count) -- TokenBucket.levelOf, Counts.usedOf
            end
          else
            F[108] = function(counts) -- fullestOf
              local fullest = counts[1]
              for index = 2, #counts do
                if F[107](counts[index]) > F[107](fullest) then fullest = counts[index] end -- fullnessOf, fullnessOf
              end
              return fullest
            end
          end
        elseif n <= 109 then
          F[109] = function(count, limit) -- continueCount
            local oldLimit, oldState = count.limit, count.state
            if oldLimit.rule == limit.rule then
              return { unpack(oldState) }
            elseif limit.kind == 'calendar-window' then return F[26](limit, oldState) end -- CalendarWindow.move
            local state = F[77](limit.algorithm.width) -- Numbers.zeros
            if limit.kind == 'bucket' then
              local level = F[57](oldLimit, oldState) - F[58](oldLimit, oldState, limit.capacity) -- TokenBucket.levelOf, TokenBucket.excessOver
              F[59](limit, state, math.max(level, 0)) -- TokenBucket.setLevel
            elseif limit.kind == 'sliding-window' then
              do
                local entries
                repeat
                  local entries2 = {}
                  for index, entry in ipairs(redis.pcall('LRANGE', oldLimit.entries, 0, -1)) do
                    local instant, units = unpackNumbers('<dd', entry)
                    entries2[index] = { instant = instant, units = units }
                  end
                  if #entries2 == 0 then
                    entries = { { instant = oldState[2], units = oldState[1] } }
                    break
                  end
                  entries = entries2
                until true
                state[1] = now - now % limit.windowUs
                for _2, entry in ipairs(entries) do
                  if entry.instant >= state[1] then
                    state[2] = state[2] + entry.units
                  elseif now - entry.instant < limit.windowUs then state[3] = state[3] + entry.units end
                end
              end
            elseif limit.kind == 'sliding-log' then
              do
                local instant, units = oldState[1], oldState[2]
                if units > 0 and not (now - instant >= limit.windowUs) then F[43](limit, state, units, instant) end -- addEntry
              end
            end
            return state
          end
        elseif n <= 110 then
          F[110] = function(limit, merged) -- startCount
            local state, units = F[77](limit.algorithm.width), F[121](merged) -- Numbers.zeros, Counts.mergedUnits
            if units > 0 and limit.kind ~= 'concurrency' then
              limit.algorithm.advance(limit, state)
              limit.algorithm.take(limit, state, math.min(units, limit.capacity))
            end
            return state
          end
        else
          F[111] = function(counts, isObsolete) -- findInactive
            local inactive = {}
            for _2, count in ipairs(counts) do
              if not isObsolete[count] and F[104](count) then inactive[#inactive + 1] = count end -- isInUse
            end
            return inactive
          end
        end
      elseif n <= 121 then
        if n <= 116 then
          if n <= 113 then
            if n <= 112 then
              F[112] = function(key, rulesAt) -- ChangedLimits.carryOver
                local counts, ledgerAt = F[117](key.value, rulesAt, key.name) -- Counts.decode
                if not counts or #counts == 0 then return nil end
                F[157](key.policy) -- Rules.nameLimits
                local predecessors = F[166](counts, key.limits) -- SameLimit.keptCounts
                local oldInactive, merged = F[133](key) -- Metadata.loadInactive
                for _2, count in ipairs(oldInactive) do
                  count.presentBucket = F[167](count, key.limits) -- SameLimit.findBucketVersion
                  counts[#counts + 1] = count
                end
                local states, isObsolete = {}, {}
                for index, limit in ipairs(key.limits) do
                  local count, obsoleteByCandidate
                  repeat
                    local predecessor = predecessors[index]
                    local isUnchanged = predecessor and predecessor.limit.countId == limit.countId
                    if isUnchanged then
                      count, obsoleteByCandidate = predecessor, { [predecessor] = true }
                      break
                    end
                    local candidates = {}
                    for _2, count2 in ipairs(counts) do
                      local belongsToLimit = count2 == predecessor or F[106](count2, limit) or count2.presentBucket == limit -- wasLeftBy
                      if belongsToLimit and F[104](count2) then candidates[#candidates + 1] = count2 end -- isInUse
                    end
                    local ownCounts, obsoleteByCandidate2 = {}, {}
                    for _2, count2 in ipairs(candidates) do
                      local hasSameId = count2.limit.id == limit.id
                      obsoleteByCandidate2[count2] = hasSameId
                      if hasSameId then ownCounts[#ownCounts + 1] = count2 end
                    end
                    local fullestOwn = F[108](ownCounts) -- fullestOf
                    if fullestOwn and F[105](fullestOwn, limit) then obsoleteByCandidate2[fullestOwn] = false end -- overflows
                    count, obsoleteByCandidate = F[108](candidates), obsoleteByCandidate2 -- fullestOf
                  until true
                  for candidate, isCandidateObsolete in pairs(obsoleteByCandidate) do
                    isObsolete[candidate] = isCandidateObsolete
                  end
                  if limit.entries then
                    repeat
                      local source = count and count.limit.entries
                      if source == limit.entries then break end
                      if limit.isReadOnly then
                        limit.entries = source or limit.entries
                        limit.skip = source and 0 or 2 ^ 31
                        break
                      end
                      if not source then
                        F[65](limit.entries) -- Entries.delete
                      elseif limit.kind == 'sliding-log' then
                        do
                          local name = limit.entries
                          local log = call('LRANGE', source, 0, -1)
                          F[65](name) -- Entries.delete
                          for first = 1, #log, 1000 do
                            call('RPUSH', name, unpack(log, first, math.min(first + 1000 - 1, #log)))
                          end
                        end
                      else
                        do
                          local name = limit.entries
                          local membersAndScores = call('ZRANGE', source, 0, -1, 'WITHSCORES')
                          F[65](name) -- Entries.delete
                          for index2 = 1, #membersAndScores, 2 do
                            local member, score = membersAndScores[index2], membersAndScores[index2 + 1]
                            call('ZADD', name, score, member)
                          end
                        end
                      end
                      limit.mayLackExpiry = true
                    until true
                  end
                  states[index] = count and F[109](count, limit) or F[110](limit, merged) -- continueCount, startCount
                end
                local inactive = F[111](counts, isObsolete) -- findInactive
                F[124](key.metadata, inactive) -- Counts.setInactive
                return states, ledgerAt
              end
            else
              F[113] = function(count, limits) -- isLargerBucket
                local present = F[167](count, limits) -- SameLimit.findBucketVersion
                return present and count.limit.capacity > present.capacity
              end
            end
          elseif n <= 114 then
            F[114] = function(position, cost) -- checkOnce
              local key = cost > 0 and F[2](position) or F[21](position) -- Keys.forChange, Keys.forPeek
              local watchedParts = key.policy.hasThresholds and { { position = position } }
              local levelsBefore = watchedParts and F[128](watchedParts) -- Levels.ofParts
              local delay = F[5](key, cost) -- KeyState.peek
              local isTaken = cost >= 0 and not (delay and delay.waitUs > 0)
              local heldUnits = not isTaken and key.ledger and F[68](key) or 0 -- Holds.heldUnits
              F[99](key, heldUnits, '') -- Answers.pushPrefix
              if isTaken then
                F[10](key, cost) -- KeyState.take
              else
                F[75](key, cost) -- KeyState.recordDenied
              end
              for index, limit in ipairs(key.limits) do
                local state = key.states[index]
                local takenBit = isTaken and index == 1 and 1 or 0
                do
                  local item = 2 * (state[1] - now) + takenBit
                  length = length + 1
                  items[length] = item
                end
                if not (limit.unitTicks == 0) then
                  for number = 2, #state do
                    do
                      local item = state[number]
                      length = length + 1
                      items[length] = item
                    end
                  end
                end
              end
              if levelsBefore then F[129](levelsBefore, F[128](watchedParts)) end -- Levels.push, Levels.ofParts
            end
          elseif n <= 115 then
            F[115] = function(parts, blockUs) -- blockKey
              local position = parts[1].position
              local key = changed[position] or F[3](position, false) -- KeyReader.read
              changed[position] = key
              if blockUs then
                F[135](key, blockUs) -- Metadata.block
              else
                do
                  local metadata = F[131](key) -- unshare
                  metadata.blockedUntil, metadata.blockUs = 0, 0
                end
              end
              length = length + 1
              items[length] = 1
              F[20](parts) -- Answers.pushStates
            end
          else
            F[116] = function(parts) -- peekKeys
              length = length + 1
              items[length] = 0
              F[98](parts) -- Answers.pushPeeks
            end
          end
        elseif n <= 118 then
          if n <= 117 then
            F[117] = function(text, offset, keyName) -- Counts.decode
              local rules, stateAt = string.match(text, '^([%w,;/_+.=~-]*)|()', offset)
              if not rules then return nil end
              local counts = {}
              for limitText in string.gmatch(rules, '[^;]+') do
                local rule = string.match(limitText, '[^=~]*$')
                local limit = F[155](rule) or F[156](rule) -- createKnownLimit, createUnknownLimit
                if limit then F[153](limit, limitText) end -- setIdentity
                if not limit or #counts == 64 then return nil end
                local width = limit.algorithm.width
                local state = #text >= stateAt + (8 * width - 1) and F[4](text, stateAt, width) -- Numbers.read
                if not state then return nil end
                stateAt = stateAt + 8 * width
                if limit.kind == 'sliding-log' or limit.kind == 'concurrency' then limit.entries, limit.skip = keyName .. ':' .. limit.countId, 0 end
                counts[#counts + 1] = { limit = limit, state = state, index = #counts + 1 }
              end
              return counts, stateAt
            end
          else
            F[118] = function(counts) -- Counts.encode
              local texts, states = {}, ''
              for index, count in ipairs(counts) do
                texts[index] = count.limit.text
                states = states .. pack(F[76](#count.state), unpack(count.state)) -- Numbers.formatOf
              end
              return table.concat(texts, ';') .. '|' .. states
            end
          end
        elseif n <= 119 then
          F[119] = function(count) -- Counts.endOf
            local limit = count.limit
            if not limit.kind then return now end
            return math.max(limit.algorithm.unusedFrom(limit, count.state), now)
          end
        elseif n <= 120 then
          F[120] = function(count) -- Counts.usedOf
            local limit = count.limit
            if not limit.kind or limit.kind == 'concurrency' then
              return 0
            elseif limit.kind == 'sliding-log' then
              return now - count.state[2] >= limit.windowUs and 0 or count.state[1]
            elseif limit.kind == 'calendar-window' then return (now < count.state[3] and count.state[2] - count.state[5] or 0) + (now < count.state[6] and count.state[5] or 0) end
            local copy = { unpack(count.state) }
            limit.algorithm.advance(limit, copy)
            return limit.algorithm.consumed(limit, copy)
          end
        else
          F[121] = function(merged) -- Counts.mergedUnits
            if now >= merged.ends then
              return 0
            elseif now <= merged.from then return merged.units end
            return math.ceil(merged.units * ((merged.ends - now) / (merged.ends - merged.from)))
          end
        end
      elseif n <= 126 then
        if n <= 123 then
          if n <= 122 then
            F[122] = function(merged, count) -- mergeCount
              local ends = F[119](count) -- Counts.endOf
              local from = count.limit.kind == 'bucket' and now or ends
              return { units = math.max(F[121](merged), F[120](count)), from = math.max(merged.from, from), ends = math.max(merged.ends, ends) } -- Counts.mergedUnits, Counts.usedOf
            end
          else
            F[123] = function(count) -- mergeRankOf
              return count.limit.kind == 'concurrency' and 2 ^ 53 or F[119](count) -- Counts.endOf
            end
          end
        elseif n <= 124 then
          F[124] = function(metadata, inactive) -- Counts.setInactive
            while #inactive > 16 do
              local nextToMerge = 1
              for index = 2, #inactive do
                if F[123](inactive[index]) < F[123](inactive[nextToMerge]) then nextToMerge = index end -- mergeRankOf, mergeRankOf
              end
              local count = table.remove(inactive, nextToMerge)
              metadata.merged = F[122](metadata.merged, count) -- mergeCount
            end
            metadata.inactive, metadata.inactiveUntil = inactive, metadata.merged.ends
            for _2, count in ipairs(inactive) do
              metadata.inactiveUntil = math.max(metadata.inactiveUntil, F[119](count)) -- Counts.endOf
            end
          end
        elseif n <= 125 then
          F[125] = function(takenAt, marks, lacking, takeRecordPosition, deniedUs, hold, ...) -- readOptions
            local receipt = { takenAt = takenAt <= -1 and 2 ^ 1024 or takenAt, marks = marks, lacking = lacking }
            local options = { receipt = receipt, takeRecordPosition = takeRecordPosition, deniedUs = deniedUs, record = F[86](...) } -- Records.fromArguments
            if hold then
              local periodStart, ttlUs = unpack(hold)
              options.hold = { periodStart = periodStart, ends = takenAt + ttlUs, ttlUs = ttlUs }
            end
            return options
          end
        else
          F[126] = function(parts, ...) -- Give.run
            local options = F[125](...) -- readOptions
            local record, units = options.record, parts[1].cost
            local isRollback = options.takeRecordPosition ~= false
            if isRollback then
              do
                local position = options.takeRecordPosition
                local deniedUs = options.deniedUs
                local record2, record_ends = nil
                repeat
                  local value = values[position]
                  if not value then
                    record2, record_ends = nil
                    break
                  end
                  local isRead, status, ends, ttlUs, answeredAt, partsBytes, request, hash, partsAt = pcall(unpackNumbers, '<c1ddddss', value)
                  if not (isRead and (status == 'A' or status == 'S' or status == 'D' or status == 'U')) then
                    record2, record_ends = nil
                    break
                  end
                  if not (ends > now and (ends < 2 ^ 53 and ttlUs > 0 and (answeredAt >= 0 and answeredAt < 2 ^ 53))) then
                    record2, record_ends = nil
                    break
                  end
                  local missingBytes = partsAt + partsBytes - (#value + 1)
                  if missingBytes % 8 ~= 0 then
                    record2, record_ends = nil
                    break
                  end
                  if missingBytes ~= 0 then partsAt = #value + 1 end
                  record2, record_ends = true, ends
                until true
                if record2 then F[90](position, 'U', math.min(record_ends, now + deniedUs)) end -- Records.setStatusAndEnd
              end
            end
            if record and F[102](parts, record) then return end -- Answers.repeatRecorded
            local position = parts[1].position
            local key = changed[position] or F[3](position, false) -- KeyReader.read
            changed[position] = key
            local isGiven
            repeat
              local receipt = options.receipt
              local ledger = key.ledger and F[16](key) -- Ledger.open
              if ledger and receipt.takenAt <= ledger.resetAt then
                isGiven = false
                break
              end
              for index = 1, #key.limits do
                local limit, state = key.limits[index], key.states[index]
                local given = receipt.lacking and units - receipt.lacking[index] or units
                local mark = receipt.marks and receipt.marks[index]
                limit.algorithm.advance(limit, state)
                if given > 0 and ledger and limit.isTokenBucket then
                  do
                    local takenAt = receipt.takenAt
                    local limit2, state2 = key.limits[index], key.states[index]
                    local refunds = key.ledger.refunds and key.ledger.refunds[index]
                    local fullAt = state2[1] > now and state2[1] or now
                    local newestMark = refunds and F[143](refunds, fullAt) or fullAt -- Refunds.positionOf
                    local returnsAt
                    repeat
                      if mark and refunds then
                        local instant = mark - refunds.baseSum
                        for index2, refundPosition in ipairs(refunds.positions) do
                          if refundPosition > mark then break end
                          instant = instant - refunds.sizes[index2]
                        end
                        returnsAt = instant
                        break
                      end
                      returnsAt = mark or takenAt
                    until true
                    local givenUs = limit2.algorithm.give(limit2, state2, given, returnsAt)
                    if givenUs > 0 and not (mark == newestMark and limit2.unitUs > 0 and not (refunds and #refunds.positions > 0)) then
                      local hasMark = mark and mark ~= 2 ^ 1024
                      key.ledger.refunds = key.ledger.refunds or F[147](key, '') -- Refunds.decode
                      do
                        local refunds2 = key.ledger.refunds[index]
                        local position2 = hasMark and mark or newestMark - givenUs
                        local positions, sizes = refunds2.positions, refunds2.sizes
                        local index2 = 1
                        while positions[index2] and positions[index2] <= position2 do
                          index2 = index2 + 1
                        end
                        table.insert(positions, index2, position2)
                        table.insert(sizes, index2, givenUs)
                        while positions[1] and refunds2.positions[1] - refunds2.baseSum - refunds2.sizes[1] <= now do
                          refunds2.baseSum = refunds2.baseSum + sizes[1]
                          table.remove(positions, 1)
                          table.remove(sizes, 1)
                        end
                        if #positions > 64 then
                          do
                            local nearest = 2
                            for index3 = 3, #positions do
                              if positions[index3] - positions[index3 - 1] < positions[nearest] - positions[nearest - 1] then nearest = index3 end
                            end
                            sizes[nearest - 1] = sizes[nearest - 1] + sizes[nearest]
                            table.remove(positions, nearest)
                            table.remove(sizes, nearest)
                          end
                        end
                      end
                    end
                  end
                elseif given > 0 then limit.algorithm.give(limit, state, given, mark or receipt.takenAt, isRollback) end
              end
              F[72](key, -units) -- KeyState.chargeInactive
              isGiven = true
            until true
            if isGiven and options.hold then
              do
                local reservation = options.hold
                local addedUnits = -units
                local ledger = key.ledger or F[16](key) -- Ledger.open
                local entries, isHeld
                repeat
                  local entries2 = ledger.entries
                  local ownEnd = reservation.ends + -reservation.ends % reservation.ttlUs
                  local ownUnits, kept, otherHolds = addedUnits, '', 0
                  for offset = 1, #entries2, 40 do
                    local periodStart, _2, units2, ends, name = unpackNumbers('<ddddc8', entries2, offset)
                    local isHold = name == '        '
                    if isHold and ends == ownEnd and periodStart == reservation.periodStart then
                      ownUnits = ownUnits + units2
                    elseif not isHold or ends > now then
                      kept = kept .. string.sub(entries2, offset, offset + 40 - 1)
                      otherHolds = otherHolds + (isHold and 1 or 0)
                    end
                  end
                  if ownUnits <= 0 or otherHolds >= 128 then
                    entries, isHeld = kept, false
                    break
                  end
                  entries, isHeld = kept .. pack('<ddddc8', reservation.periodStart, 0, ownUnits, ownEnd, '        '), true
                until true
                ledger.entries = entries
                if isHeld and reservation.ends > ledger.ends then ledger.ends = reservation.ends end
              end
            end
            do
              local item = isGiven and 1 or 0
              length = length + 1
              items[length] = item
            end
            local answerAt = length + 1
            F[20](parts) -- Answers.pushStates
            if record then
              local recordedPart = F[11](key.name, key.policy.rules, 0, answerAt) -- Records.encodePart
              F[12](record, isGiven and 'A' or 'D', recordedPart) -- Records.write
            end
          end
        end
      elseif n <= 128 then
        if n <= 127 then
          F[127] = function(key, limit, state) -- levelOf
            local since = limit.algorithm.hasPeriods and state[1] or 0
            return math.max(limit.algorithm.consumed(limit, state) - F[68](key, since), 0) -- Holds.heldUnits
          end
        else
          F[128] = function(parts) -- Levels.ofParts
            local levels = nil
            for _2, part in ipairs(parts) do
              if byKey[part.position].hasThresholds then
                local key = F[21](part.position) -- Keys.forPeek
                F[5](key, 0) -- KeyState.peek
                levels = levels or {}
                for index, limit in ipairs(key.limits) do
                  levels[#levels + 1] = F[127](key, limit, key.states[index]) -- levelOf
                end
              end
            end
            return levels
          end
        end
      elseif n <= 129 then
        F[129] = function(before, after) -- Levels.push
          length = length + 1
          items[length] = '!'
          for _2, level in ipairs(before) do
            length = length + 1
            items[length] = level
          end
          for _2, level in ipairs(after) do
            length = length + 1
            items[length] = level
          end
        end
      elseif n <= 130 then
        F[130] = function(choice) -- Metadata.forChoice
          return { choice = choice, blockedUntil = 0, inactiveUntil = 0, isShared = true }
        end
      else
        F[131] = function(key) -- unshare
          if key.metadata.isShared then key.metadata = { choice = key.metadata.choice, blockedUntil = 0, blockUs = 0, inactiveUntil = 0, inactiveText = '' } end
          return key.metadata
        end
      end
    elseif n <= 150 then
      if n <= 140 then
        if n <= 135 then
          if n <= 133 then
            if n <= 132 then
              F[132] = function(key) -- readBlockAndInactive
                local value = key.value
                local head = #value > 33 and F[4](value, #'!' + 1, 4) -- Numbers.read
                if not head then return nil end
                local blockedUntil, blockUs, inactiveUntil, textBytes = unpack(head)
                if textBytes % 1 ~= 0 or textBytes > #value then return nil end
                local metadata = F[131](key) -- unshare
                if blockedUntil > now then metadata.blockedUntil, metadata.blockUs = math.min(blockedUntil, now + blockUs), blockUs end
                if inactiveUntil > now then
                  metadata.inactiveUntil = inactiveUntil
                  metadata.inactiveText = string.sub(value, 34, 33 + textBytes)
                end
                return 33 + textBytes + 1
              end
            else
              F[133] = function(key) -- Metadata.loadInactive
                local metadata = F[131](key) -- unshare
                if not metadata.inactive then
                  local text = metadata.inactiveText
                  local merged = #text > 24 and F[4](text, 1, 3) or { 0, 0, 0 } -- Numbers.read
                  local units, from, ends = unpack(merged)
                  metadata.merged = { units = units, from = from, ends = ends }
                  metadata.inactive = F[117](text, 25, key.name) or {} -- Counts.decode
                end
                return metadata.inactive, metadata.merged
              end
            end
          elseif n <= 134 then
            F[134] = function(key) -- Metadata.encodeHeader
              local metadata, policy = key.metadata, key.policy
              local header = policy.header
              if metadata.choice ~= policy.choice then header = (metadata.choice == '' and '' or metadata.choice .. '@') .. policy.rules .. '|' end
              if metadata.blockedUntil == 0 and metadata.inactiveUntil == 0 then return header, 0 end
              local text
              repeat
                local isLoaded = metadata.inactive and metadata.inactiveUntil > 0
                if not isLoaded then
                  text = metadata.inactiveText
                  break
                end
                local merged = metadata.merged
                text = pack('<ddd', merged.units, merged.from, merged.ends) .. F[118](metadata.inactive) -- Counts.encode
              until true
              local head = pack('<dddd', metadata.blockedUntil, metadata.blockUs, metadata.inactiveUntil, #text)
              return '!' .. head .. text .. header, math.max(metadata.blockedUntil, metadata.inactiveUntil)
            end
          else
            F[135] = function(key, blockUs) -- Metadata.block
              local metadata = F[131](key) -- unshare
              if now + blockUs > metadata.blockedUntil then metadata.blockedUntil, metadata.blockUs = now + blockUs, blockUs end
            end
          end
        elseif n <= 137 then
          if n <= 136 then
            F[136] = function(key) -- Metadata.storeChoice
              if key.metadata.isShared then
                key.metadata = key.policy.metadata
              else
                key.metadata.choice = key.policy.choice
              end
            end
          else
            F[137] = function(fields) -- OldestWaiters.decodeWaiter
              local limiterId, waitedUs, headStartUs = unpack(fields, 1, 3)
              local queues = {}
              for index = 4, #fields, 2 do
                queues[#queues + 1] = { entryPosition = fields[index], keepUs = fields[index + 1] }
              end
              return { limiterId = limiterId, since = now - waitedUs, headStartUs = headStartUs, queues = queues }
            end
          end
        elseif n <= 138 then
          F[138] = function(queue) -- readOldest
            local value = queue.entryPosition and values[queue.entryPosition]
            if not value or #value < 24 then return nil end
            local since, headStartUs, ends, idAt = unpackNumbers('<ddd', value)
            local isCurrent = ends > now and ends <= now + 10000000 + 250000
            if not isCurrent then return nil end
            return { limiterId = string.sub(value, idAt), since = since, headStartUs = headStartUs, ends = ends }
          end
        elseif n <= 139 then
          F[139] = function(waiter, keyIndex) -- OldestWaiters.isBehind
            local oldest = F[138](waiter.queues[keyIndex]) -- readOldest
            return oldest and oldest.limiterId ~= waiter.limiterId and oldest.since <= waiter.since
          end
        else
          F[140] = function(oldLimit, mark, limit) -- carryMark
            if not F[160](oldLimit, limit) then return 2 ^ 1024 end -- SameLimit.hasSamePace
            local hasMoved = limit.kind == 'calendar-window' and oldLimit.rule ~= limit.rule
            return hasMoved and -mark or mark
          end
        end
      elseif n <= 145 then
        if n <= 142 then
          if n <= 141 then
            F[141] = function(baseSum) -- createRefunds
              return { baseSum = baseSum, positions = {}, sizes = {} }
            end
          else
            F[142] = function(refunds) -- totalOf
              local total = refunds.baseSum
              for index = 1, #refunds.sizes do
                total = total + refunds.sizes[index]
              end
              return total
            end
          end
        elseif n <= 143 then
          F[143] = function(refunds, instant) -- Refunds.positionOf
            return instant + F[142](refunds) -- totalOf
          end
        elseif n <= 144 then
          F[144] = function(refunds, fullAt) -- Refunds.issueMark
            local position = F[143](refunds, fullAt) -- Refunds.positionOf
            local lastPosition = refunds.positions[#refunds.positions]
            if lastPosition and lastPosition > position then refunds.baseSum, refunds.positions, refunds.sizes = F[142](refunds), {}, {} end -- totalOf
            return position
          end
        else
          F[145] = function(policy) -- rulesIdOf
            policy.rulesId = policy.rulesId or string.sub(redis.sha1hex(policy.rules), 1, 8)
            return policy.rulesId
          end
        end
      elseif n <= 147 then
        if n <= 146 then
          F[146] = function(numbers) -- splitByLimit
            local byLimit, at = {}, 1
            while true do
              local baseSum, count = numbers[at], numbers[at + 1]
              if not count or count % 1 ~= 0 or at + 1 + 2 * count > #numbers then return byLimit end
              at = at + 2
              local refunds = F[141](baseSum) -- createRefunds
              for index = 1, count do
                refunds.positions[index], refunds.sizes[index] = numbers[at], numbers[at + 1]
                at = at + 2
              end
              byLimit[#byLimit + 1] = refunds
            end
          end
        else
          F[147] = function(key, text) -- Refunds.decode
            local count = (#text - 8) / 8
            local stored = F[146](count > 0 and F[4](text, 9, count) or {}) -- splitByLimit, Numbers.read
            if #stored == #key.limits and string.sub(text, 1, 8) == F[145](key.policy) then return stored end -- rulesIdOf
            local limitCount = #key.limits
            local largest = 0
            for _2, refunds in ipairs(stored) do
              largest = math.max(largest, F[142](refunds)) -- totalOf
            end
            local byLimit = {}
            for index = 1, limitCount do
              byLimit[index] = F[141](largest) -- createRefunds
            end
            return byLimit
          end
        end
      elseif n <= 148 then
        F[148] = function(byLimit, policy) -- Refunds.encode
          local text, hasAny = '', false
          for _2, refunds in ipairs(byLimit) do
            local numbers = { refunds.baseSum, #refunds.positions }
            for index, position in ipairs(refunds.positions) do
              numbers[2 * index + 1], numbers[2 * index + 2] = position, refunds.sizes[index]
            end
            text = text .. pack(F[76](#numbers), unpack(numbers)) -- Numbers.formatOf
            hasAny = hasAny or refunds.baseSum > 0 or #refunds.positions > 0
          end
          return hasAny and F[145](policy) .. text or '' -- rulesIdOf
        end
      elseif n <= 149 then
        F[149] = function(limit, state, clearsPrevious) -- clearLimit
          if limit.keepsPrevious and not clearsPrevious then
            if now < state[6] then F[22](state) end -- freeEarlier
            if now < state[3] then state[2] = state[5] end
            local ends = limit.algorithm.unusedFrom(limit, state)
            if ends > now then return ends end
          end
          for number = 1, #state do
            state[number] = 0
          end
          return nil
        end
      else
        F[150] = function(parts, onlyLimit, clearsPrevious) -- ResetKey.run
          if onlyLimit then
            do
              local position = parts[1].position
              local key = changed[position] or F[3](position, false) -- KeyReader.read
              changed[position] = key
              local limit = key.limits[onlyLimit]
              F[149](limit, key.states[onlyLimit], clearsPrevious) -- clearLimit
              if limit.entries then F[65](limit.entries) end -- Entries.delete
            end
          else
            do
              local position = parts[1].position
              local key = changed[position] or F[3](position, false) -- KeyReader.read
              changed[position] = key
              local ledger = F[16](key) -- Ledger.open
              ledger.resetAt = now
              ledger.entries = ''
              ledger.ends = math.max(ledger.ends, now + 86400000000)
              values[position], changed[position] = false, nil
              local key2 = changed[position] or F[3](position, false) -- KeyReader.read
              changed[position] = key2
              key2.ledger = ledger
              if not clearsPrevious then
                do
                  local inactive = F[133](key2) -- Metadata.loadInactive
                  local oldInactive = F[133](key) -- Metadata.loadInactive
                  for _2, count in ipairs(oldInactive) do
                    local totalUntil = count.limit.keepsPrevious and F[149](count.limit, count.state) -- clearLimit
                    if totalUntil then
                      inactive[#inactive + 1] = count
                      key2.metadata.inactiveUntil = math.max(key2.metadata.inactiveUntil, totalUntil)
                    end
                  end
                  local hasTotal = #inactive > 0
                  for index, limit in ipairs(key.limits) do
                    local totalUntil = F[149](limit, key.states[index]) -- clearLimit
                    hasTotal = hasTotal or totalUntil ~= nil
                  end
                  if hasTotal then key2.states, key2.metadata.choice = key.states, key.metadata.choice end
                end
              end
              call('DEL', key2.name)
            end
          end
          length = length + 1
          items[length] = 1
          F[20](parts) -- Answers.pushStates
        end
      end
    elseif n <= 160 then
      if n <= 155 then
        if n <= 152 then
          if n <= 151 then
            F[151] = function(durationUs) -- formatDuration
              local units = { { 'd', 86400000000 }, { 'h', 3600000000 }, { 'm', 60000000 }, { 's', 1000000 }, { 'ms', 1000 } }
              for _2, unit in ipairs(units) do
                local name, unitUs = unpack(unit)
                if durationUs % unitUs == 0 then return durationUs / unitUs .. name end
              end
              return nil
            end
          else
            F[152] = function(limit) -- impliedId
              if limit.kind == 'calendar-window' then
                return F[25](limit.rule) -- CalendarWindow.impliedId
              elseif limit.kind == 'bucket' then
                return '/1s'
              elseif limit.kind == 'concurrency' then return '/concurrency' end
              return '/' .. (limit.windowUs and F[151](limit.windowUs) or limit.rule) -- formatDuration
            end
          end
        elseif n <= 153 then
          F[153] = function(limit, text) -- setIdentity
            limit.text = text
            limit.needsSameId = string.sub(text, 1, 1) == '~'
            limit.countId = limit.needsSameId and string.sub(text, 2) or text
            limit.rule = string.match(limit.countId, '[^=]*$')
            limit.id = string.match(limit.countId, '^(.*)=') or F[152](limit) -- impliedId
          end
        elseif n <= 154 then
          F[154] = function(rule, pattern) -- numbersIn
            local numbers = { string.match(rule, pattern) }
            for index = 1, #numbers do
              numbers[index] = tonumber(numbers[index])
              if numbers[index] == 0 or numbers[index] >= 2 ^ 53 then return nil end
            end
            return numbers[1] and numbers
          end
        else
          F[155] = function(rule) -- createKnownLimit
            local code = find(rule, '^6c') and 'cw' or string.sub(rule, 1, 2)
            local algorithm = F[7](code) -- Algorithms.find
            local arguments = algorithm and algorithm.parseRule(rule, F[154]) -- numbersIn
            if not arguments then return nil end
            local limit = algorithm.create(0, unpack(arguments))
            limit.algorithm = algorithm
            if limit.kind == 'bucket' then limit.capacity, limit.isTokenBucket = tonumber(string.match(rule, '%d+$')), code == 'tb' end
            return limit
          end
        end
      elseif n <= 157 then
        if n <= 156 then
          F[156] = function(rule) -- createUnknownLimit
            local width = string.match(rule, '^(%d%d?)%l')
            if not width then return nil end
            hasSkippedCount = true
            return { algorithm = { width = tonumber(width), mark = 1 } }
          end
        else
          F[157] = function(policy) -- Rules.nameLimits
            if policy.limits[1].rule then return end
            local nextText = string.gmatch(policy.rules, '[^;]+')
            for _2, limit in ipairs(policy.limits) do
              F[153](limit, nextText()) -- setIdentity
            end
          end
        end
      elseif n <= 158 then
        F[158] = function(limit) -- familyOf
          if limit.kind == 'bucket' then
            return 'bucket'
          elseif limit.kind == 'sliding-window' or limit.kind == 'sliding-log' then
            return limit.windowUs
          elseif limit.kind == 'calendar-window' then return F[25](limit.rule) end -- CalendarWindow.impliedId
          return limit.rule
        end
      elseif n <= 159 then
        F[159] = function(first, second) -- SameLimit.hasSameFamily
          return F[158](first) == F[158](second) -- familyOf, familyOf
        end
      else
        F[160] = function(first, second) -- SameLimit.hasSamePace
          return F[159](first, second) and first.periodUs == second.periodUs and first.rate == second.rate -- SameLimit.hasSameFamily
        end
      end
    elseif n <= 165 then
      if n <= 162 then
        if n <= 161 then
          F[161] = function(limit) -- hasName
            return not find(limit.id, '/', 1, true)
          end
        else
          F[162] = function(oldCounts, limits) -- countUses
            local all, byId, byUnit = {}, {}, { permits = 0, units = 0 }
            local addUse = function(limit)
              all[#all + 1] = limit
              byId[limit.id] = (byId[limit.id] or 0) + 1
              byUnit[limit.kind == 'concurrency' and 'permits' or 'units'] = byUnit[limit.kind == 'concurrency' and 'permits' or 'units'] + 1
            end
            for _2, count in ipairs(oldCounts) do
              addUse(count.limit)
            end
            for _2, limit in ipairs(limits) do
              addUse(limit)
            end
            return { limits = all, byId = byId, byUnit = byUnit }
          end
        end
      elseif n <= 163 then
        F[163] = function(new, uses) -- areAloneInPace
          local changed2 = 0
          for _2, limit in ipairs(uses.limits) do
            if not (uses.byId[limit.id] > 1) and F[160](limit, new) then changed2 = changed2 + 1 end -- SameLimit.hasSamePace
          end
          return changed2 == 2
        end
      elseif n <= 164 then
        F[164] = function(old, new, uses) -- isSameLimit
          if old.id == new.id then return true end
          local hasOtherMatch = uses.byId[old.id] > 1 or uses.byId[new.id] > 1
          if hasOtherMatch or (old.kind == 'concurrency' and 'permits' or 'units') ~= (new.kind == 'concurrency' and 'permits' or 'units') or old.needsSameId or new.needsSameId then return false end
          if F[161](old) and F[161](new) then return F[160](old, new) and F[163](new, uses) end -- hasName, hasName, SameLimit.hasSamePace, areAloneInPace
          local onlyNameDiffers = (F[161](old) or F[161](new)) and F[160](old, new) -- hasName, hasName, SameLimit.hasSamePace
          local areAloneInUnit = uses.byUnit[new.kind == 'concurrency' and 'permits' or 'units'] == 2
          return onlyNameDiffers or areAloneInUnit
        end
      else
        F[165] = function(oldCounts, limit, uses) -- findSameCount
          for _2, count in ipairs(oldCounts) do
            if F[164](count.limit, limit, uses) then return count end -- isSameLimit
          end
          return nil
        end
      end
    elseif n <= 167 then
      if n <= 166 then
        F[166] = function(oldCounts, limits) -- SameLimit.keptCounts
          local kept, uses = {}, F[162](oldCounts, limits) -- countUses
          for index, limit in ipairs(limits) do
            local count = F[165](oldCounts, limit, uses) -- findSameCount
            if count and F[159](count.limit, limit) then kept[index] = count end -- SameLimit.hasSameFamily
          end
          return kept
        end
      else
        F[167] = function(count, limits) -- SameLimit.findBucketVersion
          local kept = count.limit.kind == 'bucket' and F[166]({ count }, limits) or {} -- SameLimit.keptCounts
          for index, limit in ipairs(limits) do
            if kept[index] then return limit end
          end
          return nil
        end
      end
    elseif n <= 168 then
      F[168] = function(parts) -- TakeOrCharge.run
        local replyLength = length
        local isAllowed, delays = F[9](parts) -- Take.run
        if not delays then return end
        for index, part in ipairs(parts) do
          local wasTaken = isAllowed and not (delays[index] and delays[index].waitUs > 0)
          if not wasTaken and part.cost > 0 then
            do
              local position = part.position
              local key = changed[position] or F[3](position, false) -- KeyReader.read
              changed[position] = key
              if key.policy.hasCounts then F[136](key) end -- Metadata.storeChoice
              F[73](key, part.cost) -- KeyState.charge
            end
          end
        end
        if not isAllowed then
          for index = replyLength + 1, length do
            items[index] = nil
          end
          length = replyLength
          length = length + 1
          items[length] = 0
          F[98](parts) -- Answers.pushPeeks
        end
      end
    elseif n <= 169 then
      F[169] = function(key, addition) -- Tallies.add
        local ledger = F[16](key) -- Ledger.open
        local ownName = string.format('%-8s', addition.name)
        local ownStart = now - now % addition.windowUs
        local ownEnd = ownStart + addition.windowUs
        local ownTotal, kept = addition.minTotal, ''
        for offset = 1, #ledger.entries, 40 do
          local start, total, _2, ends, name = unpackNumbers('<ddddc8', ledger.entries, offset)
          if name == ownName then
            if start == ownStart and ends == ownEnd then ownTotal = math.max(ownTotal, total) end
          elseif name == '        ' or ends > now then kept = kept .. string.sub(ledger.entries, offset, offset + 40 - 1) end
        end
        ownTotal = ownTotal + addition.amount
        ledger.entries = kept .. pack('<ddddc8', ownStart, ownTotal, 0, ownEnd, ownName)
        ledger.ends = math.max(ledger.ends, ownEnd)
        return ownTotal
      end
    else
      F[170] = function(parts) -- Usage.run
        local position = parts[1].position
        local key = F[21](position) -- Keys.forPeek
        F[99](key, 0, key.metadata.choice) -- Answers.pushPrefix
        length = length + 1
        items[length] = 1
        F[20](parts) -- Answers.pushStates
        do
          local key2 = F[21](position) -- Keys.forPeek
          local holds = F[67](key2) -- Holds.list
          do
            local item = #holds
            length = length + 1
            items[length] = item
          end
          for _2, hold in ipairs(holds) do
            do
              local item = hold.periodStart
              length = length + 1
              items[length] = item
            end
            do
              local item = hold.units
              length = length + 1
              items[length] = item
            end
          end
        end
        do
          local key2 = F[21](position) -- Keys.forPeek
          local delay = F[5](key2, 1) -- KeyState.peek
          local waits = delay and delay.waits or {}
          for index = 1, #key2.limits do
            local waitUs = waits[index] or 0
            do
              local item = waitUs == 2 ^ 1024 and 0 or waitUs
              length = length + 1
              items[length] = item
            end
          end
        end
      end
    end
    return F[n]
  end })
  local run = F[1] -- Commands.run
  run(nextKey, commandAt)
elseif policies[1] and length < 7000 then
  local packed = pack(string.rep('<d', length), unpack(items, 1, length))
  return packed
end
return items

-- Written by `npm run generate`. Do not edit. This note stands last so that each line keeps its number.
-- If an error of Redis names the script da8203e118517171dcd38e4031c7d3c252a344ae and "user_script:12", see line 12.
-- Redis runs the same lines with short names. In the repository, `node scripts/lua/locate.mjs 12` finds their source.
