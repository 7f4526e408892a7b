-- Removes the nodes with these names from each of the sets.

for _, key in ipairs(KEYS) do
  redis.call('ZREM', key, unpack(ARGV))
end
return 1
