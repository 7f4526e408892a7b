// Simulates faults of a node's machine: a wall clock that jumps, and a DNS that fails. Each name that ends in ".test"
// resolves to 127.0.0.1 while the DNS works.

import dns from "node:dns";

/** Replaces Date.now() and dns.lookup() for the rest of the process. Both follow the fields of the returned object. */
export function takeOverMachine() {
  const machine = { clockOffsetMs: 0, namesResolve: true };

  const wallClock = Date.now;
  Date.now = () => wallClock() + machine.clockOffsetMs;

  const { lookup } = dns;
  // New connections use the current lookup of node:dns, so a DNS failure can be simulated here.
  dns.lookup = ((host: string, options: object, callback: (...args: unknown[]) => void) => {
    if (!host.endsWith(".test")) return lookup(host, options as dns.LookupOptions, callback);
    const error = Object.assign(new Error(`getaddrinfo EAI_AGAIN ${host}`), { code: "EAI_AGAIN" });
    const wantsList = (options as dns.LookupOptions).all === true;
    const found = wantsList ? [[{ address: "127.0.0.1", family: 4 }]] : ["127.0.0.1", 4];
    process.nextTick(() => (machine.namesResolve ? callback(null, ...found) : callback(error)));
  }) as typeof dns.lookup;

  return machine;
}
