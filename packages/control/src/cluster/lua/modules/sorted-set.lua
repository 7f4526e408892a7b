-- Protects scripts from a foreign value at the key of a sorted set, which would make all their calls fail.

local SortedSet = {}

-- Returns the size of the set, after deleting a value of another type. For any other error, returns nil and the error.
function SortedSet.repair(key)
  local reply = redis.pcall('ZCARD', key)
  if type(reply) ~= 'table' then
    return reply, nil
  end
  if not string.find(reply.err, 'WRONGTYPE') then
    return nil, reply
  end

  redis.call('DEL', key)
  return 0, nil
end

return SortedSet
