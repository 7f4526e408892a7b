# The globals of a script in Redis, and the names that the linker replaces.
base: lua51
globals:
  ARGV: { any: true }
  KEYS: { any: true }
  cjson: { any: true }
  redis: { any: true }
  struct: { any: true }
  link: { args: [{ type: string }] }
  linkOthers: { args: [] }
  plainLimit: { args: [{ type: table }, { type: number }, { type: table }] }
