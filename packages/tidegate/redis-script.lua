local pack, unpackNumbers, find, call = struct.pack, struct.unpack, string.find, redis.call
local time = redis.pcall('TIME')
if time.err then error('TIME failed: ' .. time.err) end
local now = time[1] * 1000000 + time[2]
local given, list = cjson.decode(ARGV[1]), ARGV[2] and cjson.decode(ARGV[2])
local values = call('MGET', unpack(KEYS, 1, list and list[1]))
local reply, filled = { now, nil, nil, nil, nil }, 1
local lastExpiry, lastExpiryText
local mayPack, endHour = given[1], given[2]
local leftUs = endHour and endHour * 3600000000 - now
if leftUs and (leftUs <= 0 or leftUs > 10800000000) then return { now } end
local nextKey, nextCommand = nil, 2
do
  local starts, from, index = list and list[2] == 'T' and {}, 3, 3 + given[3] - 1
  for position = 1, #values do
    index = index + 1
    local costs = given[index]
    if costs == '' then
      from, index = index + 1, index + 1 + given[index + 1]
      costs = given[index]
    end
    if starts then starts[position] = from end
    if costs then
      local stored, cost, n = values[position], 1, 1
      if costs ~= true then cost = type(costs) == 'table' and costs[1] or costs end
      local value, isTaking, begin, storedEnd, valueEnd = stored, cost > 0, filled, nil, nil
      while true do
        local start = filled
        local new, at, last = given[from + 1], from + 2, from + given[from] - 1
        local size, offset, isAllowed, oldEnd, newEnd = value and #value, #new + 1, true, 0, now
        local kept1, kept2
        if value and find(value, new, 1, true) ~= 1 then new = nil end
        while new do
          local kind = given[at]
          if kind == 'tb' or kind == 'lb' then
            local capacity = given[at + 1]
            local period = given[at + 2]
            local units = given[at + 3]
            local part, whole = 0, period
            if units then
              part, whole = period % units, (period - period % units) / units
            else
              units = 1
            end
            local s_1, s_2 = 0, 0
            if value then
              if size < offset + 15 then
                new = nil
                break
              end
              s_1, s_2 = unpackNumbers('<dd', value, offset)
              offset = offset + 16
              if not (s_1 >= 0 and s_1 < 2 ^ 53 and s_2 >= 0 and s_2 < 2 ^ 53) then
                new = nil
                break
              end
              local ends = s_2 % units > 0 and s_1 + 1 or s_1
              if ends > oldEnd then oldEnd = ends end
            end
            repeat
              local untilFullUs = s_1 - now
              if untilFullUs < (s_2 / units - 2) * whole or untilFullUs < 0 then break end
              local rest = s_2 % units
              local ceiling = (s_2 - rest) / units
              local product = ceiling * part
              local part2 = product % units
              local maxUs = ceiling * whole + (product - part2) / units
              if untilFullUs > maxUs or untilFullUs == maxUs and rest > part2 then s_1, s_2 = now + maxUs, ceiling * units + part2 end
            until true
            local us
            repeat
              local spare, untilFullUs = capacity - cost, s_1 - now
              if spare < 0 then
                us = 2 ^ 1024
                break
              end
              if untilFullUs < spare * whole or cost == 0 then
                us = 0
                break
              end
              local product = spare * part
              local sparePart = product % units
              local spareUs = spare * whole + (product - sparePart) / units
              local more = 0
              if s_2 % units > sparePart then more = 1 end
              local wait = untilFullUs - spareUs + more
              us = wait > 0 and wait or 0
            until true
            if us > 0 then
              isAllowed = false
            elseif isTaking then
              do
                if s_1 < now then s_1, s_2 = now, 0 end
                local product = cost * part + s_2 % units
                local part2 = product % units
                s_1 = s_1 + cost * whole + (product - part2) / units
                s_2 = capacity * units + part2
              end
            end
            local ends = s_2 % units > 0 and s_1 + 1 or s_1
            if ends > newEnd then newEnd = ends end
            filled, at = filled + 1, at + 4
            reply[filled] = 2 * (s_1 - now)
            if not (part == 0) then reply[filled + 1], filled = s_2, filled + 1 end
            if kept1 then
              new, kept1 = pack('<c0dddd', new, kept1, kept2, s_1, s_2), nil
            elseif at < last then
              kept1, kept2 = s_1, s_2
            else
              new = pack('<c0dd', new, s_1, s_2)
            end
            if at >= last then break end
          elseif kind == 'sw' then
            local capacity = given[at + 1]
            local window = given[at + 2]
            local s_1, s_2, s_3 = 0, 0, 0
            if value then
              if size < offset + 23 then
                new = nil
                break
              end
              s_1, s_2, s_3 = unpackNumbers('<ddd', value, offset)
              offset = offset + 24
              if not (s_1 >= 0 and s_1 < 2 ^ 53 and s_2 >= 0 and s_2 < 2 ^ 53) then
                new = nil
                break
              end
              if not (s_3 >= 0 and s_3 < 2 ^ 53) then
                new = nil
                break
              end
              local ends
              repeat
                if s_2 > 0 then
                  ends = s_1 + 2 * window
                  break
                end
                ends = s_3 > 0 and s_1 + window or 0
              until true
              if ends > oldEnd then oldEnd = ends end
            end
            do
              local passed = now - s_1
              if passed >= window then
                if passed < 2 * window then
                  s_3 = s_2
                else
                  s_3 = 0
                end
                s_2 = 0
                s_1 = now - now % window
              elseif -passed > window or passed < 0 and s_2 == 0 and s_3 == 0 then s_1 = now - now % window end
            end
            local us
            repeat
              if cost > capacity then
                us = 2 ^ 1024
                break
              end
              if cost == 0 then
                us = 0
                break
              end
              local finish, before, spare = s_1 + window, s_3, capacity - cost - s_2
              if spare < 0 then
                finish, before, spare = finish + window, s_2, capacity - cost
              elseif before <= spare or before * (finish - now) / window <= spare then
                us = 0
                break
              end
              local left = math.floor(spare / before * window)
              while before * left / window > spare do
                left = left - 1
              end
              while before * (left + 1) / window <= spare do
                left = left + 1
              end
              us = finish - left - now
            until true
            if us > 0 then
              isAllowed = false
            elseif isTaking then s_2 = s_2 + cost end
            local ends
            repeat
              if s_2 > 0 then
                ends = s_1 + 2 * window
                break
              end
              ends = s_3 > 0 and s_1 + window or 0
            until true
            if ends > newEnd then newEnd = ends end
            filled, at = filled + 1, at + 3
            reply[filled] = 2 * (s_1 - now)
            reply[filled + 1], filled = s_2, filled + 2
            reply[filled] = s_3
            if kept1 then
              new, kept1 = pack('<c0ddddd', new, kept1, kept2, s_1, s_2, s_3), nil
            else
              new = pack('<c0ddd', new, s_1, s_2, s_3)
            end
            if at >= last then break end
          elseif kind == 'fw' then
            local capacity = given[at + 1]
            local window = given[at + 2]
            local grid = given[at + 3]
            if not grid then grid = window end
            local s_1, s_2 = 0, 0
            if value then
              if size < offset + 15 then
                new = nil
                break
              end
              s_1, s_2 = unpackNumbers('<dd', value, offset)
              offset = offset + 16
              if not (s_1 >= 0 and s_1 < 2 ^ 53 and s_2 >= 0 and s_2 < 2 ^ 53) then
                new = nil
                break
              end
              local ends = s_2 > 0 and s_1 + window or 0
              if ends > oldEnd then oldEnd = ends end
            end
            do
              local start2 = s_1
              if now - start2 >= window then s_2 = 0 end
              if s_2 == 0 or start2 - now > window then s_1 = now - now % grid end
            end
            local us
            repeat
              if cost > capacity then
                us = 2 ^ 1024
                break
              end
              if cost == 0 or s_2 + cost <= capacity then
                us = 0
                break
              end
              us = s_1 + window - now
            until true
            if us > 0 then
              isAllowed = false
            elseif isTaking then s_2 = s_2 + cost end
            local ends = s_2 > 0 and s_1 + window or 0
            if ends > newEnd then newEnd = ends end
            filled, at = filled + 1, at + 4
            reply[filled] = 2 * (s_1 - now)
            reply[filled + 1], filled = s_2, filled + 1
            if kept1 then
              new, kept1 = pack('<c0dddd', new, kept1, kept2, s_1, s_2), nil
            elseif at < last then
              kept1, kept2 = s_1, s_2
            else
              new = pack('<c0dd', new, s_1, s_2)
            end
            if at >= last then break end
          elseif kind == 'cw' then
            local capacity = given[at + 1]
            local start2 = given[at + 2]
            local finish = given[at + 3]
            local following = given[at + 4]
            local keepsPrevious = given[at + 5]
            if following and now >= finish then start2, finish = finish, following end
            local s_1, s_2, s_3, s_4, s_5, s_6 = 0, 0, 0, 0, 0, 0
            if value then
              if size < offset + 47 then
                new = nil
                break
              end
              s_1, s_2, s_3, s_4, s_5, s_6 = unpackNumbers('<dddddd', value, offset)
              offset = offset + 48
              if not (s_1 >= 0 and s_1 < 2 ^ 53 and s_2 >= 0 and s_2 < 2 ^ 53) then
                new = nil
                break
              end
              if not (s_3 >= 0 and s_3 < 2 ^ 53) then
                new = nil
                break
              end
              if not (s_4 >= 0 and s_4 < 2 ^ 53 and s_5 >= 0 and s_5 < 2 ^ 53 and s_6 >= 0 and s_6 < 2 ^ 53) then
                new = nil
                break
              end
              local ends
              repeat
                local latest = s_2 > s_5 and s_3 > s_6 and s_3 or s_6
                if keepsPrevious and latest > 0 then
                  ends = latest + 1.25 * (s_3 - s_1)
                  break
                end
                ends = s_4 > 0 and s_3 > latest and s_3 or latest
              until true
              if ends > oldEnd then oldEnd = ends end
            end
            repeat
              if s_3 <= now then
                s_4 = keepsPrevious and s_3 >= start2 and s_2 - s_5 or 0
                s_2 = s_5
              end
              if s_2 <= s_5 or s_1 > now and s_1 ~= finish then s_1, s_3 = start2, finish end
              if s_5 == 0 then break end
              if s_6 <= now then
                if keepsPrevious and s_6 > s_1 then s_4 = s_5 end
                s_2 = s_2 - s_5
              end
              if s_6 <= now or s_6 > s_3 + 1.25 * (s_3 - s_1) then s_5, s_6 = 0, 0 end
            until true
            local us
            repeat
              if cost > capacity then
                us = 2 ^ 1024
                break
              end
              local missing = s_2 + cost - capacity
              if cost == 0 or missing <= 0 then
                us = 0
                break
              end
              if s_6 < s_3 then
                us = (missing <= s_5 and s_6 or s_3) - now
                break
              end
              us = (missing <= s_2 - s_5 and s_3 or s_6) - now
            until true
            if us > 0 then
              isAllowed = false
            elseif isTaking then s_2 = s_2 + cost end
            local ends
            repeat
              local latest = s_2 > s_5 and s_3 > s_6 and s_3 or s_6
              if keepsPrevious and latest > 0 then
                ends = latest + 1.25 * (s_3 - s_1)
                break
              end
              ends = s_4 > 0 and s_3 > latest and s_3 or latest
            until true
            if ends > newEnd then newEnd = ends end
            filled, at = filled + 1, at + 6
            reply[filled] = 2 * (s_1 - now)
            reply[filled + 1], filled = s_2, filled + 5
            if s_4 == 0 and s_5 == 0 then
              filled = filled - 3
              reply[filled] = -s_3
            else
              reply[filled - 3], reply[filled - 2], reply[filled - 1], reply[filled] = s_3, s_4, s_5, s_6
            end
            if kept1 then
              new, kept1 = pack('<c0dddddddd', new, kept1, kept2, s_1, s_2, s_3, s_4, s_5, s_6), nil
            else
              new = pack('<c0dddddd', new, s_1, s_2, s_3, s_4, s_5, s_6)
            end
            if at >= last then break end
          else
            error(kind)
          end
        end
        if value and size >= offset and new then
          local ends = size >= offset + 23 and (size - offset) % 8 == 7 and unpackNumbers('<d', value, offset)
          new = ends and ends >= 0 and ends < 2 ^ 53 and new .. string.sub(value, offset)
          if new and ends > oldEnd then oldEnd = ends end
          if new and ends > newEnd then newEnd = ends end
        end
        if not new or value and #value >= offset + 24 and unpackNumbers('<d', value, offset) > now and (not isAllowed or cost < 0 or given[from + given[from] - 1] == 'watch') then
          filled, value = begin, nil
          break
        elseif not isAllowed and isTaking and new ~= value then
          filled, isTaking = start, false
        else
          if isAllowed and cost >= 0 then reply[start + 1] = reply[start + 1] + 1 end
          if cost > 0 and (value or newEnd > now) then value, storedEnd, valueEnd = new, storedEnd or oldEnd, newEnd end
          if costs == true or costs == cost or n == #costs then break end
          cost, isTaking, n = costs[n + 1], costs[n + 1] > 0, n + 1
        end
      end
      if value and value ~= stored then
        repeat
          local key = KEYS[position]
          if stored and #stored == #value then
            call('SETRANGE', key, '0', value)
          elseif value then call('SET', key, value, 'KEEPTTL') end
          local expiry = valueEnd + -valueEnd % 1000000
          if storedEnd <= expiry and storedEnd > expiry - 1000000 then break end
          if expiry ~= lastExpiry then
            local seconds = expiry / 1000000 + 1
            lastExpiry, lastExpiryText = expiry, string.format(seconds < 2 ^ 31 and '%d000' or '%.0f000', seconds)
          end
          call('PEXPIREAT', key, lastExpiryText)
        until true
      end
      local isDone = value ~= nil
      if not isDone then
        nextKey = position
        break
      end
    end
  end
  while starts and not nextKey and list[nextCommand] == 'T' do
    local last = nextCommand + 3 * list[nextCommand + 1]
    local number = list[nextCommand + 2] > 0 and list[last + 6]
    if number and values[number] then break end
    local first = nextCommand + 3
    local start, writes, parts = filled, { nil, nil, nil, nil, nil, nil }, ''
    filled = filled + 1
    reply[filled] = 1
    for i = first, last, 3 do
      filled = filled + 1
      reply[filled] = 1
      local from2, value, cost, flags = starts[list[i]], values[list[i]], list[i + 1], filled
      local new, at, last2 = given[from2 + 1], from2 + 2, from2 + given[from2] - 1
      local size, offset, isAllowed, oldEnd, newEnd = value and #value, #new + 1, true, 0, now
      local since, kept1, kept2
      if number then since = 0 end
      if value and find(value, new, 1, true) ~= 1 then new = nil end
      while new do
        local kind = given[at]
        if kind == 'tb' or kind == 'lb' then
          local capacity = given[at + 1]
          local period = given[at + 2]
          local units = given[at + 3]
          local part, whole = 0, period
          if units then
            part, whole = period % units, (period - period % units) / units
          else
            units = 1
          end
          local s_1, s_2 = 0, 0
          if value then
            if size < offset + 15 then
              new = nil
              break
            end
            s_1, s_2 = unpackNumbers('<dd', value, offset)
            offset = offset + 16
            if not (s_1 >= 0 and s_1 < 2 ^ 53 and s_2 >= 0 and s_2 < 2 ^ 53) then
              new = nil
              break
            end
            local ends = s_2 % units > 0 and s_1 + 1 or s_1
            if ends > oldEnd then oldEnd = ends end
          end
          repeat
            local untilFullUs = s_1 - now
            if untilFullUs < (s_2 / units - 2) * whole or untilFullUs < 0 then break end
            local rest = s_2 % units
            local ceiling = (s_2 - rest) / units
            local product = ceiling * part
            local part2 = product % units
            local maxUs = ceiling * whole + (product - part2) / units
            if untilFullUs > maxUs or untilFullUs == maxUs and rest > part2 then s_1, s_2 = now + maxUs, ceiling * units + part2 end
          until true
          local us
          repeat
            local spare, untilFullUs = capacity - cost, s_1 - now
            if spare < 0 then
              us = 2 ^ 1024
              break
            end
            if untilFullUs < spare * whole or cost == 0 then
              us = 0
              break
            end
            local product = spare * part
            local sparePart = product % units
            local spareUs = spare * whole + (product - sparePart) / units
            local more = 0
            if s_2 % units > sparePart then more = 1 end
            local wait = untilFullUs - spareUs + more
            us = wait > 0 and wait or 0
          until true
          if us > 0 then
            isAllowed = false
          else
            do
              if s_1 < now then s_1, s_2 = now, 0 end
              local product = cost * part + s_2 % units
              local part2 = product % units
              s_1 = s_1 + cost * whole + (product - part2) / units
              s_2 = capacity * units + part2
            end
          end
          local ends = s_2 % units > 0 and s_1 + 1 or s_1
          if ends > newEnd then newEnd = ends end
          filled, at = filled + 1, at + 4
          reply[filled] = s_1
          reply[filled + 1], filled = s_2, filled + 1
          if kept1 then
            new, kept1 = pack('<c0dddd', new, kept1, kept2, s_1, s_2), nil
          elseif at < last2 then
            kept1, kept2 = s_1, s_2
          else
            new = pack('<c0dd', new, s_1, s_2)
          end
          if at >= last2 then break end
        elseif kind == 'sw' then
          local capacity = given[at + 1]
          local window = given[at + 2]
          local s_1, s_2, s_3 = 0, 0, 0
          if value then
            if size < offset + 23 then
              new = nil
              break
            end
            s_1, s_2, s_3 = unpackNumbers('<ddd', value, offset)
            offset = offset + 24
            if not (s_1 >= 0 and s_1 < 2 ^ 53 and s_2 >= 0 and s_2 < 2 ^ 53) then
              new = nil
              break
            end
            if not (s_3 >= 0 and s_3 < 2 ^ 53) then
              new = nil
              break
            end
            local ends
            repeat
              if s_2 > 0 then
                ends = s_1 + 2 * window
                break
              end
              ends = s_3 > 0 and s_1 + window or 0
            until true
            if ends > oldEnd then oldEnd = ends end
          end
          do
            local passed = now - s_1
            if passed >= window then
              if passed < 2 * window then
                s_3 = s_2
              else
                s_3 = 0
              end
              s_2 = 0
              s_1 = now - now % window
            elseif -passed > window or passed < 0 and s_2 == 0 and s_3 == 0 then s_1 = now - now % window end
          end
          local us
          repeat
            if cost > capacity then
              us = 2 ^ 1024
              break
            end
            if cost == 0 then
              us = 0
              break
            end
            local finish, before, spare = s_1 + window, s_3, capacity - cost - s_2
            if spare < 0 then
              finish, before, spare = finish + window, s_2, capacity - cost
            elseif before <= spare or before * (finish - now) / window <= spare then
              us = 0
              break
            end
            local left = math.floor(spare / before * window)
            while before * left / window > spare do
              left = left - 1
            end
            while before * (left + 1) / window <= spare do
              left = left + 1
            end
            us = finish - left - now
          until true
          if us > 0 then
            isAllowed = false
          else
            s_2 = s_2 + cost
          end
          local ends
          repeat
            if s_2 > 0 then
              ends = s_1 + 2 * window
              break
            end
            ends = s_3 > 0 and s_1 + window or 0
          until true
          if ends > newEnd then newEnd = ends end
          filled, at = filled + 1, at + 3
          reply[filled] = s_1
          reply[filled + 1], filled = s_2, filled + 2
          reply[filled] = s_3
          if kept1 then
            new, kept1 = pack('<c0ddddd', new, kept1, kept2, s_1, s_2, s_3), nil
          else
            new = pack('<c0ddd', new, s_1, s_2, s_3)
          end
          if at >= last2 then break end
        elseif kind == 'fw' then
          local capacity = given[at + 1]
          local window = given[at + 2]
          local grid = given[at + 3]
          if not grid then grid = window end
          local s_1, s_2 = 0, 0
          if value then
            if size < offset + 15 then
              new = nil
              break
            end
            s_1, s_2 = unpackNumbers('<dd', value, offset)
            offset = offset + 16
            if not (s_1 >= 0 and s_1 < 2 ^ 53 and s_2 >= 0 and s_2 < 2 ^ 53) then
              new = nil
              break
            end
            local ends = s_2 > 0 and s_1 + window or 0
            if ends > oldEnd then oldEnd = ends end
          end
          do
            local start2 = s_1
            if now - start2 >= window then s_2 = 0 end
            if s_2 == 0 or start2 - now > window then s_1 = now - now % grid end
          end
          if number and s_1 > since then since = s_1 end
          local us
          repeat
            if cost > capacity then
              us = 2 ^ 1024
              break
            end
            if cost == 0 or s_2 + cost <= capacity then
              us = 0
              break
            end
            us = s_1 + window - now
          until true
          if us > 0 then
            isAllowed = false
          else
            s_2 = s_2 + cost
          end
          local ends = s_2 > 0 and s_1 + window or 0
          if ends > newEnd then newEnd = ends end
          filled, at = filled + 1, at + 4
          reply[filled] = s_1
          reply[filled + 1], filled = s_2, filled + 1
          if kept1 then
            new, kept1 = pack('<c0dddd', new, kept1, kept2, s_1, s_2), nil
          elseif at < last2 then
            kept1, kept2 = s_1, s_2
          else
            new = pack('<c0dd', new, s_1, s_2)
          end
          if at >= last2 then break end
        elseif kind == 'cw' then
          local capacity = given[at + 1]
          local start2 = given[at + 2]
          local finish = given[at + 3]
          local following = given[at + 4]
          local keepsPrevious = given[at + 5]
          if following and now >= finish then start2, finish = finish, following end
          local s_1, s_2, s_3, s_4, s_5, s_6 = 0, 0, 0, 0, 0, 0
          if value then
            if size < offset + 47 then
              new = nil
              break
            end
            s_1, s_2, s_3, s_4, s_5, s_6 = unpackNumbers('<dddddd', value, offset)
            offset = offset + 48
            if not (s_1 >= 0 and s_1 < 2 ^ 53 and s_2 >= 0 and s_2 < 2 ^ 53) then
              new = nil
              break
            end
            if not (s_3 >= 0 and s_3 < 2 ^ 53) then
              new = nil
              break
            end
            if not (s_4 >= 0 and s_4 < 2 ^ 53 and s_5 >= 0 and s_5 < 2 ^ 53 and s_6 >= 0 and s_6 < 2 ^ 53) then
              new = nil
              break
            end
            local ends
            repeat
              local latest = s_2 > s_5 and s_3 > s_6 and s_3 or s_6
              if keepsPrevious and latest > 0 then
                ends = latest + 1.25 * (s_3 - s_1)
                break
              end
              ends = s_4 > 0 and s_3 > latest and s_3 or latest
            until true
            if ends > oldEnd then oldEnd = ends end
          end
          repeat
            if s_3 <= now then
              s_4 = keepsPrevious and s_3 >= start2 and s_2 - s_5 or 0
              s_2 = s_5
            end
            if s_2 <= s_5 or s_1 > now and s_1 ~= finish then s_1, s_3 = start2, finish end
            if s_5 == 0 then break end
            if s_6 <= now then
              if keepsPrevious and s_6 > s_1 then s_4 = s_5 end
              s_2 = s_2 - s_5
            end
            if s_6 <= now or s_6 > s_3 + 1.25 * (s_3 - s_1) then s_5, s_6 = 0, 0 end
          until true
          if number and s_1 > since then since = s_1 end
          local us
          repeat
            if cost > capacity then
              us = 2 ^ 1024
              break
            end
            local missing = s_2 + cost - capacity
            if cost == 0 or missing <= 0 then
              us = 0
              break
            end
            if s_6 < s_3 then
              us = (missing <= s_5 and s_6 or s_3) - now
              break
            end
            us = (missing <= s_2 - s_5 and s_3 or s_6) - now
          until true
          if us > 0 then
            isAllowed = false
          else
            s_2 = s_2 + cost
          end
          local ends
          repeat
            local latest = s_2 > s_5 and s_3 > s_6 and s_3 or s_6
            if keepsPrevious and latest > 0 then
              ends = latest + 1.25 * (s_3 - s_1)
              break
            end
            ends = s_4 > 0 and s_3 > latest and s_3 or latest
          until true
          if ends > newEnd then newEnd = ends end
          filled, at = filled + 1, at + 6
          reply[filled] = s_1
          reply[filled + 1], filled = s_2, filled + 5
          reply[filled - 3], reply[filled - 2], reply[filled - 1], reply[filled] = s_3, s_4, s_5, s_6
          if kept1 then
            new, kept1 = pack('<c0dddddddd', new, kept1, kept2, s_1, s_2, s_3, s_4, s_5, s_6), nil
          else
            new = pack('<c0dddddd', new, s_1, s_2, s_3, s_4, s_5, s_6)
          end
          if at >= last2 then break end
        else
          error(kind)
        end
      end
      if value and size >= offset and new then
        local ends = size >= offset + 23 and (size - offset) % 8 == 7 and unpackNumbers('<d', value, offset)
        new = ends and ends >= 0 and ends < 2 ^ 53 and new .. string.sub(value, offset)
        if new and ends > oldEnd then oldEnd = ends end
        if new and ends > newEnd then newEnd = ends end
      end
      local new2, newEnd2 = new, newEnd
      if number and new2 and isAllowed then
        local ends, resetAt, begin, finish
        repeat
          if not value or #value < offset then
            ends, resetAt, begin, finish = 0, 0, 1, 0
            break
          end
          if #value < offset + 23 then
            ends, resetAt, begin, finish = nil
            break
          end
          local ends2, resetAt2, count = unpackNumbers('<ddd', value, offset)
          local isRead = count >= 0 and count % 1 == 0 and ends2 >= 0 and ends2 < 2 ^ 53 and resetAt2 >= 0 and resetAt2 < 2 ^ 53
          if not (isRead and offset + 23 + 40 * count == #value) then
            ends, resetAt, begin, finish = nil
            break
          end
          if ends2 <= now then
            ends, resetAt, begin, finish = ends2, 0, 1, 0
            break
          end
          ends, resetAt, begin, finish = ends2, resetAt2, offset + 24, #value
        until true
        if not ends then
          filled = start
          break
        end
        local ttlUs, head = list[last + 7], value and string.sub(new2, 1, offset - 1) or new2
        local entries, isAdded
        repeat
          local ends2 = now + ttlUs
          local kept, others, total, holdEnd = '', 0, cost, ends2 + -ends2 % ttlUs
          for position = begin, finish, 40 do
            local at2, _, held, entryEnd, name = unpackNumbers('<ddddc8', value, position)
            local isHold = name == '        '
            if isHold and entryEnd == holdEnd and at2 == since then
              total = total + held
            elseif not isHold or entryEnd > now then
              kept = kept .. string.sub(value, position, position + 40 - 1)
              if isHold then others = others + 1 end
            end
          end
          if total <= 0 or others >= 128 then
            entries, isAdded = kept, false
            break
          end
          entries, isAdded = kept .. pack('<ddddc8', since, 0, total, holdEnd, '        '), true
        until true
        if ends < now + ttlUs then ends = now + ttlUs end
        if ends > newEnd2 then newEnd2 = ends end
        new2 = isAdded and head .. pack('<ddd', ends, resetAt, #entries / 40) .. entries
        reply[flags], reply[filled + 1], filled = 9, since, filled + 1
        local rules = string.sub(given[from2 + 1], (find(given[from2 + 1], '@', 1, true) or 0) + 1, -2)
        local key = KEYS[list[i]]
        local count = filled - flags + 1
        local text = pack('<Hc0sdH' .. string.rep('d', count), #key, key, rules, cost, count, unpack(reply, flags, filled))
        parts = parts .. text
      end
      if not (new2 and isAllowed) then
        filled = start
        break
      end
      writes[i - first + 1], writes[i - first + 2], writes[i - first + 3] = new2, newEnd2, oldEnd
    end
    for i = first, filled > start and last or 0, 3 do
      repeat
        local key = KEYS[list[i]]
        local written = writes[i - first + 1]
        local unused = writes[i - first + 2]
        local before = writes[i - first + 3]
        local stored = values[list[i]]
        if stored and #stored == #written then
          call('SETRANGE', key, '0', written)
        elseif written then call('SET', key, written, 'KEEPTTL') end
        local expiry = unused + -unused % 1000000
        if before <= expiry and before > expiry - 1000000 then break end
        if expiry ~= lastExpiry then
          local seconds = expiry / 1000000 + 1
          lastExpiry, lastExpiryText = expiry, string.format(seconds < 2 ^ 31 and '%d000' or '%.0f000', seconds)
        end
        call('PEXPIREAT', key, lastExpiryText)
      until true
      values[list[i]] = writes[i - first + 1]
    end
    if number and filled > start then
      do
        local ttlUs = list[last + 7]
        local asked = list[last + 8]
        local hash = list[last + 9]
        local value = pack('<c1ddddss', 'A', now + ttlUs, ttlUs, now, #parts, asked, hash) .. parts
        values[number] = value
        call('SET', KEYS[number], value, 'PX', string.format('%d', ttlUs / 1000 + 1 + 1000))
      end
    end
    local isTaken = filled > start
    if not isTaken then break end
    nextCommand = last + 3 + list[nextCommand + 2]
  end
end
if nextKey or list and list[nextCommand] then
  local scored, scoreText
  local knownKinds = { tb = nil }
  local NO_METADATA = { choice = '', blockedUntil = 0, inactiveUntil = 0, isShared = true }
  local policyOf = { nil }
  local states, peeked = { nil }, {}
  local F = { nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil, nil }
  setmetatable(F, { __index = function(_, n)
    if n <= 86 then
      if n <= 59 then
        if n <= 45 then
          if n <= 37 then
            if n <= 22 then
              if n <= 12 then
                F[1] = function() -- runCommands
                  local from, isWatched = 3, false
                  while given[from] do
                    local policy = F[2](from) -- readPolicy
                    isWatched = isWatched or policy.isWatched
                    from = #policyOf + policy.shift + 2
                  end
                  for position = nextKey or 1, nextKey and #policyOf or 0 do
                    local costs = given[position + policyOf[position].shift]
                    if costs then F[109](position, costs) end -- checkAny
                  end
                  local at = nextCommand
                  while list and list[at] do
                    local letter, first, last = list[at], at + 3, at + 3 * list[at + 1]
                    at = last + 3 + list[at + 2]
                    local run = (letter == 't' or letter == 'T') and F[13] or letter == 's' and F[27] or letter == 'c' and F[141] or letter == 'e' and F[132] or letter == 'g' and F[110] or letter == 'z' and F[135] or letter == 'b' and F[111] or letter == 'u' and F[113] or F[112] -- take, settle, takeOrCharge, extend, give, reset, blockKey, readUsage, peekKey
                    local levels
                    for i = first, isWatched and last or 0, 3 do
                      levels = F[75](levels, list[i]) -- addLevels
                    end
                    run(first, last, unpack(list, last + 3, at - 1))
                    for i = first, levels and last or 0, 3 do
                      F[75](levels, list[i]) -- addLevels
                    end
                    if levels then F[76](levels) end -- pushLevels
                  end
                  for position = 1, #policyOf do
                    if states[position] then F[8](states[position]) end -- writeState
                  end
                  if reply.hasSkipped then F[11]('!?') end -- push
                end
                F[2] = function(from) -- readPolicy
                  local header, at, last, width = given[from + 1], from + 2, from + given[from], 0
                  local chosen, limits, kinds, ats, marks = find(header, '@', 1, true) or 0, { nil }, { nil }, { nil }, { nil }
                  local choice, rules = chosen > 0 and string.sub(header, 1, chosen - 1) or '', string.sub(header, chosen + 1, -2)
                  local policy = { header = header, choice = choice, rules = rules, limits = limits, kinds = kinds, ats = ats, marks = marks, metadata = choice == '' and NO_METADATA or { choice = choice, blockedUntil = 0, inactiveUntil = 0, isShared = true }, shift = last - 1 - #policyOf, blockUs = 0, width = 0, length = 0, format = '' }
                  local i = 0
                  while at < last do
                    if given[at] == 'soft' then
                      limits[i].soft, at = true, at + 1
                    elseif given[at] == 'watch' then
                      policy.isWatched, at = true, at + 1
                    elseif given[at] == 'block' then
                      policy.blockUs, at = given[at + 1], at + 2
                    else
                      local kind = F[3](given[at]) -- kindOf
                      local limit = kind.create(unpack(given, at + 1, at + kind.arity))
                      if limit.kind == 'tb' then limit.isBucket = given[at] == 'tb' end
                      i, at = i + 1, at + 1 + kind.arity
                      limits[i], kinds[i], ats[i], marks[i] = limit, kind, width + 1, width + 1 + (kind.mark or 0)
                      width = width + kind.width
                      if limit.isBucket then policy.hasBucket = true end
                      if limit.kind == 'cc' then
                        policy.hasPermits = true
                      else
                        policy.hasCounts = true
                      end
                      if limit.suffix then policy.hasEntries, limit.__index = true, limit end
                    end
                  end
                  policy.width, policy.length, policy.format = width, #header + 8 * width, '<' .. string.rep('d', width)
                  if policy.hasPermits and choice == '' then policy.vacant = header .. string.rep('\000', 8 * width) end
                  while given[at] ~= nil and given[at] ~= '' do
                    policyOf[#policyOf + 1], at = policy, at + 1
                  end
                  return policy
                end
                F[3] = function(name) -- kindOf
                  knownKinds[name] = knownKinds[name] or (name == 'tb' or name == 'lb') and F[35]() or name == 'fw' and F[48]() or name == 'sw' and F[57]() or name == 'cw' and F[41]() or name == 'sl' and F[53]() or name == 'cc' and F[47]() -- tokenBucket, fixedWindow, slidingWindow, calendarWindow, slidingLog, concurrency
                  return knownKinds[name]
                end
                F[4] = function(position) -- stateOf
                  local state = states[position] or F[5](position, false) -- readState
                  states[position] = state
                  return state
                end
                F[5] = function(position, isPeek) -- readState
                  local policy, key, value = policyOf[position], KEYS[position], values[position]
                  local limits = policy.hasEntries and { unpack(policy.limits) } or policy.limits
                  for i = 1, policy.hasEntries and #limits or 0 do
                    local limit = limits[i]
                    if limit.suffix then limits[i] = setmetatable({ entries = key .. limit.suffix, skip = isPeek and 0, renewed = false }, limit) end
                  end
                  local isUsual = value and #value >= policy.length and find(value, policy.header, 1, true) == 1
                  local s = isUsual and F[6](policy.width, value, #policy.header + 1, policy.format) -- readNumbers
                  local state = { policy = policy, key = key, limits = limits, s = s, value = value, before = s and F[7](policy, s) or 0, metadata = s and policy.metadata or NO_METADATA, ledger = nil } -- unusedFrom
                  if s then
                    local ends = #value > policy.length and F[23](state, policy.length + 1) or 0 -- loadLedger
                    if ends > state.before then state.before = ends end
                    return state
                  end
                  if value and F[81](state) then return state end -- readUnusual
                  if value then reply.hasSkipped = true end
                  state.s, state.metadata = {}, NO_METADATA
                  for i = 1, policy.width do
                    state.s[i] = 0
                  end
                  for i = 1, policy.hasEntries and not isPeek and #limits or 0 do
                    if limits[i].entries then F[69](limits[i].entries) end -- drop
                  end
                  return state
                end
                F[6] = function(width, value, position, format) -- readNumbers
                  if width > 7000 then return nil end
                  local numbers = { unpackNumbers(format or '<' .. string.rep('d', width), value, position) }
                  numbers[width + 1] = nil
                  for i = 1, width do
                    local number = numbers[i]
                    if not (number >= 0 and number < 2 ^ 53) then return nil end
                  end
                  return numbers
                end
                F[7] = function(policy, s) -- unusedFrom
                  local latest, limits, kinds, ats = 0, policy.limits, policy.kinds, policy.ats
                  for i = 1, #limits do
                    local instant = kinds[i].unusedFrom(limits[i], s, ats[i])
                    if instant > latest then latest = instant end
                  end
                  return latest
                end
                F[8] = function(state) -- writeState
                  local policy, s, old, ledger = state.policy, state.s, state.value, state.ledger
                  local head, ends, tail, unused = policy.header, now, not ledger and state.ended or '', F[7](policy, s) -- unusedFrom
                  if state.metadata ~= policy.metadata then head, ends = F[118](state) end -- buildHead
                  if ledger and now < ledger.ends then
                    local entries, refunds = ledger.entries, ledger.refunds or ''
                    if refunds ~= '' and type(refunds) ~= 'string' then refunds = F[129](refunds, policy) end -- refundsText
                    tail = pack('<ddd', ledger.ends, ledger.resetAt, #entries / 40) .. entries .. refunds
                    if ends < ledger.ends then ends = ledger.ends end
                  end
                  if unused < now then unused = now end
                  if ends < unused then ends = unused end
                  if ends == now and not old then return end
                  local value = head .. pack(policy.format, unpack(s)) .. tail
                  if value == policy.vacant then return call('DEL', state.key) end
                  if value ~= old then F[9](state.key, value, ends, state.before) end -- write
                  for i = 1, policy.hasEntries and #state.limits or 0 do
                    local limit = state.limits[i]
                    if s[policy.ats[i]] > 0 and limit.entries and (value ~= old or limit.renewed) then F[9](limit.entries, nil, unused, 0) end -- write
                  end
                end
                F[9] = function(key, written, unused, before, stored) -- write
                  if stored and #stored == #written then
                    call('SETRANGE', key, '0', written)
                  elseif written then call('SET', key, written, 'KEEPTTL') end
                  local expiry = unused + -unused % 1000000
                  if before <= expiry and before > expiry - 1000000 then return end
                  if expiry ~= lastExpiry then
                    local seconds = expiry / 1000000 + 1
                    lastExpiry, lastExpiryText = expiry, string.format(seconds < 2 ^ 31 and '%d000' or '%.0f000', seconds)
                  end
                  call('PEXPIREAT', key, lastExpiryText)
                end
                F[10] = function(state, cost, isWaiter) -- peek
                  local longest, waits, policy = state.metadata.isShared and 0 or F[119](state), nil, state.policy -- blockedFor
                  local limits, s, kinds, ats = state.limits, state.s, policy.kinds, policy.ats
                  for i = 1, #limits do
                    local limit, kind, at = limits[i], kinds[i], ats[i]
                    kind.advance(limit, s, at)
                    local wait = cost > 0 and kind.wait(limit, s, at, cost) or 0
                    if isWaiter and limit.kind == 'tb' and not limit.isBucket then wait = math.max(wait, F[64](limit, s, at, cost)) end -- waitForSlot
                    if wait > 0 then
                      waits = waits or {}
                      waits[i] = wait
                      if not limit.soft and wait > longest then longest = wait end
                    end
                  end
                  return longest, waits
                end
                F[11] = function(number) -- push
                  filled = filled + 1
                  reply[filled] = number
                end
                F[12] = function(state, flags, wait, waits, units, refunds, blockedUs) -- append
                  local policy, s, n2 = state.policy, state.s, filled + 1
                  local hasDetails, width = wait > 0 or waits or units, policy.width
                  reply[n2] = hasDetails and flags + 2 or flags
                  for i = 1, width do
                    reply[n2 + i] = s[i]
                  end
                  filled = n2 + width
                  if not hasDetails then return end
                  local held = wait > 0 and state.ledger and F[40](state) or 0 -- heldOf
                  reply[filled + 1], reply[filled + 2] = F[74](wait), blockedUs or F[119](state) -- waitNumber, blockedFor
                  filled = filled + 2
                  for i, limit in ipairs(policy.limits) do
                    local mark = units and s[policy.marks[i]] or 0
                    if refunds and limit.isBucket then mark = F[123](refunds[i], mark) end -- positionTaken
                    reply[filled + 1] = F[74](waits and waits[i] or 0) -- waitNumber
                    reply[filled + 2] = units and units[i] or 0
                    reply[filled + 3] = mark
                    filled = filled + 3
                  end
                  if held > 0 then reply[n2], reply[filled + 1], filled = reply[n2] + 8, held, filled + 1 end
                  return held > 0
                end
              elseif n <= 18 then
                F[13] = function(first, last, ...) -- take
                  local options = F[14]({ ... }) -- readTakeOptions
                  if F[15](first, last, options) then return end -- answerRetry
                  local record, waiter = options.record, options.waiter
                  local longest, delays = F[16](first, last, waiter) -- peekAll
                  local isAllowed = longest == 0
                  if waiter then F[80](waiter, isAllowed) end -- recordWaiter
                  F[11](isAllowed and 1 or 0) -- push
                  local recorded, denialUs = record and {}, 10000000
                  for i = first, last, 3 do
                    local state, cost, delay, answerAt = states[list[i]], list[i + 1], delays and delays[i], filled + 1
                    if isAllowed and not (delay and delay.wait > 0) then
                      F[17](state, cost, delay, options) -- takePart
                    else
                      local hasHeldUnits = F[82](state, delay, waiter and F[79](waiter, (i - first) / 3 + 1)) -- denyPart, isBehind
                      if hasHeldUnits then denialUs = 1000000 end
                    end
                    if record then recorded[#recorded + 1] = F[19](state.key, state.policy.rules, cost, answerAt) end -- partText
                  end
                  if record then
                    local ttlUs = isAllowed and record.ttlUs or math.min(record.ttlUs, 1000 * math.ceil(longest / 1000), denialUs)
                    F[20](record.number, isAllowed and 'A' or 'D', ttlUs, record.request, record.hash, table.concat(recorded)) -- writeRecord
                  end
                  return longest, delays
                end
                F[14] = function(args) -- readTakeOptions
                  if not args[1] then return args end
                  return { permit = args[1] ~= '' and args[1], isNewPermit = args[2], receiptUs = args[3], record = args[4] and { number = args[4], ttlUs = args[5], request = args[6], hash = args[7] }, isReservation = args[8], waiter = args[9] }
                end
                F[15] = function(first, last, options) -- answerRetry
                  local record, permit = options.record, options.permit
                  local hasRecord = record and values[record.number]
                  if hasRecord and F[85](record.number, first, last, permit or '', record.request, record.hash) then return true end -- repeatAnswer
                  return permit and not options.isNewPermit and F[86](first, last, permit) -- answerHeld
                end
                F[16] = function(first, last, waiter) -- peekAll
                  local longest, delays, isJoined = 0, nil, false
                  for i = first, last, 3 do
                    local state = F[4](list[i]) -- stateOf
                    local wait, waits = F[10](state, list[i + 1], waiter and not list[i + 2]) -- peek
                    if waiter and wait == 0 then wait = F[78](waiter, (i - first) / 3 + 1) end -- yieldFor
                    if wait > 0 or waits then
                      delays = delays or {}
                      delays[i] = { wait = wait, waits = waits }
                      isJoined = isJoined or wait > 0 and (list[i + 2] or state.policy.blockUs > 0)
                    end
                  end
                  if not delays then return 0 end
                  if isJoined then F[83](first, last, delays) end -- joinUnits
                  for i = first, last, 3 do
                    if delays[i] and not list[i + 2] then longest = math.max(longest, delays[i].wait) end
                  end
                  return longest, delays
                end
                F[17] = function(state, cost, delay, options) -- takePart
                  local flagsAt, waits = filled + 1, delay and delay.waits
                  local refunds = options.receiptUs and F[21](state, options.receiptUs) -- keepRefunds
                  local permit = cost > 0 and state.policy.hasPermits and options.permit
                  local units = (waits or refunds) and {}
                  F[18](state, cost, permit, units) -- takeFrom
                  F[12](state, permit and 5 or 1, 0, waits, units, refunds) -- append
                  if options.isReservation and cost > 0 and state.policy.hasCounts then
                    local since, ttlUs = F[22](state), options.record.ttlUs -- latestStart
                    reply[flagsAt] = reply[flagsAt] + 8
                    F[11](since) -- push
                    F[25](state, since, now + ttlUs, ttlUs, cost) -- changeHold
                  end
                end
                F[18] = function(state, cost, permit, taken) -- takeFrom
                  local policy = state.policy
                  local limits, s, kinds, ats = state.limits, state.s, policy.kinds, policy.ats
                  for i = 1, #limits do
                    local limit = limits[i]
                    local units = limit.soft and F[70](limit, kinds[i], s, ats[i], cost) or cost -- ownUnits
                    local take = limit.soft and kinds[i].charge or kinds[i].take
                    if units > 0 then take(limit, s, ats[i], units, permit) end
                    if taken then taken[i] = units end
                  end
                  if state.metadata ~= policy.metadata and cost > 0 and (permit or policy.hasCounts) then F[121](state) end -- choose
                end
              else
                F[19] = function(key, rules, cost, first) -- partText
                  local count = filled - first + 1
                  return pack('<Hc0sdH' .. string.rep('d', count), #key, key, rules, cost, count, unpack(reply, first, filled))
                end
                F[20] = function(number, status, ttlUs, asked, hash, parts) -- writeRecord
                  local value = pack('<c1ddddss', status, now + ttlUs, ttlUs, now, #parts, asked, hash) .. parts
                  values[number] = value
                  call('SET', KEYS[number], value, 'PX', string.format('%d', ttlUs / 1000 + 1 + 1000))
                end
                F[21] = function(state, us) -- keepRefunds
                  if not state.policy.hasBucket then return nil end
                  local ledger = F[24](state) -- openLedger
                  if now + us > ledger.ends then ledger.ends = now + us end
                  return ledger.refunds
                end
                F[22] = function(state) -- latestStart
                  local latest, kinds = 0, state.policy.kinds
                  for i = 1, #kinds do
                    local start = state.s[state.policy.ats[i]]
                    if kinds[i].period and start > latest then latest = start end
                  end
                  return latest
                end
              end
            elseif n <= 26 then
              F[23] = function(state, position) -- loadLedger
                local value, from = state.value, position + 24
                if from > #value + 1 or (#value - position) % 8 ~= 7 then return 0 end
                local ends, resetAt, count = unpackNumbers('<ddd', value, position)
                local to = from + 40 * count
                if not (ends >= 0 and ends < 2 ^ 53 and resetAt >= 0 and resetAt < 2 ^ 53) then return 0 end
                if not (count >= 0 and count % 1 == 0 and to <= #value + 1) then return 0 end
                if ends <= now then
                  state.ended = string.sub(value, position)
                  return ends
                end
                local entries = from < to and string.sub(value, from, to - 1) or ''
                state.ledger = { ends = ends, resetAt = resetAt, entries = entries, refunds = to <= #value and string.sub(value, to) }
                return ends
              end
              F[24] = function(state) -- openLedger
                local ledger = state.ledger or { ends = 0, resetAt = 0, entries = '', refunds = false }
                if ledger.refunds and type(ledger.refunds) == 'string' then ledger.refunds = F[128](state, ledger.refunds) end -- readRefunds
                state.ledger = ledger
                return ledger
              end
              F[25] = function(state, since, ends, ttlUs, units) -- changeHold
                local ledger = state.ledger or F[24](state) -- openLedger
                local entries, isAdded = F[26](ledger.entries, 1, #ledger.entries, since, ends, ttlUs, units) -- withHold
                ledger.entries = entries
                if isAdded and ends > ledger.ends then ledger.ends = ends end
              end
              F[26] = function(value, first, last, since, ends, ttlUs, units) -- withHold
                local kept, others, total, holdEnd = '', 0, units, ends + -ends % ttlUs
                for position = first, last, 40 do
                  local at, _2, held, entryEnd, name = unpackNumbers('<ddddc8', value, position)
                  local isHold = name == '        '
                  if isHold and entryEnd == holdEnd and at == since then
                    total = total + held
                  elseif not isHold or entryEnd > now then
                    kept = kept .. string.sub(value, position, position + 40 - 1)
                    if isHold then others = others + 1 end
                  end
                end
                if total <= 0 or others >= 128 then return kept, false end
                return kept .. pack('<ddddc8', since, 0, total, holdEnd, '        '), true
              end
            elseif n <= 34 then
              F[27] = function(first, last, permit) -- settle
                local done = 0
                for i = first, last, 3 do
                  local status = list[i + 2] and F[28](list[i + 2], first, last, F[29]) -- eachReserved, settlePart
                  if status then done = 1 end
                  if status == 'A' then F[32](list[i + 2], 'S') end -- changeRecord
                end
                for i = first, last, 3 do
                  if F[30](list[i], permit) then done = 1 end -- release
                end
                F[38](done, first, last) -- answerStanding
              end
              F[28] = function(number, first, last, work, isExtended) -- eachReserved
                local status, ends, ttlUs, at, position, to = F[34](number) -- readRecord
                if not status or status == 'U' then return nil end
                local i, indexes, isAny = first, nil, false
                while position < to do
                  local after, key, rules, cost, flags, from = F[31](number, position) -- readPart
                  if not indexes and (i > last or KEYS[list[i]] ~= key) then
                    indexes = {}
                    for n2 = first, last, 3 do
                      indexes[KEYS[list[n2]]] = n2
                    end
                  end
                  if flags % 2 == 1 then
                    local own = not indexes and i or indexes[key]
                    if own and status == 'A' then
                      local state = flags >= 8 and F[4](list[own]) -- stateOf
                      if state and at > (state.ledger and state.ledger.resetAt or 0) then
                        local since = unpackNumbers('<d', values[number], after - 8)
                        F[25](state, since, ends, ttlUs, -cost) -- changeHold
                        if isExtended then F[25](state, since, now + ttlUs, ttlUs, cost) end -- changeHold
                      end
                      work(own, number, at, ttlUs, rules, cost, flags, from)
                    end
                    isAny = true
                  end
                  position, i = after, i + 3
                end
                return isAny and status, ttlUs
              end
              F[29] = function(i, number, at, _2, rules, cost, flags, from) -- settlePart
                local actual = list[i + 1]
                if not actual or actual == cost then return end
                local state = F[4](list[i]) -- stateOf
                if actual > cost then return F[71](state, actual - cost) end -- charge
                local layout = rules == state.policy.rules and state.policy or F[105](rules) -- parseLayout
                if not layout then return end
                local marks, lacking = F[33](layout, cost, number, flags, from) -- readReceipt
                if layout ~= state.policy then marks, lacking = F[107](layout, state.policy, cost, marks, lacking) end -- carryReceipt
                F[72](state, cost - actual, at, marks, lacking) -- giveBack
              end
              F[30] = function(position, permit) -- release
                local state = F[39](position) -- peekState
                if not state.policy.hasPermits and state.metadata.isShared then return false end
                if state.policy.hasPermits and F[131](state) then -- isCurrent
                  if not F[73](state, 'release', permit) then return false end -- onPermit
                  for i = 1, #state.limits do
                    if state.limits[i].entries then state.limits[i].skip = false end
                  end
                  states[position] = state
                  return true
                end
                return F[130](state, 'find', permit) and F[130](F[4](position), 'release', permit) -- onAnyPermit, onAnyPermit, stateOf
              end
              F[31] = function(number, position) -- readPart
                local key, rules, cost, count, flags, after = unpackNumbers('<Hc0sdHd', values[number], position)
                return after + 8 * count - 8, key, rules, cost, flags, after - 8
              end
              F[32] = function(number, status, ends) -- changeRecord
                local key = KEYS[number]
                values[number] = status .. (ends and pack('<d', ends) .. string.sub(values[number], 10) or string.sub(values[number], 2))
                if not ends then return call('SETRANGE', key, '0', status) end
                call('SET', key, values[number], 'PX', string.format('%d', (ends - now) / 1000 + 1 + 1000))
              end
              F[33] = function(policy, cost, number, flags, from) -- readReceipt
                local value, marks, lacking = values[number], { 0 }, flags % 4 >= 2 and {}
                for i = 1, #policy.limits do
                  if lacking then
                    local units, mark = unpackNumbers('<dd', value, from + 8 * (policy.width + 3 * i + 1))
                    lacking[i], marks[i] = cost - units, mark
                  else
                    marks[i] = unpackNumbers('<d', value, from + 8 * policy.marks[i])
                  end
                end
                return marks, lacking
              end
              F[34] = function(number) -- readRecord
                local value = values[number]
                if not value then return nil end
                local isRead, status, ends, ttlUs, at, length, asked, hash, from = pcall(unpackNumbers, '<c1ddddss', value)
                if not (isRead and (status == 'A' or status == 'S' or status == 'D' or status == 'U')) then return nil end
                if not (ends > now and ends < 2 ^ 53 and ttlUs > 0 and at >= 0 and at < 2 ^ 53) then return nil end
                if from + length ~= #value + 1 then
                  if (from + length - #value - 1) % 8 ~= 0 then return nil end
                  length, hash = 0, ''
                end
                return status, ends, ttlUs, at, from, from + length, asked, hash
              end
            else
              F[35] = function() -- tokenBucket
                return { width = 2, arity = 3, create = function(capacity, period, units)
                  local part, whole = 0, period
                  if units then
                    part, whole = period % units, (period - period % units) / units
                  else
                    units = 1
                  end
                  return { kind = 'tb', capacity = capacity, period = period, units = units, whole = whole, part = part }
                end, decode = function(rule, numbersIn)
                  return numbersIn(rule, '^[tl]b,(%d+),(%d+),%d+$')
                end, advance = function(limit, s, at)
                  local untilFullUs = s[at] - now
                  local b, units = s[at + 1], limit.units
                  if untilFullUs < (b / units - 2) * limit.whole or untilFullUs < 0 then return end
                  local rest = b % units
                  local ceiling = (b - rest) / units
                  local product = ceiling * limit.part
                  local part = product % units
                  local maxUs = ceiling * limit.whole + (product - part) / units
                  if untilFullUs > maxUs or untilFullUs == maxUs and rest > part then s[at], s[at + 1] = now + maxUs, ceiling * units + part end
                end, wait = function(limit, s, at, cost)
                  local spare, untilFullUs = limit.capacity - cost, s[at] - now
                  if spare < 0 then return 2 ^ 1024 end
                  if untilFullUs < spare * limit.whole or cost == 0 then return 0 end
                  local product = spare * limit.part
                  local sparePart = product % limit.units
                  local spareUs = spare * limit.whole + (product - sparePart) / limit.units
                  local more = 0
                  if s[at + 1] % limit.units > sparePart then more = 1 end
                  local wait = untilFullUs - spareUs + more
                  return wait > 0 and wait or 0
                end, take = F[36], charge = function(limit, s, at, units) -- takeBucket
                  local used = F[37](limit, s, at) -- consumedOfBucket
                  local charged = math.min(units, math.min(2 * limit.capacity, F[60](limit)) - used) -- unitsMax
                  if charged > 0 then F[61](limit, s, at, charged, used + charged) end -- overdraw
                end, give = function(limit, s, at, units, mark, isUndone)
                  if not (limit.isBucket or isUndone and mark == s[at] and limit.whole > 0) then return end
                  local given2 = units <= limit.capacity and units or math.min(units, F[60](limit)) -- unitsMax
                  local per, before, b = limit.units, s[at], s[at + 1]
                  local product = given2 * limit.part
                  local part = product % per
                  local whole = given2 * limit.whole + (product - part) / per
                  if whole >= mark - now then whole, part = mark > now and mark - now or 0, 0 end
                  local borrowed = b % per < part and 1 or 0
                  local tat = before - whole - borrowed
                  if tat < now then
                    s[at], s[at + 1] = 0, 0
                    return before > now and before - now + 1 or 0
                  end
                  s[at], s[at + 1] = tat, b + borrowed * per - part
                  return before - tat + (part > 0 and 1 or 0)
                end, consumed = F[37], unusedFrom = function(limit, s, at) -- consumedOfBucket
                  return s[at + 1] % limit.units > 0 and s[at] + 1 or s[at]
                end }
              end
              F[36] = function(limit, s, at, units) -- takeBucket
                if s[at] < now then s[at], s[at + 1] = now, 0 end
                local product = units * limit.part + s[at + 1] % limit.units
                local part = product % limit.units
                s[at] = s[at] + units * limit.whole + (product - part) / limit.units
                s[at + 1] = limit.capacity * limit.units + part
              end
              F[37] = function(limit, s, at) -- consumedOfBucket
                local untilFullUs, rest = s[at] - now, s[at + 1] % limit.units
                if untilFullUs < 0 then return 0 end
                if limit.part == 0 then return math.ceil(untilFullUs / limit.whole) end
                local used = math.max(math.ceil((untilFullUs + rest / limit.units) / (limit.period / limit.units)) - 4, -1)
                repeat
                  used = used + 1
                  local product = used * limit.part
                  local usedPart = product % limit.units
                  local usedUs = used * limit.whole + (product - usedPart) / limit.units
                until usedUs > untilFullUs or usedUs == untilFullUs and usedPart >= rest
                return used
              end
            end
          elseif n <= 41 then
            if n <= 39 then
              F[38] = function(status, first, last, hasCosts) -- answerStanding
                if status then F[11](status) end -- push
                for i = first, last, 3 do
                  local state = states[list[i]] or F[39](list[i]) -- peekState
                  F[12](state, 0, F[10](state, hasCosts and list[i + 1] or 0)) -- append, peek
                end
              end
              F[39] = function(position) -- peekState
                local state = states[position] or peeked[position] or F[5](position, true) -- readState
                if not state.policy.hasEntries then peeked[position] = state end
                return state
              end
            elseif n <= 40 then
              F[40] = function(state, each) -- heldOf
                local entries, total = state.ledger and state.ledger.entries or '', 0
                for position = 1, #entries, 40 do
                  local at, _2, held, ends, name = unpackNumbers('<ddddc8', entries, position)
                  if name == '        ' and ends > now and held > 0 and held < 2 ^ 53 then
                    total = total + held
                    if each then each(at, held) end
                  end
                end
                return total
              end
            else
              F[41] = function() -- calendarWindow
                return { width = 6, arity = 5, period = 1, create = function(capacity, start, finish, following, keepsPrevious)
                  if following and now >= finish then start, finish = finish, following end
                  return { kind = 'cw', capacity = capacity, start = start, finish = finish, keepsPrevious = keepsPrevious }
                end, decode = function(rule)
                  return string.match(rule, '^6c[wp],%l+,[%w/_+-]+$') and { 0, 0, 0, string.match(rule, '^6cp') }
                end, impliedId = function(rule)
                  local per = string.match(rule, ',(%l+)')
                  return per == 'day' and '/1d' or per == 'week' and '/7d' or '/' .. per
                end, advance = function(limit, s, at)
                  if s[at + 2] <= now then
                    s[at + 3] = limit.keepsPrevious and s[at + 2] >= limit.start and s[at + 1] - s[at + 4] or 0
                    s[at + 1] = s[at + 4]
                  end
                  if s[at + 1] <= s[at + 4] or s[at] > now and s[at] ~= limit.finish then s[at], s[at + 2] = limit.start, limit.finish end
                  if s[at + 4] == 0 then return end
                  if s[at + 5] <= now then
                    if limit.keepsPrevious and s[at + 5] > s[at] then s[at + 3] = s[at + 4] end
                    s[at + 1] = s[at + 1] - s[at + 4]
                  end
                  if s[at + 5] <= now or s[at + 5] > s[at + 2] + 1.25 * (s[at + 2] - s[at]) then s[at + 4], s[at + 5] = 0, 0 end
                end, move = function(limit, s, at)
                  local taken = s[at + 2] ~= limit.finish and s[at + 1] - s[at + 4] or 0
                  local earlier = s[at + 5] ~= limit.finish and s[at + 4] or 0
                  s[at + 4], s[at + 5] = taken + earlier, math.max(taken > 0 and s[at + 2] or 0, earlier > 0 and s[at + 5] or 0)
                  s[at], s[at + 2] = limit.start, limit.finish
                end, wait = function(limit, s, at, cost)
                  if cost > limit.capacity then return 2 ^ 1024 end
                  local missing = s[at + 1] + cost - limit.capacity
                  if cost == 0 or missing <= 0 then return 0 end
                  if s[at + 5] < s[at + 2] then return (missing <= s[at + 4] and s[at + 5] or s[at + 2]) - now end
                  return (missing <= s[at + 1] - s[at + 4] and s[at + 2] or s[at + 5]) - now
                end, take = F[67], charge = F[65], give = function(limit, s, at, units, mark) -- takeCount, chargeCount
                  local takenAt, longest = math.max(mark, -mark), 1.25 * (s[at + 2] - s[at])
                  local before = s[at] - takenAt
                  if mark < 0 and before ~= 0 and s[at + 4] > 0 and s[at + 5] - takenAt < longest then
                    units = math.min(units, s[at + 4])
                    s[at + 1], s[at + 4] = s[at + 1] - units, s[at + 4] - units
                  else
                    F[66](limit, s, at, units, takenAt) -- giveCount
                    s[at + 4] = math.min(s[at + 4], s[at + 1])
                    if limit.keepsPrevious and before > 0 and before < longest then s[at + 3] = math.max(s[at + 3] - units, 0) end
                  end
                  if s[at + 4] == 0 then s[at + 5] = 0 end
                end, clear = function(s, at)
                  if now < s[at + 5] then s[at + 1], s[at + 4], s[at + 5] = s[at + 1] - s[at + 4], 0, 0 end
                  if now < s[at + 2] then s[at + 1] = s[at + 4] end
                end, consumed = F[68], unusedFrom = function(limit, s, at) -- countOf
                  local latest = s[at + 1] > s[at + 4] and s[at + 2] > s[at + 5] and s[at + 2] or s[at + 5]
                  if limit.keepsPrevious and latest > 0 then return latest + 1.25 * (s[at + 2] - s[at]) end
                  return s[at + 3] > 0 and s[at + 2] > latest and s[at + 2] or latest
                end }
              end
            end
          elseif n <= 43 then
            if n <= 42 then
              F[42] = function(instant) -- score
                if instant ~= scored then scored, scoreText = instant, string.format('%.0f', instant) end
                return scoreText
              end
            else
              F[43] = function(member) -- unitsOf
                return tonumber(string.match(member, '^(%d+):'))
              end
            end
          elseif n <= 44 then
            F[44] = function(limit, s, at) -- settleEnds
              local key, skip = limit.entries, limit.skip or 0
              local first = s[at] ~= 0 and call('ZRANGE', key, skip, skip, 'WITHSCORES')[2]
              if not first then
                s[at], s[at + 1], s[at + 2], s[at + 3] = 0, 0, 0, 0
                return
              end
              local last = call('ZREVRANGE', key, 0, 0, 'WITHSCORES')[2]
              local latest = limit.skip and now + s[at + 3] or 2 ^ 1024
              s[at + 1], s[at + 2] = math.min(tonumber(first), latest), math.min(tonumber(last), latest)
            end
          else
            F[45] = function(limit, s, at, id) -- findPermit
              if s[at] == 0 then return nil end
              local single = call('ZSCORE', limit.entries, '1:' .. id)
              local ends = tonumber(single or call('ZSCORE', limit.entries, '0:' .. id) or 0)
              if ends <= now then return nil end
              if single then return 1, ends end
              for _2, member in ipairs(call('ZRANGEBYSCORE', limit.entries, F[42](ends), F[42](ends))) do -- score, score
                local units, own = string.match(member, '^(%d+):(.*)$')
                if own == id and units ~= '0' then return tonumber(units), ends end
              end
            end
          end
        elseif n <= 52 then
          if n <= 48 then
            if n <= 46 then
              F[46] = function(limit, s, at, units, id) -- putPermit
                local ends = now + limit.window
                if units == 1 then
                  call('ZADD', limit.entries, F[42](ends), '1:' .. id) -- score
                else
                  call('ZADD', limit.entries, F[42](ends), string.format('%d:', units) .. id, F[42](ends), '0:' .. id) -- score, score
                end
                if limit.window > s[at + 3] then s[at + 3] = limit.window end
                return ends
              end
            elseif n <= 47 then
              F[47] = function() -- concurrency
                return { width = 4, arity = 3, create = function(capacity, ttl, suffix)
                  return { kind = 'cc', capacity = capacity, window = ttl, suffix = suffix }
                end, decode = function(rule)
                  return rule == 'cc' and {}
                end, advance = function(limit, s, at)
                  if s[at] == 0 then return end
                  local key = limit.entries
                  local latest = now + s[at + 3]
                  if s[at + 2] > latest then
                    local late = limit.skip and {} or call('ZRANGEBYSCORE', key, '(' .. F[42](latest), '+inf') -- score
                    for i = 1, #late do
                      call('ZADD', key, F[42](latest), late[i]) -- score
                    end
                    F[44](limit, s, at) -- settleEnds
                  end
                  if now < s[at + 1] then return end
                  local ended = call('ZRANGEBYSCORE', key, '-inf', F[42](now)) -- score
                  for i = 1, #ended do
                    s[at] = s[at] - F[43](ended[i]) -- unitsOf
                  end
                  if limit.skip then
                    limit.skip = #ended
                  else
                    call('ZREMRANGEBYSCORE', key, '-inf', F[42](now)) -- score
                  end
                  F[44](limit, s, at) -- settleEnds
                end, wait = function(limit, s, at, cost)
                  if cost > limit.capacity then return 2 ^ 1024 end
                  local missing = s[at] + cost - limit.capacity
                  if cost == 0 or missing <= 0 then return 0 end
                  if missing == 1 then return s[at + 1] - now end
                  local from, held = limit.skip or 0, nil
                  repeat
                    held = call('ZRANGE', limit.entries, from, from + 32 - 1, 'WITHSCORES')
                    for i = 1, #held, 2 do
                      missing = missing - F[43](held[i]) -- unitsOf
                      if missing <= 0 then return math.min(tonumber(held[i + 1]), s[at + 2]) - now end
                    end
                    from = from + 32
                  until #held < 64
                  return 2 ^ 1024
                end, take = function(limit, s, at, units, permit)
                  if not permit then return end
                  local ends = F[46](limit, s, at, units, permit) -- putPermit
                  limit.renewed = true
                  if s[at] == 0 or ends < s[at + 1] then s[at + 1] = ends end
                  if ends > s[at + 2] then s[at + 2] = ends end
                  s[at] = s[at] + units
                end, charge = function()
                end, give = function()
                end, consumed = function(_2, s, at)
                  return s[at]
                end, unusedFrom = function(_2, s, at)
                  return s[at] > 0 and s[at + 2] or 0
                end, find = F[45], release = function(limit, s, at, id) -- findPermit
                  local units = s[at] > 0 and call('ZREM', limit.entries, '1:' .. id) == 1 and 1 or F[45](limit, s, at, id) -- findPermit
                  if not units then return nil end
                  if units > 1 then call('ZREM', limit.entries, string.format('%d:', units) .. id, '0:' .. id) end
                  s[at] = s[at] - units
                  F[44](limit, s, at) -- settleEnds
                  return units, now
                end, extend = function(limit, s, at, id)
                  local units = F[45](limit, s, at, id) -- findPermit
                  if not units then return nil end
                  local ends = F[46](limit, s, at, units, id) -- putPermit
                  F[44](limit, s, at) -- settleEnds
                  return units, ends
                end }
              end
            else
              F[48] = function() -- fixedWindow
                return { width = 2, arity = 3, period = 1, create = function(capacity, window, grid)
                  if not grid then grid = window end
                  return { kind = 'fw', capacity = capacity, window = window, grid = grid }
                end, decode = function(rule, numbersIn)
                  return numbersIn(rule, '^fw,(%d+)$') or numbersIn(rule, '^fw,(%d+),(1)$')
                end, advance = function(limit, s, at)
                  local start, window = s[at], limit.window
                  if now - start >= window then s[at + 1] = 0 end
                  if s[at + 1] == 0 or start - now > window then s[at] = now - now % limit.grid end
                end, wait = function(limit, s, at, cost)
                  if cost > limit.capacity then return 2 ^ 1024 end
                  if cost == 0 or s[at + 1] + cost <= limit.capacity then return 0 end
                  return s[at] + limit.window - now
                end, take = F[67], charge = F[65], give = F[66], consumed = F[68], unusedFrom = function(limit, s, at) -- takeCount, chargeCount, giveCount, countOf
                  return s[at + 1] > 0 and s[at] + limit.window or 0
                end }
              end
            end
          elseif n <= 50 then
            if n <= 49 then
              F[49] = function(limit, work) -- eachOldest
                local key, from = limit.entries, limit.skip or 0
                while true do
                  local list2 = call('LRANGE', key, from, from + 32 - 1)
                  for i = 1, #list2 do
                    local instant, units = unpackNumbers('<dd', list2[i])
                    if work(instant, units) then return end
                  end
                  if #list2 < 32 then return end
                  from = from + 32
                end
              end
            else
              F[50] = function(key, instant) -- indexAt
                local low, high = -call('LLEN', key), -1
                while low < high do
                  local middle = math.ceil((low + high) / 2)
                  if unpackNumbers('<dd', call('LINDEX', key, middle)) <= instant then
                    low = middle
                  else
                    high = middle - 1
                  end
                end
                return high
              end
            end
          elseif n <= 51 then
            F[51] = function(limit, s, at) -- clearLog
              s[at], s[at + 1], s[at + 2] = 0, 0, 0
              if limit.skip then
                limit.skip = 2 ^ 31
              else
                F[69](limit.entries) -- drop
              end
            end
          else
            F[52] = function(limit, s, at, units, from, isJoined) -- pushEntry
              local instant, key = math.max(from, s[at + 1]), limit.entries
              local newest = s[at] > 0 and (isJoined or s[at + 1] == instant) and call('LINDEX', key, -1)
              if s[at] == 0 then s[at + 2] = instant end
              s[at], s[at + 1] = s[at] + units, instant
              if limit.skip then return end
              if newest then
                local _2, there = unpackNumbers('<dd', newest)
                call('LSET', key, -1, pack('<dd', instant, there + units))
              else
                call('RPUSH', key, pack('<dd', instant, units))
                limit.renewed = true
              end
            end
          end
        elseif n <= 55 then
          if n <= 53 then
            F[53] = function() -- slidingLog
              return { width = 3, arity = 3, create = function(capacity, window, suffix)
                return { kind = 'sl', capacity = capacity, window = window, suffix = suffix }
              end, mark = 1, decode = function(rule, numbersIn)
                return numbersIn(rule, '^sl,(%d+)$')
              end, advance = function(limit, s, at)
                if s[at] == 0 then return end
                local used, window = s[at], limit.window
                if s[at + 1] - now > window then
                  F[51](limit, s, at) -- clearLog
                  return F[52](limit, s, at, used, now) -- pushEntry
                end
                if now - s[at + 2] < window then return end
                if now - s[at + 1] >= window then return F[51](limit, s, at) end -- clearLog
                local dropped, oldest = 0, 0
                F[49](limit, function(instant, units) -- eachOldest
                  if now - instant < window then
                    oldest = instant
                    return true
                  end
                  dropped, used = dropped + 1, used - units
                end)
                if oldest == 0 then return F[51](limit, s, at) end -- clearLog
                if limit.skip then
                  limit.skip = limit.skip + dropped
                else
                  call('LTRIM', limit.entries, dropped, -1)
                end
                s[at], s[at + 2] = used, oldest
              end, wait = function(limit, s, at, cost)
                if cost > limit.capacity then return 2 ^ 1024 end
                local missing = s[at] + cost - limit.capacity
                if cost == 0 or missing <= 0 then return 0 end
                local free = s[at + 2]
                if missing > 1 then
                  F[49](limit, function(instant, units) -- eachOldest
                    free, missing = instant, missing - units
                    return missing <= 0
                  end)
                  if missing > 0 then free = s[at + 1] end
                end
                return free + limit.window - now
              end, take = function(limit, s, at, units)
                F[52](limit, s, at, units, now) -- pushEntry
              end, charge = function(limit, s, at, units)
                local charged = math.min(units, 4000000000000000 - s[at])
                if charged <= 0 then return end
                local isFull = s[at] > limit.capacity and call('LLEN', limit.entries) > limit.capacity
                local step = isFull and limit.soft and limit.window / 100 or 1
                F[52](limit, s, at, charged, math.ceil(now / step) * step, isFull and not limit.soft) -- pushEntry
              end, give = function(limit, s, at, units, takenAt)
                local key, left, index = limit.entries, units, takenAt < s[at + 1] and F[50](limit.entries, takenAt) or -1 -- indexAt
                while left > 0 and s[at] > 0 do
                  local text = call('LINDEX', key, index)
                  if not text then break end
                  local instant, there = unpackNumbers('<dd', text)
                  if takenAt == 2 ^ 1024 or instant == takenAt then
                    local given2 = math.min(left, there)
                    left, s[at] = left - given2, s[at] - given2
                    if given2 < there then
                      call('LSET', key, index, pack('<dd', instant, there - given2))
                    elseif index == -1 then
                      call('RPOP', key)
                    else
                      call('LSET', key, index, 'given')
                      call('LREM', key, -1, 'given')
                    end
                    if takenAt ~= 2 ^ 1024 then break end
                  elseif instant < takenAt then
                    break
                  else
                    index = index - 1
                  end
                end
                local oldest, newest = call('LINDEX', key, 0), call('LINDEX', key, -1)
                s[at + 1] = newest and unpackNumbers('<dd', newest) or 0
                s[at + 2] = oldest and unpackNumbers('<dd', oldest) or 0
              end, consumed = function(_2, s, at)
                return s[at]
              end, unusedFrom = function(limit, s, at)
                return s[at] > 0 and s[at + 1] + limit.window or 0
              end }
            end
          elseif n <= 54 then
            F[54] = function(limit, s) -- entriesOf
              local entries = {}
              for i, entry in ipairs(redis.pcall('LRANGE', limit.entries, 0, -1)) do
                entries[i] = { unpackNumbers('<dd', entry) }
              end
              return entries[1] and entries or { { s[2], s[1] } }
            end
          else
            F[55] = function(limit, s, at, time2, units) -- fillLog
              if units > 0 and now - time2 < limit.window then F[52](limit, s, at, units, time2) end -- pushEntry
            end
          end
        elseif n <= 57 then
          if n <= 56 then
            F[56] = function(limit, s, at) -- consumedOfWindow
              return s[at + 1] + math.min(math.ceil(s[at + 2] * (s[at] + limit.window - now) / limit.window), s[at + 2])
            end
          else
            F[57] = function() -- slidingWindow
              return { width = 3, arity = 2, create = function(capacity, window)
                return { kind = 'sw', capacity = capacity, window = window }
              end, decode = function(rule, numbersIn)
                return numbersIn(rule, '^sw,(%d+)$')
              end, advance = function(limit, s, at)
                local window = limit.window
                local passed = now - s[at]
                if passed >= window then
                  if passed < 2 * window then
                    s[at + 2] = s[at + 1]
                  else
                    s[at + 2] = 0
                  end
                  s[at + 1] = 0
                  s[at] = now - now % window
                elseif -passed > window or passed < 0 and s[at + 1] == 0 and s[at + 2] == 0 then s[at] = now - now % window end
              end, wait = function(limit, s, at, cost)
                local capacity = limit.capacity
                if cost > capacity then return 2 ^ 1024 end
                if cost == 0 then return 0 end
                local window = limit.window
                local finish, before, spare = s[at] + window, s[at + 2], capacity - cost - s[at + 1]
                if spare < 0 then
                  finish, before, spare = finish + window, s[at + 1], capacity - cost
                elseif before <= spare or before * (finish - now) / window <= spare then return 0 end
                local left = math.floor(spare / before * window)
                while before * left / window > spare do
                  left = left - 1
                end
                while before * (left + 1) / window <= spare do
                  left = left + 1
                end
                return finish - left - now
              end, take = F[67], charge = function(limit, s, at, units) -- takeCount
                local maxUnits = 4000000000000000 - F[56](limit, s, at) -- consumedOfWindow
                s[at + 1] = s[at + 1] + math.max(math.min(units, maxUnits), 0)
              end, give = function(limit, s, at, units, takenAt)
                local left = units
                if takenAt >= s[at] then
                  local given2 = math.min(left, s[at + 1])
                  s[at + 1] = s[at + 1] - given2
                  if takenAt == 2 ^ 1024 then
                    left = left - given2
                  else
                    left = 0
                  end
                elseif takenAt < s[at] - limit.window then left = 0 end
                s[at + 2] = math.max(s[at + 2] - left, 0)
              end, consumed = F[56], unusedFrom = function(limit, s, at) -- consumedOfWindow
                if s[at + 1] > 0 then return s[at] + 2 * limit.window end
                return s[at + 2] > 0 and s[at] + limit.window or 0
              end }
            end
          end
        elseif n <= 58 then
          F[58] = function(s) -- newestWindow
            return s[1], s[2]
          end
        else
          F[59] = function(limit, s, at, entries) -- fillWindow
            local start, current, previous = now - now % limit.window, 0, 0
            for _2, entry in ipairs(entries) do
              local time2, units = unpack(entry)
              if time2 >= start then
                current = current + units
              elseif now - time2 < limit.window then previous = previous + units end
            end
            s[at], s[at + 1], s[at + 2] = start, current, previous
          end
        end
      elseif n <= 72 then
        if n <= 65 then
          if n <= 62 then
            if n <= 60 then
              F[60] = function(limit) -- unitsMax
                return math.max(limit.capacity, math.min(math.floor(2 ^ 52 / limit.units), math.floor(3153600000000000 / (limit.period / limit.units))))
              end
            elseif n <= 61 then
              F[61] = function(limit, s, at, units, used) -- overdraw
                F[36](limit, s, at, units) -- takeBucket
                s[at + 1] = s[at + 1] + math.max(used - limit.capacity, 0) * limit.units
              end
            else
              F[62] = function(limit, s) -- levelOf
                local tat, ceilingAndRest, units = s[1], s[2], limit.units
                return math.min(((tat - now) * units + ceilingAndRest % units) / limit.period, math.floor(ceilingAndRest / units))
              end
            end
          elseif n <= 63 then
            F[63] = function(limit, s, at, level) -- setLevel
              local units = math.min(math.ceil(level), limit.capacity)
              F[36](limit, s, at, units) -- takeBucket
              s[at] = s[at] - math.floor(math.max(units - level, 0) * limit.period / limit.units + 0.5)
            end
          elseif n <= 64 then
            F[64] = function(limit, s, at, cost) -- waitForSlot
              local delay = s[at] - now + (s[at + 1] % limit.units > 0 and 1 or 0)
              return math.max(delay - (cost * limit.whole < 100000 and 5000 or 0), 0)
            end
          else
            F[65] = function(_2, s, at, units) -- chargeCount
              s[at + 1] = math.max(s[at + 1], math.min(s[at + 1] + units, 4000000000000000))
            end
          end
        elseif n <= 68 then
          if n <= 66 then
            F[66] = function(_2, s, at, units, takenAt) -- giveCount
              if takenAt >= s[at] then s[at + 1] = math.max(s[at + 1] - units, 0) end
            end
          elseif n <= 67 then
            F[67] = function(_2, s, at, units) -- takeCount
              s[at + 1] = s[at + 1] + units
            end
          else
            F[68] = function(_2, s, at) -- countOf
              return s[at + 1]
            end
          end
        elseif n <= 70 then
          if n <= 69 then
            F[69] = function(key) -- drop
              if call('EXISTS', key) == 1 then call('DEL', key) end
            end
          else
            F[70] = function(limit, kind, s, at, units) -- ownUnits
              if not (limit.soft and limit.isBucket) then return units end
              return math.min(units, math.max(limit.capacity - kind.consumed(limit, s, at), 0))
            end
          end
        elseif n <= 71 then
          F[71] = function(state, units, storesChoice) -- charge
            if storesChoice and state.policy.hasCounts then F[121](state) end -- choose
            local s, kinds, ats = state.s, state.policy.kinds, state.policy.ats
            for i, limit in ipairs(state.limits) do
              kinds[i].advance(limit, s, ats[i])
              kinds[i].charge(limit, s, ats[i], F[70](limit, kinds[i], s, ats[i], units)) -- ownUnits
            end
          end
        else
          F[72] = function(state, units, takenAt, marks, lacking, isUndone) -- giveBack
            local ledger = state.ledger and F[24](state) -- openLedger
            if ledger and takenAt <= ledger.resetAt then return false end
            local limits, s, kinds, ats = state.limits, state.s, state.policy.kinds, state.policy.ats
            for i = 1, #limits do
              local limit, kind, at = limits[i], kinds[i], ats[i]
              local own, mark = lacking and units - lacking[i] or units, marks and marks[i]
              kind.advance(limit, s, at)
              if own > 0 and ledger and limit.isBucket then
                local refunds, full = ledger.refunds and ledger.refunds[i], s[at] > now and s[at] or now
                local last = refunds and F[122](refunds, full) or full -- positionOf
                local size = kind.give(limit, s, at, own, mark and (refunds and F[124](refunds, mark) or mark) or takenAt) -- instantOf
                local isLast = mark == last and limit.whole > 0 and not (refunds and refunds.list[1])
                if size > 0 and not isLast then
                  ledger.refunds = ledger.refunds or F[128](state, '') -- readRefunds
                  F[126](ledger.refunds[i], mark ~= 2 ^ 1024 and mark or last - size, size) -- addRefund
                end
              elseif own > 0 then kind.give(limit, s, at, own, mark or takenAt, isUndone) end
            end
            return true
          end
        end
      elseif n <= 79 then
        if n <= 75 then
          if n <= 73 then
            F[73] = function(state, action, permit) -- onPermit
              local units, ends, limits, kinds, ats = nil, 2 ^ 1024, state.limits, state.policy.kinds, state.policy.ats
              for i = 1, #limits do
                kinds[i].advance(limits[i], state.s, ats[i])
                if kinds[i][action] then
                  local own, its = kinds[i][action](limits[i], state.s, ats[i], permit)
                  if own and its < ends then units, ends = own, its end
                end
              end
              return units, ends
            end
          elseif n <= 74 then
            F[74] = function(wait) -- waitNumber
              return wait == 2 ^ 1024 and -1 or wait
            end
          else
            F[75] = function(levels, position) -- addLevels
              if not policyOf[position].isWatched then return levels end
              local state = F[39](position) -- peekState
              F[10](state, 0) -- peek
              levels = levels or {}
              for i, limit in ipairs(state.limits) do
                local at, kind = state.policy.ats[i], state.policy.kinds[i]
                local since, used = kind.period and state.s[at] or 0, kind.consumed(limit, state.s, at)
                F[40](state, function(instant, held) -- heldOf
                  if instant >= since then used = used - held end
                end)
                levels[#levels + 1] = math.max(used, 0)
              end
              return levels
            end
          end
        elseif n <= 77 then
          if n <= 76 then
            F[76] = function(levels) -- pushLevels
              F[11]('!') -- push
              for _2, level in ipairs(levels) do
                F[11](level) -- push
              end
            end
          else
            F[77] = function(number) -- readOldest
              local value = number and values[number]
              if not value or #value < 24 then return nil end
              local since, headStart, ends = unpackNumbers('<ddd', value)
              if ends > now and ends <= now + 10000000 + 250000 then return string.sub(value, 25), since, headStart, ends end
            end
          end
        elseif n <= 78 then
          F[78] = function(waiter, part) -- yieldFor
            local id, since, headStart, ends = F[77](waiter[2 * part + 2]) -- readOldest
            if not id or id == waiter[1] or since + headStart >= now - waiter[2] then return 0 end
            return math.min(math.max(ends - 250000 - now, 5000), 100000)
          end
        else
          F[79] = function(waiter, part) -- isBehind
            local id, since = F[77](waiter[2 * part + 2]) -- readOldest
            return id and id ~= waiter[1] and since <= now - waiter[2]
          end
        end
      elseif n <= 82 then
        if n <= 80 then
          F[80] = function(waiter, isAllowed) -- recordWaiter
            for at = 4, #waiter, 2 do
              local number, keepUs, own = waiter[at], waiter[at + 1], now - waiter[2]
              local id, since = F[77](number) -- readOldest
              if isAllowed and id == waiter[1] then
                values[number] = false
                call('DEL', KEYS[number])
              elseif not isAllowed and keepUs > 0 and (not id or id == waiter[1] or own < since) then
                values[number] = pack('<ddd', own, waiter[3], now + keepUs + 250000) .. waiter[1]
                call('SET', KEYS[number], values[number], 'PX', string.format('%d', (keepUs + 250000) / 1000 + 1000))
              end
            end
          end
        elseif n <= 81 then
          F[81] = function(state) -- readUnusual
            local policy, value, position = state.policy, state.value, F[115](state) -- readMetadata
            if not position then return nil end
            local offset = position + #policy.rules + 1
            local after = offset + 8 * policy.width
            if #value < after - 1 or string.sub(value, position, offset - 1) ~= policy.rules .. '|' then
              state.s, after = F[104](state, position) -- carryOver
            else
              state.s = F[6](policy.width, value, offset) -- readNumbers
            end
            if state.s and after <= #value then F[23](state, after) end -- loadLedger
            return state.s
          end
        else
          F[82] = function(state, delay, isBehindWaiter) -- denyPart
            if not delay then return F[12](state, 0, 0) end -- append
            local flags = isBehindWaiter and delay.wait > 0 and 16 or 0
            return F[12](state, flags, delay.wait, delay.waits, nil, nil, delay.blockedUs) -- append
          end
        end
      elseif n <= 84 then
        if n <= 83 then
          F[83] = function(first, last, delays) -- joinUnits
            local waits, blocks, isCertain = {}, {}, {}
            local nameAt = function(i)
              return string.match(F[4](list[i]).key, '({[^}]*})[^}]*$') -- stateOf
            end
            for i = first, last, 3 do
              local name = nameAt(i)
              delays[i] = delays[i] or { wait = 0 }
              waits[name] = math.max(waits[name] or 0, delays[i].wait)
              blocks[name] = math.max(blocks[name] or 0, F[119](F[4](list[i]))) -- blockedFor, stateOf
            end
            for i = first, last, 3 do
              local state, name = F[4](list[i]), nameAt(i) -- stateOf
              local mayBlock = state.policy.blockUs > 0 and blocks[name] == 0 and waits[name] < 2 ^ 1024 and delays[i].waits
              if mayBlock and F[89](state, list[i + 1], delays[i].waits) then isCertain[name] = true end -- recordDenial
            end
            for i = first, last, 3 do
              local state, delay, isShadow = F[4](list[i]), delays[i], list[i + 2] -- stateOf
              local wait, blockedUs, blockUs = waits[nameAt(i)], blocks[nameAt(i)], state.policy.blockUs
              if wait > 0 and (isShadow or blockUs > 0) then
                if blockUs > 0 and isCertain[nameAt(i)] then
                  F[120](state, blockUs) -- block
                  blockedUs = blockUs
                end
                delay.wait, delay.blockedUs = math.max(isShadow and wait or delay.wait, blockedUs), blockedUs
              end
            end
          end
        else
          F[84] = function(status, instant, units, ends) -- pushLongStatus
            F[11](status) -- push
            F[11](instant) -- push
            F[11](units or 0) -- push
            F[11](units and ends - now or 0) -- push
          end
        end
      elseif n <= 85 then
        F[85] = function(number, first, last, permit, asked, hash) -- repeatAnswer
          local status, recordEnds, _2, at, from, to, ownAsked, ownHash = F[34](number) -- readRecord
          if not status then return false end
          if ownAsked ~= asked then
            F[11](2) -- push
            return true
          end
          local isOver, position, units, ends = status == 'U', from, nil, 2 ^ 1024
          for i = first, last, 3 do
            if position >= to then break end
            local after, _3, _4, _5, flags = F[31](number, position) -- readPart
            position = after
            if permit ~= '' and flags % 8 >= 4 and policyOf[list[i]].hasPermits then
              local own, its = F[73](F[4](list[i]), 'find', permit) -- onPermit, stateOf
              if not own then
                isOver = true
              elseif its < ends then units, ends = own, its end
            end
          end
          local isAllowed = not isOver and status ~= 'D'
          if isOver or ownHash ~= hash then
            F[84](isAllowed and 4 or 3, isAllowed and at or recordEnds, isAllowed and units, ends) -- pushLongStatus
            F[38](nil, first, last, string.sub(asked, 1, 1) ~= '-') -- answerStanding
            return true
          end
          F[84](isAllowed and 7 or 6, at, units, ends) -- pushLongStatus
          while from < to do
            local after, _3, _4, _5, _6, numbers = F[31](number, from) -- readPart
            for offset = numbers, after - 8, 8 do
              F[11]((unpackNumbers('<d', values[number], offset))) -- push
            end
            from = after
          end
          return true
        end
      else
        F[86] = function(first, last, permit) -- answerHeld
          local units, ends = nil, 2 ^ 1024
          for i = first, last, 3 do
            local own, its = nil, nil
            if policyOf[list[i]].hasPermits then own, its = F[73](F[4](list[i]), 'find', permit) end -- onPermit, stateOf
            if own and its < ends then units, ends = own, its end
          end
          if not units then return false end
          F[84](5, now, units, ends) -- pushLongStatus
          F[38](nil, first, last) -- answerStanding
          return true
        end
      end
    elseif n <= 113 then
      if n <= 99 then
        if n <= 92 then
          if n <= 89 then
            if n <= 87 then
              F[87] = function(state, name, window, minTotal, amount) -- addToTally
                local ledger, paddedName = F[24](state), string.sub(name .. '        ', 1, #'        ') -- openLedger
                local start, kept, total = now - now % window, '', minTotal
                for position = 1, #ledger.entries, 40 do
                  local at, earlier, _2, ends, entryName = unpackNumbers('<ddddc8', ledger.entries, position)
                  if entryName == paddedName then
                    if at == start and ends == start + window then total = math.max(total, earlier) end
                  elseif entryName == '        ' or ends > now then kept = kept .. string.sub(ledger.entries, position, position + 40 - 1) end
                end
                ledger.entries = kept .. pack('<ddddc8', start, total + amount, 0, start + window, paddedName)
                ledger.ends = math.max(ledger.ends, start + window)
                return total + amount
              end
            elseif n <= 88 then
              F[88] = function(state, i, cost) -- recordAtLimit
                local limit, kind, s, at = state.limits[i], state.policy.kinds[i], state.s, state.policy.ats[i]
                if limit.kind == 'cc' or limit.kind == 'tb' and not limit.isBucket then return true end
                local held = 0
                F[40](state, function(instant, units) -- heldOf
                  if not kind.period or instant >= s[at] then held = held + units end
                end)
                if held > 0 and kind.consumed(limit, s, at) - held + cost <= limit.capacity then return F[87](state, 'held' .. i - 1, 1000000, 0, 1) > limit.capacity end -- addToTally
                if limit.kind ~= 'sw' then return true end
                local spent = math.max(s[at + 1] - held, 0)
                if spent + cost > limit.capacity then return true end
                return F[87](state, 'sent' .. i - 1, limit.window, spent, cost) > limit.capacity -- addToTally
              end
            else
              F[89] = function(state, cost, waits) -- recordDenial
                local isCertain = false
                for i, limit in ipairs(state.limits) do
                  if waits[i] and not limit.soft and F[88](state, i, cost) then isCertain = true end -- recordAtLimit
                end
                return isCertain
              end
            end
          elseif n <= 90 then
            F[90] = function(count) -- endOf
              local limit = count.limit
              return limit.kind and math.max(F[3](limit.kind).unusedFrom(limit, count.s, 1), now) or now -- kindOf
            end
          elseif n <= 91 then
            F[91] = function(count) -- usedOf
              local limit, s = count.limit, { unpack(count.s) }
              if limit.kind == 'sl' then
                local units, newestAt = unpack(s)
                return now - newestAt < limit.window and units or 0
              end
              if limit.kind == 'cc' or not limit.kind then return 0 end
              if limit.kind == 'cw' then
                local _2, units, ends, _3, earlier, earlierEnds = unpack(s)
                return (now < ends and units - earlier or 0) + (now < earlierEnds and earlier or 0)
              end
              F[3](limit.kind).advance(limit, s, 1) -- kindOf
              return F[3](limit.kind).consumed(limit, s, 1) -- kindOf
            end
          else
            F[92] = function(merged) -- mergedUnits
              local units, from, ends = unpack(merged)
              if now >= ends then return 0 end
              return now <= from and units or math.ceil(units * ((ends - now) / (ends - from)))
            end
          end
        elseif n <= 95 then
          if n <= 93 then
            F[93] = function(limit) -- familyOf
              if limit.kind == 'tb' then return 'bucket' end
              if limit.kind == 'sw' or limit.kind == 'sl' then return limit.window end
              return limit.kind == 'cw' and F[3]('cw').impliedId(limit.rule) or limit.rule -- kindOf
            end
          elseif n <= 94 then
            F[94] = function(a, b) -- hasSamePace
              return F[93](a) == F[93](b) and a.period == b.period and a.units == b.units -- familyOf, familyOf
            end
          else
            F[95] = function(limit) -- unitOf
              return limit.kind == 'cc' and 'permits' or ''
            end
          end
        elseif n <= 97 then
          if n <= 96 then
            F[96] = function(limit) -- hasName
              return not string.find(limit.id, '/', 1, true)
            end
          else
            F[97] = function(old, limit, uses) -- isSameLimit
              if old.id == limit.id then return true end
              if uses.ids[old.id] > 1 or uses.ids[limit.id] > 1 then return false end
              if F[95](old) ~= F[95](limit) or old.isOwnRule or limit.isOwnRule then return false end -- unitOf, unitOf
              if F[96](old) and F[96](limit) then return false end -- hasName, hasName
              if (F[96](old) or F[96](limit)) and F[94](old, limit) then return true end -- hasName, hasName, hasSamePace
              return uses.units[F[95](limit)] == 2 -- unitOf
            end
          end
        elseif n <= 98 then
          F[98] = function(active, limits) -- keptCounts
            local kept, uses = {}, { ids = {}, units = {} }
            local addUse = function(limit)
              uses.ids[limit.id] = (uses.ids[limit.id] or 0) + 1
              uses.units[F[95](limit)] = (uses.units[F[95](limit)] or 0) + 1 -- unitOf, unitOf
            end
            for _2, count in ipairs(active) do
              addUse(count.limit)
            end
            for _2, limit in ipairs(limits) do
              addUse(limit)
            end
            for i, limit in ipairs(limits) do
              for _2, count in ipairs(active) do
                if F[97](count.limit, limit, uses) then -- isSameLimit
                  if F[93](count.limit) == F[93](limit) then kept[i] = count end -- familyOf, familyOf
                  break
                end
              end
            end
            return kept
          end
        else
          F[99] = function(limit, from) -- copyEntries
            if from == limit.entries then return end
            if limit.skip then
              limit.entries, limit.skip = from or limit.entries, from and 0 or 2 ^ 31
              return
            end
            local list2 = not from and {} or limit.kind == 'sl' and call('LRANGE', from, 0, -1) or call('ZRANGE', from, 0, -1, 'WITHSCORES')
            F[69](limit.entries) -- drop
            limit.renewed = true
            if limit.kind == 'sl' then
              for n2 = 1, #list2, 1000 do
                call('RPUSH', limit.entries, unpack(list2, n2, math.min(n2 + 999, #list2)))
              end
            else
              for n2 = 1, #list2, 2 do
                call('ZADD', limit.entries, list2[n2 + 1], list2[n2])
              end
            end
          end
        end
      elseif n <= 106 then
        if n <= 102 then
          if n <= 100 then
            F[100] = function(count, limit, s, at) -- continueCount
              local old = count.limit
              if old.rule == limit.rule or limit.kind == 'cw' then
                for n2 = 1, #count.s do
                  s[at + n2 - 1] = count.s[n2]
                end
              end
              if old.rule == limit.rule then return end
              if limit.kind == 'tb' then
                F[63](limit, s, at, F[62](old, count.s)) -- setLevel, levelOf
              elseif limit.kind == 'sw' then
                F[59](limit, s, at, F[54](old, count.s)) -- fillWindow, entriesOf
              elseif limit.kind == 'sl' then
                F[55](limit, s, at, F[58](count.s)) -- fillLog, newestWindow
              elseif limit.kind == 'cw' then
                F[3]('cw').advance(limit, s, at) -- kindOf
                F[3]('cw').move(limit, s, at) -- kindOf
              end
            end
          elseif n <= 101 then
            F[101] = function(count, limit) -- overflows
              return limit.kind == 'tb' and count.limit.rule ~= limit.rule and F[91](count) > limit.capacity -- usedOf
            end
          else
            F[102] = function(counts, previous, limit) -- chooseCount
              if previous and previous.id == limit.countId then
                previous.isReplaced = true
                return previous
              end
              local candidates, fullest = {}, nil
              for _2, count in ipairs(counts) do
                local isOwn = count == previous or count.limit.id == limit.id and F[93](count.limit) == F[93](limit) -- familyOf, familyOf
                if isOwn and F[90](count) > now then -- endOf
                  candidates[#candidates + 1] = count
                  if not fullest or F[91](count) > F[91](fullest) then fullest = count end -- usedOf, usedOf
                end
              end
              for _2, count in ipairs(candidates) do
                count.isReplaced = count.limit.id == limit.id and not (count == fullest and F[101](count, limit)) -- overflows
              end
              return fullest
            end
          end
        elseif n <= 104 then
          if n <= 103 then
            F[103] = function(metadata, inactive, merged) -- setInactive
              local rankOf = function(count)
                return count.limit.kind == 'cc' and 2 ^ 53 or F[90](count) -- endOf
              end
              while #inactive > 16 do
                local first = 1
                for i = 2, #inactive do
                  if rankOf(inactive[i]) < rankOf(inactive[first]) then first = i end
                end
                local count = table.remove(inactive, first)
                local from = count.limit.kind == 'tb' and now or F[90](count) -- endOf
                merged = { math.max(F[92](merged), F[91](count)), math.max(merged[2], from), math.max(merged[3], F[90](count)) } -- mergedUnits, usedOf, endOf
              end
              metadata.inactive, metadata.merged, metadata.inactiveUntil = inactive, merged, merged[3]
              for _2, count in ipairs(inactive) do
                metadata.inactiveUntil = math.max(metadata.inactiveUntil, F[90](count)) -- endOf
              end
            end
          else
            F[104] = function(state, position) -- carryOver
              local counts, after = F[116](state.value, position, state.key) -- readCounts
              if not counts or #counts == 0 then return nil end
              F[140](state.policy) -- nameLimits
              local s, kept = {}, F[98](counts, state.limits) -- keptCounts
              local inactive, merged = F[117](state) -- loadInactive
              for _2, count in ipairs(inactive) do
                counts[#counts + 1] = count
              end
              for i, limit in ipairs(state.limits) do
                local kind, at, count = state.policy.kinds[i], #s + 1, F[102](counts, kept[i], limit) -- chooseCount
                for n2 = 1, kind.width do
                  s[at + n2 - 1] = 0
                end
                if limit.entries then F[99](limit, count and count.limit.entries) end -- copyEntries
                if count then
                  F[100](count, limit, s, at) -- continueCount
                elseif F[92](merged) > 0 and limit.kind ~= 'cc' then -- mergedUnits
                  kind.advance(limit, s, at)
                  kind.take(limit, s, at, math.min(F[92](merged), limit.capacity)) -- mergedUnits
                end
              end
              inactive = {}
              for _2, count in ipairs(counts) do
                if not count.isReplaced and F[90](count) > now then inactive[#inactive + 1] = count end -- endOf
              end
              F[103](state.metadata, inactive, merged) -- setInactive
              return s, after
            end
          end
        elseif n <= 105 then
          F[105] = function(rules) -- parseLayout
            local counts = F[116](rules .. '|' .. string.rep('\000', 512), 1, '') -- readCounts
            local layout = { counts = counts, limits = {}, marks = {}, width = 0 }
            for i, count in ipairs(counts or {}) do
              local limit = count.limit
              layout.limits[i] = limit
              layout.marks[i] = layout.width + 1 + (limit.kind and F[3](limit.kind).mark or 0) -- kindOf
              layout.width = layout.width + limit.width
            end
            return counts and layout
          end
        else
          F[106] = function(old, mark, limit) -- carryMark
            if not F[94](old, limit) then return 2 ^ 1024 end -- hasSamePace
            return limit.kind == 'cw' and old.rule ~= limit.rule and -mark or mark
          end
        end
      elseif n <= 109 then
        if n <= 107 then
          F[107] = function(layout, policy, cost, marks, lacking) -- carryReceipt
            F[140](policy) -- nameLimits
            local limits = policy.limits
            local kept, newMarks, newLacking = F[98](layout.counts, limits), {}, {} -- keptCounts
            for i, limit in ipairs(limits) do
              local from = kept[i]
              newMarks[i] = from and F[106](from.limit, marks[from.index], limit) or 0 -- carryMark
              newLacking[i] = not from and cost or lacking and lacking[from.index] or 0
            end
            return newMarks, newLacking
          end
        elseif n <= 108 then
          F[108] = function(state, held, withChoice) -- pushReplyPrefix
            local chosen = withChoice and state.policy.choice == '' and state.metadata.choice or ''
            if chosen == '' and held == 0 and F[119](state) == 0 then return end -- blockedFor
            F[11](string.format('!%.0f %.0f ', F[119](state), held) .. chosen) -- push, blockedFor
          end
        else
          F[109] = function(position, costs) -- checkAny
            for _2, cost in ipairs(type(costs) == 'table' and costs or { costs == true and 1 or costs }) do
              local state = (cost > 0 and F[4] or F[39])(position) -- stateOf, peekState
              local s, ats, levels = state.s, state.policy.ats, state.policy.isWatched and F[75](nil, position) -- addLevels
              local isTaken = F[10](state, cost) == 0 and cost >= 0 -- peek
              F[108](state, not isTaken and state.ledger and F[40](state) or 0) -- pushReplyPrefix, heldOf
              if isTaken then F[18](state, cost) end -- takeFrom
              for i, limit in ipairs(state.limits) do
                F[11](2 * (s[ats[i]] - now) + (isTaken and i == 1 and 1 or 0)) -- push
                for at = ats[i] + 1, limit.part ~= 0 and ats[i] + state.policy.kinds[i].width - 1 or 0 do
                  F[11](s[at]) -- push
                end
              end
              if levels then F[76](F[75](levels, position)) end -- pushLevels, addLevels
            end
          end
        end
      elseif n <= 111 then
        if n <= 110 then
          F[110] = function(i, _2, takenAt, marks, lacking, undone, deniedUs, hold, number, ttlUs, asked, hash) -- give
            local status, ends = F[34](undone) -- readRecord
            if status then F[32](undone, 'U', math.min(ends, now + deniedUs)) end -- changeRecord
            if number and F[85](number, i, i, '', asked, hash) then return end -- repeatAnswer
            local state, from = F[4](list[i]), filled + 2 -- stateOf
            local done = F[72](state, list[i + 1], takenAt < 0 and 2 ^ 1024 or takenAt, marks, lacking, undone) -- giveBack
            if done and hold then F[25](state, hold[1], takenAt + hold[2], hold[2], -list[i + 1]) end -- changeHold
            F[38](done and 1 or 0, i, i) -- answerStanding
            local parts = number and F[19](state.key, state.policy.rules, 0, from) -- partText
            if number then F[20](number, done and 'A' or 'D', ttlUs, asked, hash, parts) end -- writeRecord
          end
        else
          F[111] = function(i, _2, us) -- blockKey
            F[120](F[4](list[i]), us) -- block, stateOf
            F[38](1, i, i) -- answerStanding
          end
        end
      elseif n <= 112 then
        F[112] = function(i) -- peekKey
          F[38](0, i, i, true) -- answerStanding
        end
      else
        F[113] = function(i) -- readUsage
          F[108](F[39](list[i]), 0, true) -- pushReplyPrefix, peekState
          F[38](1, i, i) -- answerStanding
          F[11](0) -- push
          local count = filled
          F[40](F[39](list[i]), function(at, held) -- heldOf, peekState
            F[11](at) -- push
            F[11](held) -- push
          end)
          reply[count] = (filled - count) / 2
          local _2, waits = F[10](F[39](list[i]), 1) -- peek, peekState
          for n2 = 1, #policyOf[list[i]].limits do
            F[11](waits and waits[n2] ~= 2 ^ 1024 and waits[n2] or 0) -- push
          end
        end
      end
    elseif n <= 127 then
      if n <= 120 then
        if n <= 116 then
          if n <= 114 then
            F[114] = function(state) -- ownMetadata
              if state.metadata.isShared then state.metadata = { choice = state.metadata.choice, blockedUntil = 0, blockUs = 0, inactiveUntil = 0, text = '' } end
              return state.metadata
            end
          elseif n <= 115 then
            F[115] = function(state) -- readMetadata
              local value, position = state.value, 1
              if string.sub(value, 1, 1) == '!' then
                local head = #value > 33 and F[6](4, value, 2) -- readNumbers
                if not head or head[4] % 1 ~= 0 or head[4] > #value then return nil end
                local metadata = F[114](state) -- ownMetadata
                position = 34 + head[4]
                if head[1] > now then metadata.blockedUntil, metadata.blockUs = math.min(head[1], now + head[2]), head[2] end
                if head[3] > now then metadata.inactiveUntil, metadata.text = head[3], string.sub(value, 34, position - 1) end
              end
              local choice, after = string.match(value, '^([^@|]+)@()', position)
              if choice then F[114](state).choice = choice end -- ownMetadata
              return after or position
            end
          else
            F[116] = function(text, position, key) -- readCounts
              local ids, at = string.match(text, '^([%w,;/_+.=~-]*)|()', position)
              if not ids then return nil end
              local counts = {}
              for id in string.gmatch(ids, '[^;]+') do
                local limit, i = F[139](id), #counts + 1 -- parseLimit
                local s = limit and i <= 64 and #text >= at - 1 + 8 * limit.width and F[6](limit.width, text, at) -- readNumbers
                if not s then return nil end
                at = at + 8 * limit.width
                counts[i] = { id = limit.countId, index = i, limit = limit, s = s }
                if limit.kind == 'sl' or limit.kind == 'cc' then limit.entries = key .. ':' .. counts[i].id end
              end
              return counts, at
            end
          end
        elseif n <= 118 then
          if n <= 117 then
            F[117] = function(state) -- loadInactive
              local metadata = F[114](state) -- ownMetadata
              if not metadata.inactive then
                metadata.merged = #metadata.text > 24 and F[6](3, metadata.text, 1) or { 0, 0, 0 } -- readNumbers
                metadata.inactive = F[116](metadata.text, 25, state.key) or {} -- readCounts
              end
              return metadata.inactive, metadata.merged
            end
          else
            F[118] = function(state) -- buildHead
              local metadata, policy = state.metadata, state.policy
              local ends = metadata.blockedUntil > metadata.inactiveUntil and metadata.blockedUntil or metadata.inactiveUntil
              if ends == 0 and metadata.choice == policy.choice then return policy.header, 0 end
              local head, text = (metadata.choice == '' and '' or metadata.choice .. '@') .. policy.rules .. '|', metadata.text
              if metadata.inactive and metadata.inactiveUntil > 0 then
                local ids, numbers = {}, ''
                for i, count in ipairs(metadata.inactive) do
                  ids[i], numbers = count.limit.text, numbers .. pack('<' .. string.rep('d', #count.s), unpack(count.s))
                end
                text = pack('<ddd', unpack(metadata.merged)) .. table.concat(ids, ';') .. '|' .. numbers
              end
              if ends > 0 then head = '!' .. pack('<dddd', metadata.blockedUntil, metadata.blockUs, metadata.inactiveUntil, #text) .. text .. head end
              return head, ends
            end
          end
        elseif n <= 119 then
          F[119] = function(state) -- blockedFor
            local left = state.metadata.blockedUntil - now
            return left > 0 and left or 0
          end
        else
          F[120] = function(state, us) -- block
            local metadata = F[114](state) -- ownMetadata
            if not us then
              metadata.blockedUntil, metadata.blockUs = 0, 0
            elseif now + us > metadata.blockedUntil then metadata.blockedUntil, metadata.blockUs = now + us, us end
          end
        end
      elseif n <= 123 then
        if n <= 121 then
          F[121] = function(state) -- choose
            if state.metadata.isShared then
              state.metadata = state.policy.metadata
            else
              state.metadata.choice = state.policy.choice
            end
          end
        elseif n <= 122 then
          F[122] = function(refunds, instant) -- positionOf
            local total = refunds.passed
            for i = 2, #refunds.list, 2 do
              total = total + refunds.list[i]
            end
            return instant + total
          end
        else
          F[123] = function(refunds, instant) -- positionTaken
            local position, last = F[122](refunds, instant), refunds.list[#refunds.list - 1] -- positionOf
            if last and last > position then refunds.passed, refunds.list = F[122](refunds, 0), {} end -- positionOf
            return position
          end
        end
      elseif n <= 125 then
        if n <= 124 then
          F[124] = function(refunds, position) -- instantOf
            local instant, list2 = position - refunds.passed, refunds.list
            for i = 1, #list2, 2 do
              if list2[i] > position then break end
              instant = instant - list2[i + 1]
            end
            return instant
          end
        else
          F[125] = function(list2, index) -- removeRefund
            table.remove(list2, index)
            return table.remove(list2, index)
          end
        end
      elseif n <= 126 then
        F[126] = function(refunds, position, size) -- addRefund
          local list2, index = refunds.list, 1
          while list2[index] and list2[index] <= position do
            index = index + 2
          end
          table.insert(list2, index, position)
          table.insert(list2, index + 1, size)
          while list2[1] and list2[1] - refunds.passed - list2[2] <= now do
            refunds.passed = refunds.passed + F[125](list2, 1) -- removeRefund
          end
          if #list2 <= 128 then return end
          local nearest = 3
          for i = 5, #list2, 2 do
            if list2[i] - list2[i - 2] < list2[nearest] - list2[nearest - 2] then nearest = i end
          end
          list2[nearest - 1] = list2[nearest - 1] + F[125](list2, nearest) -- removeRefund
        end
      else
        F[127] = function(policy) -- idOf
          policy.id = policy.id or string.sub(redis.sha1hex(policy.rules), 1, 8)
          return policy.id
        end
      end
    elseif n <= 134 then
      if n <= 130 then
        if n <= 128 then
          F[128] = function(state, value) -- readRefunds
            local width = (#value - 8) / 8
            local numbers, all, n2, maxPassed = width > 0 and F[6](width, value, 9) or {}, {}, 1, 0 -- readNumbers
            while numbers[n2 + 1] and numbers[n2 + 1] % 1 == 0 and n2 + 1 + 2 * numbers[n2 + 1] <= width do
              local last = n2 + 1 + 2 * numbers[n2 + 1]
              local refunds = { passed = numbers[n2], list = { unpack(numbers, n2 + 2, last) } }
              all[#all + 1], n2, maxPassed = refunds, last + 1, math.max(maxPassed, F[122](refunds, 0)) -- positionOf
            end
            if #all == #state.limits and string.sub(value, 1, 8) == F[127](state.policy) then return all end -- idOf
            all = {}
            for i = 1, #state.limits do
              all[i] = { passed = maxPassed, list = {} }
            end
            return all
          end
        elseif n <= 129 then
          F[129] = function(all, policy) -- refundsText
            local text, isAny = '', false
            for i = 1, #all do
              local passed, list2 = all[i].passed, all[i].list
              isAny = isAny or passed > 0 or #list2 > 0
              text = text .. pack('<dd' .. string.rep('d', #list2), passed, #list2 / 2, unpack(list2))
            end
            return isAny and F[127](policy) .. text or '' -- idOf
          end
        else
          F[130] = function(state, action, permit) -- onAnyPermit
            local isHeld = state.policy.hasPermits and F[73](state, action, permit) ~= nil -- onPermit
            for _2, count in ipairs(state.metadata.inactiveUntil > now and F[117](state) or {}) do -- loadInactive
              local isDone, units = pcall(function()
                if count.limit.kind ~= 'cc' then return nil end
                if action ~= 'find' then F[3]('cc').advance(count.limit, count.s, 1) end -- kindOf
                return F[3]('cc')[action](count.limit, count.s, 1, permit) -- kindOf
              end)
              if isDone and units then isHeld = true end
            end
            return isHeld
          end
        end
      elseif n <= 132 then
        if n <= 131 then
          F[131] = function(state) -- isCurrent
            if state.metadata ~= state.policy.metadata then return false end
            local limits, s, ats = state.policy.limits, state.s, state.policy.ats
            for i = 1, #limits do
              local limit, at = limits[i], ats[i]
              if limit.suffix and (limit.kind ~= 'cc' or now >= s[at + 1] or s[at + 2] > now + s[at + 3]) then return false end
            end
            return true
          end
        else
          F[132] = function(first, last, permit, hasOnlyPermits) -- extend
            local held, isFound, isLost, isWhole = {}, false, false, hasOnlyPermits
            for i = first, last, 3 do
              held[i] = F[130](F[39](list[i]), 'find', permit) and F[73](F[4](list[i]), 'extend', permit) or nil -- onAnyPermit, peekState, onPermit, stateOf
              if not held[i] and list[i + 1] > 0 then isWhole = false end
            end
            local extendPart = function(i, _2, _3, ttlUs, _4, _5, flags)
              if policyOf[list[i]].hasBucket then F[21](F[4](list[i]), ttlUs) end -- keepRefunds, stateOf
              if flags % 8 >= 4 and policyOf[list[i]].hasPermits and not held[i] then isLost = true end
            end
            for i = first, last, 3 do
              local status, ttlUs = F[28](list[i + 2], first, last, extendPart, true) -- eachReserved
              if status then isFound = true end
              if status == 'S' then
                isLost = true
              elseif status then F[32](list[i + 2], 'A', now + ttlUs) end -- changeRecord
            end
            local done = not isLost and (isFound or isWhole and next(held))
            F[38](done and 1 or 0, first, last) -- answerStanding
          end
        end
      elseif n <= 133 then
        F[133] = function(limit, s, at, previous) -- clearLimit
          local kind = F[3](limit.kind) -- kindOf
          if limit.keepsPrevious and not previous then
            kind.clear(s, at)
            local ends = kind.unusedFrom(limit, s, at)
            if ends > now then return ends end
          end
          for n2 = at, at + kind.width - 1 do
            s[n2] = 0
          end
          return nil
        end
      else
        F[134] = function(old, state) -- keepPrevious
          local inactive, hasTotal = F[117](state), false -- loadInactive
          for _2, count in ipairs((F[117](old))) do -- loadInactive
            local ends = count.limit.keepsPrevious and F[133](count.limit, count.s, 1) -- clearLimit
            if ends then
              inactive[#inactive + 1] = count
              state.metadata.inactiveUntil = math.max(state.metadata.inactiveUntil, ends)
            end
          end
          for n2, limit in ipairs(old.limits) do
            if F[133](limit, old.s, old.policy.ats[n2]) then hasTotal = true end -- clearLimit
          end
          if hasTotal or inactive[1] then state.s, state.metadata.choice = old.s, old.metadata.choice end
        end
      end
    elseif n <= 137 then
      if n <= 135 then
        F[135] = function(i, _2, only, previous) -- reset
          local old = F[4](list[i]) -- stateOf
          if only then
            F[133](old.limits[only], old.s, old.policy.ats[only], previous) -- clearLimit
            if old.limits[only].entries then F[69](old.limits[only].entries) end -- drop
            return F[38](1, i, i) -- answerStanding
          end
          local ledger = F[24](old) -- openLedger
          ledger.resetAt, ledger.entries, ledger.ends = now, '', math.max(ledger.ends, now + 86400000000)
          values[list[i]], states[list[i]] = false, nil
          F[4](list[i]).ledger = ledger -- stateOf
          if not previous then F[134](old, F[4](list[i])) end -- keepPrevious, stateOf
          call('DEL', KEYS[list[i]])
          F[38](1, i, i) -- answerStanding
        end
      elseif n <= 136 then
        F[136] = function(rule, pattern) -- numbersIn
          local numbers = { string.match(rule, pattern) }
          for i = 1, #numbers do
            numbers[i] = tonumber(numbers[i])
            if numbers[i] == 0 or numbers[i] >= 2 ^ 53 then return nil end
          end
          return numbers[1] and numbers
        end
      else
        F[137] = function(limit) -- impliedId
          if limit.kind == 'cw' then return F[3]('cw').impliedId(limit.rule) end -- kindOf
          if limit.kind == 'tb' then return '/1s' end
          if limit.kind == 'cc' then return '/concurrency' end
          for unit, us in string.gmatch(limit.window and 'd=864e8 h=36e8 m=6e7 s=1e6 ms=1e3' or '', '(%l+)=(%w+)') do
            if limit.window % us == 0 then return '/' .. limit.window / us .. unit end
          end
          return '/' .. limit.rule
        end
      end
    elseif n <= 139 then
      if n <= 138 then
        F[138] = function(limit, text) -- named
          limit.text, limit.isOwnRule, limit.countId = text, string.sub(text, 1, 1) == '~', string.match(text, '^~?(.*)')
          limit.rule = string.match(limit.countId, '[^=]*$')
          limit.id = string.match(limit.countId, '^(.*)=') or F[137](limit) -- impliedId
          return limit
        end
      else
        F[139] = function(text) -- parseLimit
          local rule = string.match(text, '[^=~]*$')
          local kind = F[3](find(rule, '^6c') and 'cw' or string.sub(rule, 1, 2)) -- kindOf
          local arguments = kind and kind.decode(rule, F[136]) -- numbersIn
          local limit = arguments and kind.create(0, unpack(arguments)) or nil
          if limit then
            limit.width = kind.width
          elseif find(rule, '^%d%d?%l') then limit, reply.hasSkipped = { width = tonumber(string.match(rule, '^%d+')) }, true end
          return limit and F[138](limit, text) -- named
        end
      end
    elseif n <= 140 then
      F[140] = function(policy) -- nameLimits
        local nextText = not policy.limits[1].rule and string.gmatch(policy.rules, '[^;]+')
        for i = 1, nextText and #policy.limits or 0 do
          F[138](policy.limits[i], nextText()) -- named
        end
      end
    else
      F[141] = function(first, last) -- takeOrCharge
        local start = filled
        local longest, delays = F[13](first, last) -- take
        for i = first, delays and last or 0, 3 do
          local isLeft = longest > 0 or delays[i] and delays[i].wait > 0
          if isLeft and list[i + 1] > 0 then F[71](F[4](list[i]), list[i + 1], true) end -- charge, stateOf
        end
        if longest == 0 then return end
        for n2 = start + 1, filled do
          reply[n2] = nil
        end
        filled = start
        F[38](0, first, last, true) -- answerStanding
      end
    end
    return F[n]
  end })
  local runCommands = F[1] -- runCommands
  runCommands()
elseif mayPack and filled < 7000 then return pack(string.rep('<d', filled), unpack(reply, 1, filled)) end
return reply

-- Written by `npm run generate`. Do not edit. This note stands last so that each line keeps its number.
-- If an error of Redis names the script d8eb6ab8ca83859eb119799cc811c0f05f5d8e2d and "user_script:12", see line 12.
