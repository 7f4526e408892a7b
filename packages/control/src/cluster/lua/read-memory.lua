-- Returns the memory statistics. This needs a script, because twemproxy closes the connection on INFO.

return redis.call('INFO', 'memory')
