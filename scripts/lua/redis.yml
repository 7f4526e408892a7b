# The globals of a script in Redis, and a name that the linker replaces.
base: lua51
globals:
  ARGV: { any: true }
  KEYS: { any: true }
  cjson: { any: true }
  redis: { any: true }
  struct: { any: true }
  plainLimit: { args: [{ type: table }, { type: number }, { type: table }] }
